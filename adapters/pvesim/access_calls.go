package pvesim

import (
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// This file implements the API calls below /access: login, users, tokens, roles and permissions.

// accessCalls implements these calls.
type accessCalls struct {
	cluster *cluster.Cluster
	api     *cluster.Service
}

// newAccessCalls returns the calls for a cluster.
func newAccessCalls(cl *cluster.Cluster, service *cluster.Service) *accessCalls {
	return &accessCalls{cluster: cl, api: service}
}

type accessCall struct {
	*cluster.Call

	s *accessCalls
}

func (s *accessCalls) with(f func(*accessCall)) func(*cluster.Call) {
	return func(c *cluster.Call) { f(&accessCall{Call: c, s: s}) }
}

// Methods returns the API methods of this package.
func (s *accessCalls) Methods() []cluster.Method {
	return slices.Concat(s.changeMethods(), s.readMethods(), s.administerMethods())
}

func (s *accessCalls) changeMethods() []cluster.Method {
	token := "/access/users/{userid}/token/{tokenid}"
	attrs := map[string]cluster.Param{"comment": cluster.StringParam, "expire": cluster.NaturalParam, "privsep": cluster.BooleanParam}
	change := maps.Clone(attrs)
	change["delete"], change["regenerate"] = cluster.StringListParam, cluster.BooleanParam

	return []cluster.Method{
		cluster.Post("/access/ticket", cluster.Method{Open: true, Protected: true, Handle: s.with(login), Params: map[string]cluster.Param{
			"username": cluster.Required(cluster.StringParam),
			"password": cluster.Required(cluster.StringParam), "realm": cluster.StringParam,
			"otp": cluster.StringParam, "path": cluster.StringParam, "privs": cluster.StringParam, "new-format": cluster.BooleanParam,
			"tfa-challenge": cluster.StringParam,
		}}),
		cluster.Get("/access/ticket", cluster.Method{Open: true, Handle: func(c *cluster.Call) { c.OK(nil) }}),
		cluster.Get("/access/domains", cluster.Method{Open: true, Handle: s.with(listDomains)}),
		cluster.Get("/access/permissions", cluster.Method{
			Params: map[string]cluster.Param{"path": cluster.StringParam, "userid": cluster.StringParam}, Handle: s.with(permissions),
		}),
		cluster.Get("/access/acl", cluster.Method{Handle: s.with(listACL)}),
		cluster.Put("/access/acl",
			cluster.Method{Protected: true, Perm: mayModifyACL, Handle: s.with(updateACL), Params: map[string]cluster.Param{
				"path":  cluster.Required(cluster.StringParam),
				"roles": cluster.Required(cluster.StringListParam), "users": cluster.StringListParam,
				"groups": cluster.StringListParam, "tokens": cluster.StringListParam,
				"propagate": cluster.BooleanParam, "delete": cluster.BooleanParam,
			}}),
		cluster.Get("/access/users/{userid}/token", cluster.Method{Perm: mayManageTokens, Handle: s.with(listTokens)}),
		cluster.Get(token, cluster.Method{Perm: mayManageTokens, Handle: s.with(readToken)}),
		cluster.Post(token, cluster.Method{Protected: true, Perm: s.mayChangeTokens, Params: attrs, Handle: s.with(createToken)}),
		cluster.Put(token, cluster.Method{Protected: true, Perm: s.mayChangeTokens, Params: change, Handle: s.with(updateToken)}),
		cluster.Del(token, cluster.Method{Protected: true, Perm: s.mayChangeTokens, Handle: s.with(deleteToken)}),
	}
}

func (s *accessCalls) readMethods() []cluster.Method {
	return []cluster.Method{
		cluster.Get("/access/users", cluster.Method{
			Protected: true, Params: map[string]cluster.Param{
				"enabled": cluster.BooleanParam, "full": cluster.BooleanParam,
			}, Handle: s.with(listUsers),
		}),
		cluster.Get("/access/groups", cluster.Method{Handle: s.with(listGroups)}),
		cluster.Get("/access/roles", cluster.Method{Handle: s.with(listRoles)}),
	}
}

// seesUser reports whether the caller may see a user, through a privilege on all groups or on one of the
// user's groups.
// (pve-access-control: API2/User.pm#index)
func seesUser(g *cluster.Grant, userid string) bool {
	if g.Any("/access/groups", "User.Modify", "Sys.Audit") == "" {
		return true
	}
	for group, members := range g.Config.Groups {
		if members[userid] && g.Any("/access/groups/"+group, "User.Modify", "Sys.Audit") == "" {
			return true
		}
	}
	return false
}

// listUsers silently omits users that the caller may not see. It always lists the caller, unless that is a
// token.
func listUsers(c *accessCall) {
	a, out := c.Node.Users(), []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(a.Users)) {
		u := a.Users[id]
		visible := id == c.Auth || seesUser(c.Rights(), id)
		filteredOut := c.Has("enabled") && c.On("enabled") == u.Disabled
		if !visible || filteredOut {
			continue
		}
		realm := id[strings.LastIndex(id, "@")+1:]
		m := map[string]any{"userid": id, "enable": cluster.Flag(!u.Disabled), "expire": u.Expire, "realm-type": realm}
		if id == cluster.RootUser && a.RootComment > 0 {
			m["comment"] = strings.Repeat("x", a.RootComment)
		}
		if c.On("full") {
			m["groups"], m["tokens"] = strings.Join(a.GroupsOf(id), ","), u.TokenRows()
		}
		out = append(out, m)
	}
	c.OK(out)
}

func listGroups(c *accessCall) {
	a, out := c.Node.Users(), []map[string]any{}
	for _, group := range slices.Sorted(maps.Keys(a.Groups)) {
		if c.Rights().Any("/access/groups/"+group, "User.Modify", "Sys.Audit", "Group.Allocate") == "" {
			out = append(out, map[string]any{"groupid": group, "users": strings.Join(slices.Sorted(maps.Keys(a.Groups[group])), ",")})
		}
	}
	c.OK(out)
}

func listRoles(c *accessCall) {
	a, out := c.Node.Users(), []map[string]any{}
	special := cluster.BuiltinRoles()
	for _, id := range slices.Sorted(maps.Keys(a.Roles)) {
		out = append(out, map[string]any{
			"roleid": id, "privs": strings.Join(slices.Sorted(maps.Keys(a.Roles[id])), ","), "special": cluster.Flag(special[id] != nil),
		})
	}
	c.OK(out)
}

// mayManageTokens allows the user itself, but none of its tokens, and callers with User.Modify on one of the
// user's groups.
func mayManageTokens(g *cluster.Grant) string {
	userid := g.Vars["userid"]
	if g.ID == userid {
		return ""
	}
	for group, members := range g.Config.Groups {
		if members[userid] && g.All("/access/groups/"+group, "User.Modify") == "" {
			return ""
		}
	}
	if g.All("/access/groups", "User.Modify") == "" {
		return ""
	}
	return "Permission check failed"
}

// mayChangeTokens is mayManageTokens for writes. Since 9.3, only root@pam itself may change its tokens.
// (pve-access-control: API2/User.pm#check_root_only)
func (s *accessCalls) mayChangeTokens(g *cluster.Grant) string {
	if s.cluster.Version.Since93() && g.Vars["userid"] == cluster.RootUser && g.ID != cluster.RootUser {
		return "Permission check failed"
	}
	return mayManageTokens(g)
}

// echo returns a token as POST and PUT show it: parameters of the request come back as strings.
func (c *accessCall) echo(t *cluster.Token) map[string]any {
	m := t.Info()
	if t.Expire == 0 && !c.Has("expire") {
		delete(m, "expire")
	}
	for _, k := range []string{"expire", "privsep"} {
		if c.Has(k) {
			m[k] = c.Params[k]
		}
	}
	return m
}

// theUser returns the user in the path, or answers with an error.
func (c *accessCall) theUser(a *cluster.UserConfig) *cluster.User {
	u := a.Users[c.Params["userid"]]
	if u == nil {
		c.Fail("no such user ('" + c.Params["userid"] + "')")
	}
	return u
}

func (c *accessCall) noToken() string {
	return "no such token '" + c.Params["tokenid"] + "' for user '" + c.Params["userid"] + "'"
}

func listTokens(c *accessCall) {
	u := c.theUser(c.Node.Users())
	if u == nil {
		return
	}
	out := []map[string]any{}
	for _, name := range slices.Sorted(maps.Keys(u.Tokens)) {
		m := u.Tokens[name].Info()
		m["tokenid"] = name
		out = append(out, m)
	}
	c.OK(out)
}

func readToken(c *accessCall) {
	u := c.theUser(c.Node.Users())
	if u == nil {
		return
	}
	t := u.Tokens[c.Params["tokenid"]]
	if t == nil {
		c.Fail(c.noToken())
		return
	}
	c.OK(t.Info())
}

// createToken answers 400 if the name is taken, and 500 if it notices that only under the lock.
func createToken(c *accessCall) {
	u := c.theUser(c.Node.Users())
	if u == nil {
		return
	}
	name := c.Params["tokenid"]
	if u.Tokens[name] != nil {
		c.FailParam("tokenid", "Token already exists.")
		return
	}

	full := c.Params["userid"] + "!" + name
	wanted := cluster.Token{Comment: c.Params["comment"], Privsep: c.Params["privsep"] != "0", Expire: c.newExpiry()}
	if refusal := c.refuseToken(nil, wanted); refusal != "" {
		c.Fail("generating token failed: " + refusal)
		return
	}

	text := ""
	var t *cluster.Token
	c.s.cluster.WriteUsers(c.Node, func() {
		owner := c.s.cluster.Users.Users[c.Params["userid"]]
		switch {
		case owner == nil:
			text = "no such user ('" + c.Params["userid"] + "')"
		case owner.Tokens[name] != nil:
			text = "Token already exists."
		default:
			t = &wanted
			t.Secret = c.s.cluster.Random.UUID()
			c.s.cluster.Users.PutToken(full, *t)
		}
	}, func(lockErr string) {
		if text += lockErr; text != "" {
			c.Fail("generating token failed: " + text)
			return
		}
		c.OK(map[string]any{"full-tokenid": full, "info": c.echo(t), "value": t.Secret})
	})
}

func updateToken(c *accessCall) {
	c.changeToken("updating token info failed: ", func(t *cluster.Token) (any, string) {
		was := *t
		if c.Has("comment") {
			t.Comment = c.Params["comment"]
		}
		if c.Has("expire") {
			t.Expire = int64(c.Int("expire", 0))
		}
		if c.Has("privsep") {
			t.Privsep = c.On("privsep")
		}

		for _, k := range cluster.SplitList(c.Params["delete"]) {
			switch k {
			case "comment":
				t.Comment = ""
			case "expire":
				t.Expire = 0
			case "privsep":
				t.Privsep = true
			}
		}

		if refusal := c.refuseToken(&was, *t); refusal != "" {
			return nil, refusal
		}

		out := c.echo(t)
		if c.On("regenerate") {
			t.Secret = c.s.cluster.Random.UUID()
			out["value"] = t.Secret
			out["full-tokenid"] = c.Params["userid"] + "!" + c.Params["tokenid"]
		}
		c.s.cluster.Users.PutToken(t.ID, *t)
		return out, ""
	})
}

func deleteToken(c *accessCall) {
	c.changeToken("deleting token failed: ", func(t *cluster.Token) (any, string) {
		c.s.cluster.Users.RemoveToken(t.ID)
		return nil, ""
	})
}

// changeToken writes an existing token. Only failures under the lock get the prefix.
func (c *accessCall) changeToken(prefix string, write func(*cluster.Token) (out any, refusal string)) {
	u := c.theUser(c.Node.Users())
	if u == nil {
		return
	}
	if u.Tokens[c.Params["tokenid"]] == nil {
		c.Fail(c.noToken())
		return
	}

	var out any
	text := ""
	c.s.cluster.WriteUsers(c.Node, func() {
		t := c.s.cluster.Users.Token(c.Params["userid"] + "!" + c.Params["tokenid"])
		if t == nil {
			text = c.noToken()
			return
		}
		changed := *t
		out, text = write(&changed)
	}, func(lockErr string) {
		if text += lockErr; text != "" {
			c.Fail(prefix + text)
			return
		}
		c.OK(out)
	})
}
