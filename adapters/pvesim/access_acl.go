package pvesim

import (
	"crypto/subtle"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// login is POST /access/ticket. Unlike other 401s, its refusal has a JSON body.
func login(c *accessCall) {
	userid := c.Params["username"]
	if !strings.Contains(userid, "@") && c.Has("realm") {
		userid += "@" + c.Params["realm"]
	}
	u := c.Node.Users().Users[userid]
	given := c.Params["password"]
	ok := u != nil && u.Password != "" && subtle.ConstantTimeCompare([]byte(u.Password), []byte(given)) == 1
	if !ok {
		// A valid ticket is accepted as the password, to renew it.
		owner, valid := c.s.api.VerifyTicket(c.Node, given)
		ok = valid && owner == userid
	}
	if !ok || !u.Active(c.Node.Now().Unix()) {
		c.s.cluster.Clock.After(c.s.api.AuthDelay, func() { c.FailStatus(401, "authentication failure") })
		return
	}
	ticket, csrf := c.s.api.NewTicket(c.Node, userid)
	c.OK(map[string]any{
		"username": userid, "ticket": ticket, "CSRFPreventionToken": csrf,
		"clustername": c.s.cluster.Name, "cap": c.Node.Users().Capabilities(userid),
	})
}

func listDomains(c *accessCall) {
	c.OK([]map[string]any{
		{"realm": "pam", "type": "pam", "comment": "Linux PAM standard authentication"},
		{"realm": "pve", "type": "pve", "comment": "Proxmox VE authentication server"},
	})
}

// permissions lists the privileges of an id by path. Users may ask about themselves and their tokens.
func permissions(c *accessCall) {
	a, who := c.Node.Users(), c.Auth
	if c.Has("userid") {
		who = c.Params["userid"]
		userid, _ := cluster.SplitToken(who)
		if who != c.Auth && userid != c.Auth {
			if text := c.Rights().All("/access", "Sys.Audit"); text != "" {
				c.Forbid(text)
				return
			}
		}
	}

	out := map[string]any{}
	if c.Has("path") {
		p := cluster.NormalizePath(c.Params["path"])
		if privs := a.Privileges(who, p); len(privs) > 0 {
			out[p] = privs
		}
		c.OK(out)
		return
	}

	paths := map[string]bool{}
	for _, p := range []string{"/", "/access", "/access/groups", "/nodes", "/pool", "/sdn", "/storage", "/vms"} {
		paths[p] = true
	}
	for p := range a.ACL {
		paths[p] = true
	}

	for id, p := range a.Pools {
		if len(a.RolesAt(who, "/pool/"+id)) == 0 {
			continue
		}
		paths["/pool/"+id] = true
		for vmid := range p.VMs {
			paths["/vms/"+strconv.Itoa(vmid)] = true
		}
		for st := range p.Storages {
			paths["/storage/"+st] = true
		}
	}

	for p := range paths {
		if privs := a.Privileges(who, p); len(privs) > 0 {
			out[p] = privs
		}
	}
	c.OK(out)
}

// listACL lists the entries that the caller could change.
func listACL(c *accessCall) {
	a, out := c.Node.Users(), []map[string]any{}
	all := c.Can("/access", "Sys.Audit")
	for _, path := range slices.Sorted(maps.Keys(a.ACL)) {
		if !all && c.Rights().Any(path, privilegesToChange(path)...) != "" {
			continue
		}
		n := a.ACL[path]
		for i, g := range []cluster.Grants{n.Users, n.Groups, n.Tokens} {
			kind := []string{"user", "group", "token"}[i]
			for _, who := range slices.Sorted(maps.Keys(g)) {
				if kind == "token" && a.Token(who) == nil {
					continue // left over from a deleted token
				}
				for _, role := range slices.Sorted(maps.Keys(g[who])) {
					out = append(out, map[string]any{
						"path": path, "type": kind, "ugid": who, "roleid": role, "propagate": cluster.Flag(g[who][role]),
					})
				}
			}
		}
	}
	c.OK(out)
}

// privilegesToChange returns the privileges of which one is enough to change the ACL of path.
func privilegesToChange(path string) []string {
	privs := []string{"Permissions.Modify"}
	for prefix, p := range map[string]string{"/storage/": "Datastore.Allocate", "/vms/": "VM.Allocate", "/pool/": "Pool.Allocate"} {
		if rest, ok := strings.CutPrefix(path, prefix); ok && rest != "" {
			privs = append(privs, p)
		}
	}
	return privs
}

func mayModifyACL(g *cluster.Grant) string {
	path := cluster.NormalizePath(g.Raw["path"].Text)
	if path == "" {
		return ""
	}
	return g.Any(path, privilegesToChange(path)...)
}

// updateACL is PUT /access/acl.
func updateACL(c *accessCall) {
	path := cluster.NormalizePath(c.Params["path"])
	if path == "" {
		c.FailParam("path", "invalid ACL path '"+c.Params["path"]+"'")
		return
	}
	if !c.Has("users") && !c.Has("groups") && !c.Has("tokens") {
		const text = "either 'users', 'groups' or 'tokens' is required."
		c.FailParams(map[string]string{"users": text, "groups": text, "tokens": text})
		return
	}
	text := ""
	c.s.cluster.WriteUsers(c.Node, func() { text = c.writeACL(path) }, func(lockErr string) {
		if text = text + lockErr; text != "" {
			c.Fail("ACL update failed: " + text)
			return
		}
		c.OK(nil)
	})
}

func (c *accessCall) writeACL(path string) string {
	a := c.s.cluster.Users
	propagate := c.Params["propagate"] != "0"
	roles := cluster.SplitList(c.Params["roles"])
	for _, role := range roles {
		if a.Roles[role] == nil {
			return "role '" + role + "' does not exist"
		}
		if text := c.mayGrant(path, role, propagate); text != "" {
			// The lock around this turns the parameter exception into text.
			return "400 Parameter verification failed.\nrole: " + text
		}
	}
	if text := c.subjectsExist(); text != "" {
		return text
	}

	who := slices.Concat(cluster.SplitList(c.Params["users"]), cluster.SplitList(c.Params["tokens"]))
	for _, group := range cluster.SplitList(c.Params["groups"]) {
		who = append(who, "@"+group)
	}
	for _, id := range who {
		a.ChangeRoles(path, id, func(held map[string]bool) {
			for _, role := range roles {
				if c.On("delete") {
					delete(held, role)
				} else {
					held[role] = propagate
				}
			}
		})
	}
	return ""
}

func (c *accessCall) subjectsExist() string {
	a := c.s.cluster.Users
	for _, g := range cluster.SplitList(c.Params["groups"]) {
		if a.Groups[g] == nil {
			return "no such group '" + g + "'"
		}
	}
	for _, u := range cluster.SplitList(c.Params["users"]) {
		if a.Users[u] == nil {
			return "no such user ('" + u + "')"
		}
	}
	for _, id := range cluster.SplitList(c.Params["tokens"]) {
		if a.Token(id) == nil {
			userid, tok := cluster.SplitToken(id)
			return "no such token '" + tok + "' for user '" + userid + "'"
		}
	}
	return ""
}

// mayGrant reports why the caller may not grant a role. Without Permissions.Modify, callers can only grant a
// subset of their own privileges, with no more propagation.
func (c *accessCall) mayGrant(path, role string, propagate bool) string {
	a := c.s.cluster.Users
	if held, _ := a.Has(c.Auth, path, "Permissions.Modify"); held {
		return ""
	}
	verb := "add"
	if c.On("delete") {
		verb = "remove"
	}
	for _, priv := range slices.Sorted(maps.Keys(a.Roles[role])) {
		held, wide := a.Has(c.Auth, path, priv)
		if !held {
			return "Cannot " + verb + " role '" + role + "' - requires 'Permissions.Modify' or superset of privileges."
		}
		if propagate && !wide && !c.On("delete") {
			return "Cannot " + verb + " role '" + role + "' with propagation - " +
				"requires 'Permissions.Modify' or propagated superset of privileges."
		}
	}
	return ""
}

func (s *accessCalls) administerMethods() []cluster.Method {
	mayModifyRoles := func(g *cluster.Grant) string { return g.All("/access", "Sys.Modify") }
	return []cluster.Method{
		cluster.Post("/access/roles", cluster.Method{
			Protected: true, Perm: mayModifyRoles, Handle: s.with(createRole), Params: map[string]cluster.Param{
				"roleid": cluster.Required(cluster.StringParam), "privs": cluster.StringListParam,
			},
		}),
		cluster.Put("/access/roles/{roleid}", cluster.Method{
			Protected: true, Perm: mayModifyRoles, Handle: s.with(updateRole), Params: map[string]cluster.Param{
				"privs": cluster.StringListParam,
			},
		}),
		cluster.Del("/access/roles/{roleid}", cluster.Method{Protected: true, Perm: mayModifyRoles, Handle: s.with(deleteRole)}),
		cluster.Del("/access/users/{userid}", cluster.Method{Protected: true, Perm: mayAllocateUsers, Handle: s.with(deleteUser)}),
		cluster.Post("/access/users", cluster.Method{
			Protected: true, Perm: mayAllocateUsers, Handle: s.with(createUser), Params: map[string]cluster.Param{
				"userid": cluster.Required(cluster.StringParam), "password": cluster.StringParam, "comment": cluster.StringParam,
				"enable": cluster.BooleanParam, "expire": cluster.NaturalParam,
				"groups": cluster.StringListParam, "firstname": cluster.StringParam,
				"lastname": cluster.StringParam, "email": cluster.StringParam,
				"keys": cluster.StringParam,
			},
		}),
	}
}

func mayAllocateUsers(g *cluster.Grant) string {
	if text := g.All("/access/realm/pve", "Realm.AllocateUser"); text != "" {
		return text
	}
	return g.All("/access/groups", "User.Modify")
}

func createRole(c *accessCall) {
	c.changeUsers("create role failed: ", func(a *cluster.UserConfig) string {
		if a.Roles[c.Params["roleid"]] != nil {
			return "role '" + c.Params["roleid"] + "' already exists"
		}
		return c.setRole(a)
	})
}

func updateRole(c *accessCall) {
	c.changeUsers("update role failed: ", func(a *cluster.UserConfig) string {
		switch name := c.Params["roleid"]; {
		case a.Roles[name] == nil:
			return "role '" + name + "' does not exist"
		case cluster.BuiltinRoles()[name] != nil:
			return "auto-generated role '" + name + "' cannot be modified"
		}
		return c.setRole(a)
	})
}

func (c *accessCall) setRole(a *cluster.UserConfig) string {
	privileges := cluster.SplitList(c.Params["privs"])
	for _, p := range privileges {
		if !a.Roles["Administrator"][p] {
			return "invalid privilege '" + p + "'"
		}
	}
	a.Roles[c.Params["roleid"]] = cluster.PrivilegeSet(privileges)
	a.Changed()
	return ""
}

func deleteRole(c *accessCall) {
	c.changeUsers("delete role failed: ", func(a *cluster.UserConfig) string {
		switch name := c.Params["roleid"]; {
		case a.Roles[name] == nil:
			return "role '" + name + "' does not exist"
		case cluster.BuiltinRoles()[name] != nil:
			return "auto-generated role '" + name + "' cannot be deleted"
		default:
			delete(a.Roles, name)
		}
		a.Changed()
		return ""
	})
}

// deleteUser also succeeds if there is no such user.
func deleteUser(c *accessCall) {
	c.changeUsers("delete user failed: ", func(a *cluster.UserConfig) string {
		a.RemoveUser(c.Params["userid"])
		return ""
	})
}

func createUser(c *accessCall) {
	userid := c.Params["userid"]
	if !strings.Contains(userid, "@") {
		c.FailParam("userid", "value does not look like a valid user name")
		return
	}
	if c.Has("password") && len(c.Params["password"]) < 8 {
		c.FailParam("password", "value must be at least 8 characters long")
		return
	}

	c.changeUsers("create user failed: ", func(a *cluster.UserConfig) string {
		if a.Users[userid] != nil {
			return "user '" + userid + "' already exists"
		}
		a.Users[userid] = &cluster.User{
			Password: c.Params["password"], Disabled: c.Has("enable") && !c.On("enable"),
			Expire: int64(c.Int("expire", 0)), Tokens: map[string]*cluster.Token{},
		}

		for _, group := range cluster.SplitList(c.Params["groups"]) {
			if a.Groups[group] == nil {
				return "no such group '" + group + "'"
			}
			a.Groups[group][userid] = true
		}

		a.Changed()
		return ""
	})
}

func (c *accessCall) changeUsers(prefix string, change func(*cluster.UserConfig) string) {
	text := ""
	c.s.cluster.WriteUsers(c.Node, func() { text = change(c.s.cluster.Users) }, func(lockErr string) {
		if text += lockErr; text != "" {
			c.Fail(prefix + text)
			return
		}
		c.OK(nil)
	})
}
