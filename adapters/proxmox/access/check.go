package access

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// CheckLogin returns an error if the service user can't log in.
func (h *Reader) CheckLogin(ctx context.Context) error {
	if h.Service == nil {
		return nil
	}
	at, _, err := h.QuorateEndpoint(ctx, "")
	if err != nil {
		return err
	}
	_, err = h.Service.Ticket(ctx, at)
	return err
}

// RefusesLogin reports whether the host rejects the service user's name or password. Unlike CheckLogin it needs no API
// token. It asks the usual node, because choosing another one takes that token.
func (h *Reader) RefusesLogin(ctx context.Context) bool {
	if h.Service == nil {
		return false
	}
	_, err := h.Service.Ticket(ctx, h.Front)
	refused := api.AsStatus(err)
	return refused != nil && refused.Status == http.StatusUnauthorized
}

// MissingPrivilege is an unmet need.
type MissingPrivilege struct {
	Need
	Problem string // in words: the privilege is missing, or isn't propagated
	// WithToken means that the API token has the privilege instead of the service user, which is enough for operations.
	WithToken bool
}

// MissingPrivileges asks the host which needs are unmet.
func (h *Reader) MissingPrivileges(ctx context.Context, list []Need) ([]MissingPrivilege, error) {
	known, err := h.readPrivileges(ctx, list)
	if err != nil {
		return nil, err
	}

	var missing []MissingPrivilege
	for _, x := range list {
		if problem := x.unmetBy(known[lookup{x.Launch, x.Object}]); problem.Exists() {
			withToken := x.orToken && !x.unmetBy(known[lookup{false, x.Object}]).Exists()
			missing = append(missing, MissingPrivilege{Need: x, Problem: problem.String(), WithToken: withToken})
		}
	}
	return missing, nil
}

// A lookup asks for the privileges of the service user, or else of the API token, on an object.
type lookup struct {
	launch bool
	object string
}

// lookupsAtOnce lets writ status answer in time on a busy host. A node answers with three processes.
const lookupsAtOnce = 3

// readPrivileges makes each lookup that some needs depend on once.
func (h *Reader) readPrivileges(ctx context.Context, list []Need) (map[lookup]api.Privileges, error) {
	var lookups []lookup
	for _, x := range list {
		for _, k := range []lookup{{x.Launch, x.Object}, {x.Launch && !x.orToken, x.Object}} {
			if !slices.Contains(lookups, k) {
				lookups = append(lookups, k)
			}
		}
	}

	answers := make([]api.Permissions, len(lookups))
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(lookupsAtOnce)
	for i, k := range lookups {
		reads.Go(func() (err error) {
			answers[i], err = h.permissionsOf(ctx, k.launch, k.object)
			return err
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}

	known := make(map[lookup]api.Privileges)
	for i, k := range lookups {
		known[k] = answers[i][k.object]
	}
	return known, nil
}

// unmetBy returns why the given privileges don't meet the need.
func (x Need) unmetBy(privileges api.Privileges) op.Obstacle {
	propagates, held := privileges[x.Privilege]
	alternativePropagates, hasAlternative := privileges[x.Instead]
	hasAlternative = hasAlternative && x.Instead != ""
	suffices := held && (bool(propagates) || !x.Propagates)
	alternativeSuffices := hasAlternative && (bool(alternativePropagates) || !x.Propagates)
	switch {
	case suffices, alternativeSuffices:
		return op.Obstacle{}
	case held || hasAlternative:
		return op.Because("it is not propagated")
	}
	return op.Because("it is missing")
}

// Exceptions returns where a deeper entry, such as NoAccess on a guest, removes a needed privilege.
func (h *Reader) Exceptions(a *Access, list []Need) []string {
	var all []string
	for _, x := range list {
		who := h.TokenID
		if x.Launch {
			who = h.Service.User
		}
		if _, met := a.Privileges(who, x.Object)[x.Privilege]; !met || !x.Propagates {
			continue
		}
		for _, object := range a.objects() {
			if !isBelow(object, x.Object) || !isCheckedOn(x.Privilege, object) {
				continue
			}
			if _, held := a.Privileges(who, object)[x.Privilege]; !held && x.appliesTo(object) {
				all = append(all, fmt.Sprintf("%s on %s for %s: another entry overrides it there", x.Privilege, object, who))
			}
		}
	}
	return all
}

// appliesTo reports whether the need matters on an object below its own. For privileges that propagate from the root,
// the host only checks nodes and /access.
func (x Need) appliesTo(object string) bool {
	isNodePath := object == "/nodes" || strings.HasPrefix(object, "/nodes/")
	return x.Object != "/" || isNodePath || object == "/access"
}

// permissionsOf returns the rights of the API token or the service user as the host computes them.
func (h *Reader) permissionsOf(ctx context.Context, launch bool, object string) (api.Permissions, error) {
	if launch {
		return h.TypedAs(h.Service).Permissions(ctx, object)
	}
	return h.Typed().Permissions(ctx, object)
}

// ExcessPrivilege is a right of the API token or service user that it doesn't need.
type ExcessPrivilege struct {
	Launch     bool     `json:"launch,omitzero"`
	Object     string   `json:"object"`
	Privileges []string `json:"privileges"`
}

// ExcessPrivileges returns the rights that the API token and the service user don't need. It ignores read-only ones.
func (h *Reader) ExcessPrivileges(ctx context.Context, list []Need) ([]ExcessPrivilege, error) {
	var all []ExcessPrivilege
	for _, launch := range []bool{false, true} {
		if launch && h.Service == nil {
			continue
		}
		byPath, err := h.permissionsOf(ctx, launch, "")
		if err != nil {
			return nil, err
		}

		reported := make(map[string][]string) // objects by privilege
		for _, object := range slices.Sorted(maps.Keys(byPath)) {
			s := ExcessPrivilege{Launch: launch, Object: object}
			for _, p := range slices.Sorted(maps.Keys(byPath[object])) {
				if isReadOnly(p) || !isCheckedOn(p, object) {
					continue
				}
				reportedAbove := slices.ContainsFunc(reported[p], func(o string) bool { return isBelow(object, o) })
				needed := slices.ContainsFunc(list, func(x Need) bool {
					return x.Launch == launch && x.Privilege == p && x.covers(object)
				})
				if reportedAbove || needed {
					continue
				}

				reported[p] = append(reported[p], object)
				s.Privileges = append(s.Privileges, p)
			}
			if len(s.Privileges) > 0 {
				all = append(all, s)
			}
		}
	}
	return all, nil
}

// covers reports whether the need explains a privilege on the object.
func (x Need) covers(object string) bool {
	inherited := x.Propagates && isBelow(object, x.Object)
	if x.Object == object || inherited {
		return true
	}
	// A pool's members aren't known here.
	return strings.HasPrefix(x.Object, "/pool/") && (strings.HasPrefix(object, "/vms/") || strings.HasPrefix(object, "/storage/"))
}

func isReadOnly(privilege string) bool {
	return strings.HasSuffix(privilege, ".Audit") || privilege == "Sys.Syslog"
}

// isCheckedOn reports whether the host ever checks the privilege on such an object. Elsewhere it can only propagate.
func isCheckedOn(privilege, object string) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(object, "/"), "/")
	switch {
	case strings.HasPrefix(privilege, "VM."):
		return top == "vms"
	case strings.HasPrefix(privilege, "Datastore."):
		return top == "storage"
	case strings.HasPrefix(privilege, "SDN."):
		return top == "sdn"
	case strings.HasPrefix(privilege, "Mapping."):
		return top == "mapping"
	case strings.HasPrefix(privilege, "Pool."):
		return top == "pool"
	}
	return true
}

// OwnTokens counts the attempts' tokens that are still valid and those that have expired. It also returns the names
// of the service user's tokens that writ didn't create.
func (h *Reader) OwnTokens(ctx context.Context, now time.Time) (alive, spent int, others []string, err error) {
	if h.Service == nil {
		return 0, 0, nil, nil
	}
	list, err := h.Service.List(ctx, h.ActiveFront(ctx))
	if err != nil {
		return 0, 0, nil, err
	}
	for _, t := range list {
		until := expiry(int64(t.Expire))
		switch {
		case api.EntryTokenForm.MatchString(t.Name):
		case !api.AttemptTokenForm.MatchString(t.Name):
			others = append(others, h.Service.User+"!"+t.Name)
		case until == nil || now.Before(*until):
			alive++
		default:
			spent++
		}
	}
	slices.Sort(others)
	return alive, spent, others, nil
}
