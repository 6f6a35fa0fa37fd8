package executor

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/class"
)

// grantOptional grants the rights that only some ops of the class need. It skips those that the service user can't pass on, because
// an installation may have fewer rights or roles than setup creates. If the op needs a skipped right, the host names it before it
// changes anything.
func (p *tokenIssuer) grantOptional(ctx context.Context) error {
	for _, wanted := range p.attempt.Class.On(p.attempt.Target).Rights {
		if wanted.When != class.IfGrantable {
			continue
		}

		rights, err := p.grantable(ctx, wanted)
		if err != nil {
			return err
		}
		for _, r := range rights {
			if err := p.grantIfRoleExists(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// grantable returns where the service user can pass a right on.
func (p *tokenIssuer) grantable(ctx context.Context, wanted class.Right) ([]api.Right, error) {
	if wanted.On == class.OnGuest { // the attempt's other rights prove that the user may grant there
		r := api.Right{Object: p.attempt.object(wanted.On), Privilege: wanted.Privilege}
		held, err := p.permissions(ctx, "?path="+url.QueryEscape(r.Object))
		if _, has := held[r.Object][r.Privilege]; !has {
			return nil, err
		}
		return []api.Right{r}, nil
	}

	root := "/sdn"
	if wanted.On == class.OnMappings {
		root = "/mapping"
	}
	held, err := p.allPermissions(ctx)
	return held.topmost(root, wanted.Privilege), err
}

// allPermissions reads the service user's permissions on all objects, once for each attempt.
func (p *tokenIssuer) allPermissions(ctx context.Context) (permissions, error) {
	if p.usersRights != nil {
		return p.usersRights, nil
	}

	held, err := p.permissions(ctx, "")
	if err != nil {
		return nil, err
	}
	inherited, err := p.permissions(ctx, "?path=%2Fmapping") // the list omits this path unless it has an entry
	if err != nil {
		return nil, err
	}

	maps.Copy(held, inherited)
	p.usersRights = held
	return held, nil
}

// topmost returns the topmost objects of a tree on which the holder can grant a privilege.
func (held permissions) topmost(root, privilege string) (rights []api.Right) {
	for _, object := range slices.Sorted(maps.Keys(held)) {
		_, has := held[object][privilege]
		_, mayGrant := held[object]["Permissions.Modify"]
		covered := slices.ContainsFunc(rights, func(r api.Right) bool { return strings.HasPrefix(object, r.Object+"/") })
		if strings.HasPrefix(object+"/", root+"/") && has && mayGrant && !covered {
			rights = append(rights, api.Right{Object: object, Privilege: privilege})
		}
	}
	return rights
}

// grantIfRoleExists grants a right that the token doesn't have yet, unless the host lacks the role for it.
func (p *tokenIssuer) grantIfRoleExists(ctx context.Context, r api.Right) error {
	if slices.Contains(p.by.Rights, r) {
		return nil
	}

	by := p.by
	by.Rights = append(slices.Clip(by.Rights), r)
	err := p.host.Grant(ctx, p.at, by, r)
	if e := api.AsStatus(err); e != nil && strings.HasSuffix(e.Text(), "role '"+by.RoleFor(r.Privilege)+"' does not exist") {
		return nil
	}

	if err == nil {
		p.by = by
	}
	return err
}
