package executor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// archivedRights returns the rights for the backup's storages, if the writ names none.
func archivedRights(ctx context.Context, h *inventory.Cluster, t Attempt) (rights []api.Right, _ error) {
	if t.orderedStorage() != "" {
		return nil, nil
	}
	archive, err := h.ReadArchiveAs(ctx, t.Node, t.archive(), inventory.ForRestore)
	if err != nil {
		return nil, fmt.Errorf("%w; order the restore with a storage", err)
	}
	for _, storage := range archive.Storages() {
		rights = append(rights, api.Right{Object: "/storage/" + storage, Privilege: "Datastore.AllocateSpace"})
	}
	return rights, nil
}

// grantUse lets a restore's token use the networks and mappings that the service user can pass on. An installation may have fewer
// rights or roles than setup creates. If the backup needs one of those, the host's task names it before it replaces any disk.
func (p *tokenIssuer) grantUse(ctx context.Context) error {
	held, err := p.permissions(ctx, "")
	if err != nil {
		return err
	}
	inherited, err := p.permissions(ctx, "?path=%2Fmapping") // the list omits this path unless it has an entry
	if err != nil {
		return err
	}
	maps.Copy(held, inherited)
	for _, r := range slices.Concat(held.grantable("/sdn", "SDN.Use"), held.grantable("/mapping", "Mapping.Use")) {
		by := p.by
		by.Rights = append(slices.Clip(by.Rights), r)
		err := p.host.Grant(ctx, p.at, by, r)
		if e := api.AsStatus(err); e != nil && strings.HasSuffix(e.Text(), "role '"+by.RoleFor(r.Privilege)+"' does not exist") {
			continue
		} else if err != nil {
			return err
		}
		p.by = by
	}
	return nil
}

// grantable returns the topmost objects of a tree on which the holder can grant a privilege.
func (held permissions) grantable(root, privilege string) (rights []api.Right) {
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

const lockTimeout = 15 * time.Second

// noteLeftLocked adds to the refusal of a restore how to unlock the guest, if the host had already locked it.
func noteLeftLocked(ctx context.Context, h *inventory.Cluster, t Attempt, refusal error) error {
	if t.Class != op.RestoreOverwrite || api.AsStatus(refusal) == nil {
		return refusal
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockTimeout)
	defer cancel()
	config, err := h.ReadConfig(ctx, t.Node, t.Guest)
	if err != nil || config.Seen.Lock != "create" || t.Seen.Lock == "create" {
		return refusal // the next attempt reports a lock, too
	}
	return fmt.Errorf("%w; the guest is whole, and the restore has left it locked (create): %s", refusal,
		unlockAdvice(t.Guest, t.Node))
}
