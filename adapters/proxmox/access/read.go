package access

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// Reader reads the rights on a cluster.
type Reader struct {
	*inventory.Cluster

	Service    *ServiceUser // nil if there is none
	RolePrefix string       // begins the name of each role that Setup creates
}

// Bypass reads the cluster's users and rights, and finds who can destroy something without writ. The result lists what
// it couldn't read or what the host computes differently. now is by the host's clock. progress may be nil and is
// called before each step.
//
// An error means that hardly anything could be read.
func (h *Reader) Bypass(ctx context.Context, now time.Time, progress func(what string)) (Bypass, error) {
	if progress == nil {
		progress = func(string) {}
	}
	a, unread, err := h.ReadAccess(ctx, progress)
	if err != nil {
		return Bypass{}, err
	}
	b := a.Bypass(h.users(), now)
	if h.Service != nil {
		b.Spare = b.privilegesOf(h.TokenID)
	}
	// The host shows others' rights only to those who may see everything.
	if len(unread) == 0 {
		unread = h.compareAccess(ctx, a, progress)
	}
	b.Unread = append(b.Unread, unread...)
	b.Complete = len(b.Unread) == 0
	return b, nil
}

// users returns the users that the service has on the host.
func (h *Reader) users() []string {
	reader, _, _ := strings.Cut(h.TokenID, "!")
	if h.Service == nil || h.Service.User == reader {
		return []string{reader}
	}
	return []string{reader, h.Service.User}
}

// ReadAccess reads the cluster's users and rights, and returns what the token can't see. progress is called before
// each step.
func (h *Reader) ReadAccess(ctx context.Context, progress func(what string)) (*Access, []string, error) {
	a := &Access{Users: make(map[string]User), Roles: make(map[string][]string), Pools: make(map[string][]string)}
	var unread []string
	hide := func(what, privilege, object string) {
		unread = append(unread, fmt.Sprintf("%s: token %s sees only its own entries, give it %s on %s",
			what, h.TokenID, privilege, object))
	}

	onAccess, err := h.Rights(ctx, "/access")
	if err != nil {
		return nil, nil, fmt.Errorf("read the token's own rights: %w", err)
	}
	if !onAccess["Sys.Audit"] {
		hide("the access control list", "Sys.Audit", "/access")
	}

	onGroups, err := h.Rights(ctx, "/access/groups")
	if err != nil {
		return nil, nil, fmt.Errorf("read the token's own rights: %w", err)
	}
	if !onGroups["Sys.Audit"] && !onGroups["User.Modify"] {
		hide("users and their tokens", "Sys.Audit", "/access/groups")
	}

	for _, step := range []struct {
		what string
		read func(context.Context, *Access) error
	}{{"roles", h.readRoles}, {"users and their tokens", func(ctx context.Context, a *Access) error { return ReadUsers(ctx, h.Cluster, a) }}, {
		"the access control list", func(ctx context.Context, a *Access) error { return ReadACL(ctx, h.Cluster, a) },
	}} {
		progress("read " + step.what)
		if err := step.read(ctx, a); err != nil {
			return nil, nil, fmt.Errorf("read %s: %w", step.what, err)
		}
	}

	progress("read pools")
	hidden, err := h.readPools(ctx, a)
	if err != nil {
		return nil, nil, fmt.Errorf("read pools: %w", err)
	}
	for _, object := range hidden {
		hide("the members of pools", "Pool.Audit", object)
	}

	slices.Sort(unread)
	return a, unread, nil
}

func (h *Reader) readRoles(ctx context.Context, a *Access) error {
	rows, err := h.Typed().Roles(ctx)
	if err != nil {
		return err
	}
	for _, row := range rows {
		a.Roles[row.RoleID] = SplitNames(row.Privs)
	}
	if len(a.Roles[administrator]) == 0 {
		return fmt.Errorf("the host lists no role %s", administrator)
	}
	return nil
}

// SplitNames splits and sorts a list from the host, such as a role's privileges.
func SplitNames(list string) []string {
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' || r == ';' })
	slices.Sort(names)
	return names
}

// ReadUsers adds the users and their tokens. The host silently omits those that the token may not see.
func ReadUsers(ctx context.Context, h *inventory.Cluster, a *Access) error {
	var rows []struct {
		User   string     `json:"userid"`
		Enable *api.Flag  `json:"enable"`
		Expire api.Number `json:"expire"`
		Groups string     `json:"groups"`
		Tokens []struct {
			Name      string     `json:"tokenid"`
			Separated *api.Flag  `json:"privsep"`
			Expire    api.Number `json:"expire"`
			Comment   string     `json:"comment"`
		} `json:"tokens"`
	}
	if err := h.ReadCluster(ctx, "/access/users?full=1", &rows); err != nil {
		return err
	}

	for _, row := range rows {
		u := User{
			Enabled: row.Enable == nil || bool(*row.Enable), // assume the worst if unknown
			Expire:  int64(row.Expire), Groups: SplitNames(row.Groups), Tokens: make(map[string]Token),
		}
		for _, t := range row.Tokens {
			u.Tokens[t.Name] = Token{Separated: t.Separated != nil && bool(*t.Separated), Expire: int64(t.Expire), Comment: t.Comment}
		}
		a.Users[row.User] = u
	}

	if _, listed := a.Users[superuser]; !listed {
		a.Users[superuser] = User{Enabled: true} // it always exists
	}
	return nil
}

// ReadACL adds the access control list. The host silently omits what the token may not see.
func ReadACL(ctx context.Context, h *inventory.Cluster, a *Access) error {
	var rows []struct {
		Path      string    `json:"path"`
		Kind      string    `json:"type"`
		Who       string    `json:"ugid"`
		Role      string    `json:"roleid"`
		Propagate *api.Flag `json:"propagate"`
	}
	if err := h.ReadCluster(ctx, api.ACLPath, &rows); err != nil {
		return err
	}
	for _, row := range rows {
		isKnownKind := row.Kind == "user" || row.Kind == "group" || row.Kind == "token"
		if !isKnownKind || !strings.HasPrefix(row.Path, "/") {
			return fmt.Errorf("GET %s: an entry at %q has the unknown type %q",
				api.ACLPath, api.Clip(row.Path), api.Clip(row.Kind))
		}
		a.ACL = append(a.ACL, Entry{
			Path: row.Path, Kind: row.Kind, Who: row.Who, Role: row.Role, Propagate: row.Propagate == nil || bool(*row.Propagate),
		})
	}
	return nil
}

// readPools reads the members of all pools, and returns the objects on which the token lacks Pool.Audit.
func (h *Reader) readPools(ctx context.Context, a *Access) (hidden []string, err error) {
	pools, err := h.Typed().Pools(ctx)
	if err != nil {
		return nil, err
	}

	for _, p := range pools {
		var rows []struct {
			Members []struct {
				Type    string     `json:"type"`
				VMID    api.Number `json:"vmid"`
				Storage string     `json:"storage"`
			} `json:"members"`
		}
		if err := h.ReadCluster(ctx, "/pools?poolid="+url.QueryEscape(p.PoolID), &rows); err != nil {
			return nil, err
		}

		a.Pools[p.PoolID] = []string{}
		for _, row := range rows {
			for _, m := range row.Members {
				object := "/vms/" + api.FormatVMID(int(m.VMID))
				if m.Type == "storage" {
					object = "/storage/" + m.Storage
				} else if m.VMID == 0 {
					continue // since Proxmox VE 9.3, a pool can also hold VNets
				}
				if !slices.Contains(a.Pools[p.PoolID], object) {
					a.Pools[p.PoolID] = append(a.Pools[p.PoolID], object)
				}
			}
		}
	}

	objects := []string{"/pool"}
	for _, e := range a.ACL {
		if strings.HasPrefix(e.Path, "/pool/") && !slices.Contains(objects, e.Path) {
			objects = append(objects, e.Path)
		}
	}

	for _, object := range objects {
		byPath, err := h.Typed().Permissions(ctx, object)
		if err != nil {
			return nil, err
		}
		propagates, held := byPath[object]["Pool.Audit"]
		missesPools := object == "/pool" && !bool(propagates)
		if !held || missesPools {
			hidden = append(hidden, object)
		}
	}
	return hidden, nil
}

// compareAccess compares the rights of each user and token with what the host computes. It skips the tokens of
// attempts, as there may be thousands.
func (h *Reader) compareAccess(ctx context.Context, a *Access, progress func(string)) []string {
	var wrong []string
	for _, user := range slices.Sorted(maps.Keys(a.Users)) {
		all := []string{user}
		for _, name := range slices.Sorted(maps.Keys(a.Users[user].Tokens)) {
			if !api.InRegister(name) {
				all = append(all, user+"!"+name)
			}
		}
		for _, who := range all {
			progress("ask the host what " + who + " may do")
			if why := h.compareOne(ctx, a, who); why.Exists() {
				wrong = append(wrong, why.String())
			}
		}
	}
	return wrong
}

func (h *Reader) compareOne(ctx context.Context, a *Access, who string) op.Obstacle {
	byPath, err := h.Typed().PermissionsOf(ctx, who)
	if err != nil {
		return op.Becausef("can't read the permissions of %s: %v", who, err)
	}
	objects := slices.Concat(slices.Collect(maps.Keys(byPath)), a.objects())
	slices.Sort(objects)
	for _, object := range slices.Compact(objects) {
		theirs := slices.Sorted(maps.Keys(byPath[object]))
		ours := slices.Sorted(maps.Keys(a.Privileges(who, object)))
		if slices.Equal(ours, theirs) {
			continue
		}
		return op.Becausef("the host says that %s has %q on %s, but writ computed %q: the rights changed meanwhile, try again",
			who, theirs, object, ours)
	}
	return op.Obstacle{}
}
