package cluster

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file keeps /etc/pve/user.cfg of a simulated cluster and computes the rights of its users and tokens.

// UserConfig holds user.cfg and token.cfg. The cluster has one, and each node whose pmxcfs is behind has a frozen copy.
type UserConfig struct {
	Users  map[string]*User
	Groups map[string]map[string]bool // members
	Roles  map[string]Privileges
	ACL    map[string]*ACLEntry // by normalized path
	Pools  map[string]*Pool
	PoolOf map[int]string
	// tokenACL lists the paths on which a token ever had a role, so that its entries can be removed with it.
	tokenACL  map[string][]string
	lineSizes lineSizes
	// countedSize is the size of the lines of users, groups, pools and roles, or 0 if it isn't known.
	countedSize int
	RootComment int // length
}

// User is a user with its API tokens, by name.
type User struct {
	Password string
	Disabled bool
	Expire   int64
	Tokens   map[string]*Token
}

// Token is an API token.
type Token struct {
	ID      string // user@realm!name
	Secret  string
	Comment string
	Expire  int64 // in seconds since 1970 by the checking node's clock; 0 is never
	Privsep bool
}

// Grants maps a user, token or group to its roles. The value is true if the role propagates.
type Grants map[string]map[string]bool

// ACLEntry is the access control list of a path.
type ACLEntry struct{ Users, Groups, Tokens Grants }

// Pool is a pool with its members.
type Pool struct {
	Comment  string
	Storages map[string]bool
	VMs      map[int]bool
}

// RootUser is the user who has all rights.
const RootUser = "root@pam"

// newUserConfig returns the file of a fresh installation.
func newUserConfig() *UserConfig {
	return &UserConfig{
		Users:  map[string]*User{RootUser: {Tokens: map[string]*Token{}}},
		Groups: map[string]map[string]bool{},
		Roles:  BuiltinRoles(),
		ACL:    map[string]*ACLEntry{},
		Pools:  map[string]*Pool{},
		PoolOf: map[int]string{}, tokenACL: map[string][]string{}, lineSizes: lineSizes{lines: map[aclLine]members{}},
	}
}

// Clone returns a deep copy.
func (a *UserConfig) Clone() *UserConfig {
	c := &UserConfig{
		Users: map[string]*User{}, Groups: map[string]map[string]bool{}, Roles: maps.Clone(a.Roles),
		ACL: map[string]*ACLEntry{}, Pools: map[string]*Pool{}, PoolOf: maps.Clone(a.PoolOf),
		tokenACL: maps.Clone(a.tokenACL), lineSizes: a.lineSizes, countedSize: a.countedSize, RootComment: a.RootComment,
	}
	c.lineSizes.lines = maps.Clone(a.lineSizes.lines)

	for id, u := range a.Users {
		nu := *u
		nu.Tokens = map[string]*Token{}
		for tid, t := range u.Tokens {
			nt := *t
			nu.Tokens[tid] = &nt
		}
		c.Users[id] = &nu
	}

	for g, m := range a.Groups {
		c.Groups[g] = maps.Clone(m)
	}
	for p, n := range a.ACL {
		c.ACL[p] = &ACLEntry{Users: n.Users.clone(), Groups: n.Groups.clone(), Tokens: n.Tokens.clone()}
	}
	for id, p := range a.Pools {
		c.Pools[id] = &Pool{Comment: p.Comment, Storages: maps.Clone(p.Storages), VMs: maps.Clone(p.VMs)}
	}
	return c
}

func (g Grants) clone() Grants {
	c := Grants{}
	for who, roles := range g {
		c[who] = maps.Clone(roles)
	}
	return c
}

// SplitToken splits "user@realm!token". tok is empty for a plain user.
func SplitToken(auth string) (userid, tok string) {
	userid, tok, _ = strings.Cut(auth, "!")
	return userid, tok
}

// Token returns a token by its full id, "user@realm!name", or nil.
func (a *UserConfig) Token(auth string) *Token {
	userid, tok := SplitToken(auth)
	if u := a.Users[userid]; u != nil && tok != "" {
		return u.Tokens[tok]
	}
	return nil
}

// rolesByACL returns the roles on a path by the access control list alone, and whether each propagates. A deeper entry
// replaces those above it. Entries of a user hide those of its groups.
// (pve-access-control: PVE::AccessControl::roles)
func (a *UserConfig) rolesByACL(auth, path string) map[string]bool {
	if auth == RootUser {
		return map[string]bool{"Administrator": true}
	}

	userid, tok := SplitToken(auth)
	if tok != "" {
		t := a.Token(auth)
		if t == nil {
			return nil
		}
		if !t.Privsep {
			return a.rolesByACL(userid, path)
		}
	}

	var roles map[string]bool
	walk(path, func(at string, final bool) {
		if granted := a.rolesInEntry(a.ACL[at], auth, final); granted != nil {
			roles = granted
		}
	})

	if propagate, denied := roles["NoAccess"]; denied {
		return map[string]bool{"NoAccess": propagate}
	}
	return roles
}

// rolesInEntry returns the roles that one entry grants to a user or token, or nil. Unless the entry is the final one
// on the path, only roles that propagate count.
func (a *UserConfig) rolesInEntry(entry *ACLEntry, auth string, final bool) map[string]bool {
	if entry == nil {
		return nil
	}
	if _, tok := SplitToken(auth); tok != "" {
		return effective(entry.Tokens[auth], final)
	}
	if own := effective(entry.Users[auth], final); own != nil {
		return own
	}
	return a.rolesByGroups(entry.Groups, auth, final)
}

// rolesByGroups merges the roles that are granted to a user's groups. It returns nil if there are none.
func (a *UserConfig) rolesByGroups(groups Grants, userid string, final bool) map[string]bool {
	var merged map[string]bool
	for group, granted := range groups {
		if !a.Groups[group][userid] {
			continue
		}
		for role, propagate := range effective(granted, final) {
			if merged == nil {
				merged = map[string]bool{}
			}
			merged[role] = propagate
		}
	}
	return merged
}

// walk calls f for "/" and each longer prefix of path.
func walk(path string, f func(at string, final bool)) {
	f("/", path == "/")
	if path == "/" {
		return
	}
	for i := 1; i <= len(path); i++ {
		if i == len(path) || path[i] == '/' {
			f(path[:i], i == len(path))
		}
	}
}

func effective(granted map[string]bool, final bool) map[string]bool {
	var out map[string]bool
	for role, propagate := range granted {
		if final || propagate {
			if out == nil {
				out = map[string]bool{}
			}
			out[role] = propagate
		}
	}
	return out
}

// RolesAt adds the roles from the path's pools, which never propagate.
func (a *UserConfig) RolesAt(auth, path string) map[string]bool {
	roles := a.rolesByACL(auth, path)
	if _, denied := roles["NoAccess"]; denied {
		return roles
	}
	for _, p := range a.poolsOf(path) {
		pr := a.rolesByACL(auth, "/pool/"+p)
		if _, denied := pr["NoAccess"]; denied {
			return map[string]bool{"NoAccess": false}
		}
		for role := range pr {
			if _, have := roles[role]; !have {
				roles = maps.Clone(roles)
				if roles == nil {
					roles = map[string]bool{}
				}
				roles[role] = false
			}
		}
	}
	return roles
}

func (a *UserConfig) poolsOf(path string) []string {
	if id, ok := strings.CutPrefix(path, "/vms/"); ok {
		if vmid, err := strconv.Atoi(id); err == nil && a.PoolOf[vmid] != "" {
			return []string{a.PoolOf[vmid]}
		}
		return nil
	}
	var out []string
	if id, ok := strings.CutPrefix(path, "/storage/"); ok {
		for name, p := range a.Pools {
			if p.Storages[id] {
				out = append(out, name)
			}
		}
	}
	return out
}

// Has reports whether auth has a privilege on path, and whether it propagates. A privilege-separated token needs its
// user to have it too.
func (a *UserConfig) Has(auth, path, priv string) (held, propagate bool) {
	if auth == RootUser {
		return true, true
	}
	for role, p := range a.RolesAt(auth, path) {
		if a.Roles[role][priv] {
			held, propagate = true, propagate || p
		}
	}
	if !held {
		return false, false
	}
	if t := a.Token(auth); t != nil && t.Privsep {
		userid, _ := SplitToken(auth)
		uh, up := a.Has(userid, path, priv)
		return uh, propagate && up
	}
	return true, propagate
}

// Privileges returns the privileges on a path, with 1 for those that propagate.
func (a *UserConfig) Privileges(auth, path string) map[string]any {
	out := map[string]any{}
	for priv := range a.Roles["Administrator"] {
		if held, propagate := a.Has(auth, path, priv); held {
			out[priv] = Flag(propagate)
		}
	}
	return out
}

// RemoveGuest is PVE::AccessControl::remove_vm_access.
func (a *UserConfig) RemoveGuest(vmid int) {
	a.RemovePath("/vms/" + strconv.Itoa(vmid))
	if p := a.Pools[a.PoolOf[vmid]]; p != nil {
		delete(p.VMs, vmid)
	}
	delete(a.PoolOf, vmid)
	a.Changed()
}

func (a *UserConfig) entry(path string) *ACLEntry {
	n := a.ACL[path]
	if n == nil {
		n = &ACLEntry{Users: Grants{}, Groups: Grants{}, Tokens: Grants{}}
		a.ACL[path] = n
	}
	return n
}

// NormalizePath removes repeated and trailing slashes. It returns "" for an invalid path.
func NormalizePath(p string) string {
	if !strings.HasPrefix(p, "/") {
		return ""
	}
	parts := slices.DeleteFunc(strings.Split(p, "/"), func(s string) bool { return s == "" })
	return "/" + strings.Join(parts, "/")
}

// SetPool puts a guest into a pool, or with an empty id into none.
func (a *UserConfig) SetPool(vmid int, id string) {
	if p := a.Pools[a.PoolOf[vmid]]; p != nil {
		delete(p.VMs, vmid)
	}
	delete(a.PoolOf, vmid)
	if p := a.Pools[id]; p != nil {
		p.VMs[vmid] = true
		a.PoolOf[vmid] = id
	}
	a.Changed()
}

// Grant assigns a role on a path to a user, a token or a group ("@name").
func (a *UserConfig) Grant(path, who, role string, propagate bool) {
	a.ChangeRoles(NormalizePath(path), who, func(roles map[string]bool) { roles[role] = propagate })
}

// GroupsOf returns a user's groups.
func (a *UserConfig) GroupsOf(userid string) []string {
	in := []string{}
	for _, group := range slices.Sorted(maps.Keys(a.Groups)) {
		if a.Groups[group][userid] {
			in = append(in, group)
		}
	}
	return in
}

// Active reports whether a user exists, is enabled and has not expired.
func (u *User) Active(now int64) bool {
	if u == nil || u.Disabled {
		return false
	}
	return u.Expire == 0 || now <= u.Expire
}

// TokenRows returns the user's tokens for the API, or nil, which is shown as null.
func (u *User) TokenRows() []map[string]any {
	var rows []map[string]any
	for _, name := range slices.Sorted(maps.Keys(u.Tokens)) {
		m := u.Tokens[name].Info()
		m["tokenid"] = name
		rows = append(rows, m)
	}
	return rows
}

// Info returns a token as the API shows it.
func (t *Token) Info() map[string]any {
	m := map[string]any{"expire": t.Expire, "privsep": Flag(t.Privsep)}
	if t.Comment != "" {
		m["comment"] = t.Comment
	}
	return m
}

// Capabilities returns the rights that the web page asks for at login.
func (a *UserConfig) Capabilities(userid string) map[string]any {
	out := map[string]any{}
	for area, spec := range map[string]struct{ path, prefix string }{
		"vms": {"/vms", "VM."}, "storage": {"/storage", "Datastore."}, "access": {"/access", "User."}, "nodes": {"/nodes", "Sys."},
		"sdn": {"/sdn", "SDN."}, "mapping": {"/mapping", "Mapping."}, "dc": {"/", "Sys."},
	} {
		caps := map[string]any{}
		for priv := range a.Privileges(userid, spec.path) {
			delegates := priv == "Permissions.Modify" && area != "dc"
			managesGroups := priv == "Group.Allocate" && area == "access"
			if strings.HasPrefix(priv, spec.prefix) || delegates || managesGroups {
				caps[priv] = 1
			}
		}
		out[area] = caps
	}
	return out
}
