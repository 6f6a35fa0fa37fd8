package access

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
)

// Access holds a cluster's users, roles and access control list. Its methods compute rights as the host does, and also
// where they come from (pve-access-control AccessControl.pm#roles, RPCEnvironment.pm#permissions). Don't change it
// after the first call of a method or use it concurrently.
type Access struct {
	Users map[string]User
	// Roles are the privileges by role.
	Roles map[string][]string
	ACL   []Entry
	// Pools are the members by pool, as objects such as /vms/105 or /storage/local.
	Pools map[string][]string

	byPath   map[string][]Entry  // of ACL
	memberOf map[string][]string // pools by member
	// known caches the results for the last token and its user.
	known map[string]map[string]map[string]Held
}

// User is a user of the cluster.
type User struct {
	Enabled bool
	Expire  int64 // when the host starts to reject the user, in UNIX seconds; 0 is never
	Groups  []string
	Tokens  map[string]Token // by name, without the user
}

// Token is an API token.
type Token struct {
	// Separated tokens have only the rights that both they and their user have. Others have all of their user's.
	Separated bool
	Expire    int64
	Comment   string
}

// Entry is an entry of the access control list.
type Entry struct {
	Path      string
	Kind      string // user, group or token
	Who       string
	Role      string
	Propagate bool // to what is below the path, too
}

// Grant is the source of a privilege.
type Grant struct {
	Path  string `json:"path"`            // of the entry in the access control list
	Role  string `json:"role"`            // that the entry has
	Group string `json:"group,omitempty"` // by which it is given; empty for an entry of the user or token itself
}

// Held is a privilege on an object.
type Held struct {
	Propagates bool    // also applies below the object
	By         []Grant // sorted; several if several roles hold it
}

// superuser has all rights, but its tokens don't.
const (
	superuser     = "root@pam"
	administrator = "Administrator"
	noAccess      = "NoAccess"
)

// Privileges returns the rights on an object, which need not exist: /vms/* is a guest without an entry. It ignores
// that a user is disabled or expired. Don't change the result.
func (a *Access) Privileges(who, object string) map[string]Held {
	if held, ok := a.known[who][object]; ok {
		return held
	}
	held := a.compute(who, object)
	if a.known[who] == nil {
		if a.known == nil || len(a.known) > 1 {
			a.known = make(map[string]map[string]map[string]Held)
		}
		a.known[who] = make(map[string]map[string]Held)
	}
	a.known[who][object] = held
	return held
}

func (a *Access) compute(who, object string) map[string]Held {
	if who == superuser {
		all := make(map[string]Held)
		for _, p := range a.Roles[administrator] {
			all[p] = Held{Propagates: true, By: []Grant{{Path: "/", Role: administrator}}}
		}
		return all
	}

	user, name, isToken := strings.Cut(who, "!")
	if isToken {
		t, ok := a.Users[user].Tokens[name]
		if !ok {
			return nil
		}
		if !t.Separated {
			return a.Privileges(user, object)
		}
	}

	held := make(map[string]Held)
	for _, r := range a.roles(who, object) {
		for _, p := range a.Roles[r.by.Role] {
			h := held[p]
			h.Propagates = h.Propagates || r.propagates
			if !slices.Contains(h.By, r.by) {
				h.By = append(h.By, r.by)
			}
			held[p] = h
		}
	}

	// The host does not compare a token of root@pam with its user.
	if isToken && user != superuser {
		owner := a.Privileges(user, object)
		for p, h := range held {
			o, ok := owner[p]
			if !ok {
				delete(held, p)
				continue
			}
			h.Propagates = h.Propagates && o.Propagates
			held[p] = h
		}
	}
	return held
}

// givenRole is a role on an object.
type givenRole struct {
	by         Grant
	propagates bool
}

// roles returns the roles from the access control list and from the object's pools. Those from pools don't propagate,
// and NoAccess on either side removes all.
func (a *Access) roles(who, object string) []givenRole {
	own := a.listed(who, object)
	if denied(own) {
		return own
	}

	a.index()
	var added []givenRole
	for _, pool := range a.memberOf[object] {
		for _, r := range a.listed(who, "/pool/"+pool) {
			r.propagates = false
			added = append(added, r)
		}
	}
	if denied(added) {
		return nil
	}

	for _, r := range added {
		// If both have a role, the object's own entry counts.
		if !slices.ContainsFunc(own, func(o givenRole) bool { return o.by.Role == r.by.Role }) {
			own = append(own, r)
		}
	}

	sortRoles(own)
	return slices.CompactFunc(own, func(x, y givenRole) bool { return x.by == y.by })
}

func denied(roles []givenRole) bool {
	return slices.ContainsFunc(roles, func(r givenRole) bool { return r.by.Role == noAccess })
}

// listed walks from the root to the object. Matching entries replace those from above, and a user's entries replace
// its groups'. Entries that don't propagate count only on the object itself.
func (a *Access) listed(who, object string) []givenRole {
	a.index()
	own := "user"
	if strings.Contains(who, "!") {
		own = "token"
	}

	var roles []givenRole
	for at, last := range prefixes(object) {
		var direct, grouped []givenRole
		for _, e := range a.byPath[at] {
			if !last && !e.Propagate {
				continue
			}
			r := givenRole{by: Grant{Path: at, Role: e.Role}, propagates: e.Propagate}
			switch {
			case e.Kind == own && e.Who == who:
				direct = append(direct, r)
			case e.Kind == "group" && own == "user" && slices.Contains(a.Users[who].Groups, e.Who):
				r.by.Group = e.Who
				grouped = append(grouped, r)
			}
		}

		switch {
		case len(direct) > 0:
			roles = direct
		case len(grouped) > 0:
			roles = grouped
		}
	}

	if denied(roles) {
		return slices.DeleteFunc(slices.Clone(roles), func(r givenRole) bool { return r.by.Role != noAccess })
	}
	roles = slices.Clone(roles)
	sortRoles(roles)
	return roles
}

func sortRoles(roles []givenRole) {
	slices.SortFunc(roles, func(x, y givenRole) int { return compareGrants(x.by, y.by) })
}

func compareGrants(x, y Grant) int {
	return cmp.Or(strings.Compare(x.Path, y.Path), strings.Compare(x.Role, y.Role), strings.Compare(x.Group, y.Group))
}

// prefixes returns the root and each longer prefix of a path, and whether it is the path itself.
func prefixes(path string) iter.Seq2[string, bool] {
	return func(yield func(string, bool) bool) {
		if !yield("/", path == "/") || path == "/" {
			return
		}
		for i := 1; i <= len(path); i++ {
			if i == len(path) || path[i] == '/' {
				if !yield(path[:i], i == len(path)) {
					return
				}
			}
		}
	}
}

func (a *Access) index() {
	if a.byPath != nil {
		return
	}
	a.byPath, a.memberOf = make(map[string][]Entry), make(map[string][]string)
	for _, e := range a.ACL {
		a.byPath[e.Path] = append(a.byPath[e.Path], e)
	}
	for _, pool := range slices.Sorted(maps.Keys(a.Pools)) {
		for _, member := range a.Pools[pool] {
			a.memberOf[member] = append(a.memberOf[member], pool)
		}
	}
}

// objects returns all objects with an entry or in a pool.
func (a *Access) objects() []string {
	a.index()
	all := slices.Concat(slices.Collect(maps.Keys(a.byPath)), slices.Collect(maps.Keys(a.memberOf)))
	slices.Sort(all)
	return slices.Compact(all)
}
