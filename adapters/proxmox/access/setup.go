package access

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// Setup is the roles and entries that the service needs on the host.
type Setup struct {
	// Reader is the API token, user@realm!name, and Launcher the service user or "".
	Reader, Launcher string
	// Roles are the sorted privileges by role.
	Roles   map[string][]string
	Entries []Entry
	// Prefix begins the roles' names.
	Prefix string
	// OnlyAdd changes nothing that exists. It is for a policy that allows nothing, which doesn't show which rights are needed.
	OnlyAdd bool
	// TokenPolicy and Now decide when the API token expires, and whether it is renewed.
	TokenPolicy TokenPolicy
	Now         time.Time

	attempts map[string]string // roles of attempts' tokens, each with its privilege
}

// Setup returns the least that the service needs for the classes of a policy. Its roles' names begin with the prefix
// and Look or Service.
func (h *Reader) Setup(classes map[op.Class]Reach) Setup {
	s := Setup{
		Reader: h.TokenID, Roles: make(map[string][]string), Prefix: h.RolePrefix, OnlyAdd: len(classes) == 0,
		attempts: h.AttemptRoles(classes),
	}
	if h.Service != nil {
		s.Launcher = h.Service.User
	}
	for role, privilege := range s.attempts {
		s.Roles[role] = []string{privilege}
	}
	all := Needs(h.Service.Mode(), classes)
	for _, launch := range []bool{false, true} {
		s.addRoles(launch, slices.DeleteFunc(slices.Clone(all), func(x Need) bool { return x.Launch != launch }))
	}
	return s
}

// aclPath is an object and whether entries on it propagate.
type aclPath struct {
	object     string
	propagates bool
}

// addRoles makes a role for each path with a need. Entries on an object hide those above it, so its role repeats their privileges.
func (s *Setup) addRoles(launch bool, list []Need) {
	at := make(map[aclPath]map[string]bool)
	for _, x := range list {
		k := aclPath{x.Object, x.Propagates}
		if at[k] == nil {
			at[k] = make(map[string]bool)
		}
		at[k][x.Privilege] = true
	}

	for k, privileges := range at {
		for _, x := range list {
			if x.Propagates && x.Object != "/" && isBelow(k.object, x.Object) {
				privileges[x.Privilege] = true
			}
		}
	}

	for k, privileges := range at {
		if !k.propagates {
			wide := at[aclPath{k.object, true}]
			maps.DeleteFunc(privileges, func(p string, _ bool) bool { return wide[p] })
		}
		if len(privileges) == 0 {
			delete(at, k)
		}
	}

	prefix, users := s.Prefix+"Look", []string{s.Reader}
	if launch {
		prefix, users = s.Prefix+"Service", []string{s.Launcher}
	} else {
		// A separated token has only what its user has too.
		user, _, _ := strings.Cut(s.Reader, "!")
		users = append(users, user)
	}

	for k, privileges := range at {
		role := prefix + k.suffix()
		s.Roles[role] = slices.Sorted(maps.Keys(privileges))
		for _, who := range users {
			kind := "user"
			if strings.Contains(who, "!") {
				kind = "token"
			}
			s.Entries = append(s.Entries, Entry{Path: k.object, Kind: kind, Who: who, Role: role, Propagate: k.propagates})
		}
	}
	slices.SortFunc(s.Entries, compareEntries)
}

func compareEntries(x, y Entry) int {
	return slices.Compare([]string{x.Path, x.Role, x.Kind, x.Who}, []string{y.Path, y.Role, y.Kind, y.Who})
}

var areaNames = map[string]string{"vms": "Guests", "storage": "Storages", "pool": "Pools", "sdn": "Networks", "mapping": "Devices"}

// suffix names the place in a role's name.
func (k aclPath) suffix() string {
	top, rest, below := strings.Cut(strings.TrimPrefix(k.object, "/"), "/")
	suffix := areaNames[top]
	switch {
	case below:
		suffix += "-" + strings.ReplaceAll(rest, "/", ".")
	case !k.propagates:
		suffix += "Here"
	}
	return suffix
}

// Commands returns the steps as commands for a root shell on any node.
func (s Setup) Commands(have *Access) []string {
	var out []string
	for _, step := range s.Steps(have) {
		out = append(out, step.Command)
	}
	return out
}

// Steps returns the changes from what the host has to what it should have. nil means a host with nothing.
//
// Other users' entries and the roles they use stay; see Contested. Additional entries of the service user and of a
// separated API token are removed, but not those of their groups.
func (s Setup) Steps(have *Access) []Step {
	if have == nil {
		have = &Access{}
	}

	var out, last []Step
	contested := s.Contested(have)
	for _, role := range slices.Sorted(maps.Keys(s.Roles)) {
		want := s.Roles[role]
		switch now, there := have.Roles[role]; {
		case !there:
			out = append(out, addRole(role, want))
		case slices.Equal(now, want) || contested[role] != nil || s.OnlyAdd:
		case strings.HasPrefix(role, s.Prefix+"Look"):
			// The token keeps its rights until the service user has them, so a running service never goes without.
			last = append(last, modifyRole(role, want))
		default:
			out = append(out, modifyRole(role, want))
		}
	}

	user, _, _ := strings.Cut(s.Reader, "!")
	for _, u := range []string{user, s.Launcher} {
		if _, there := have.Users[u]; u == "" || there {
			continue
		}
		out = append(out, addUser(u))
		if u == s.Launcher {
			out = append(out, setPassword(u))
		}
	}
	out = append(out, s.tokenSteps(have)...)

	for _, e := range s.Entries {
		if !slices.Contains(have.ACL, e) && contested[e.Role] == nil {
			out = append(out, grant(e))
		}
	}
	out = append(out, last...)

	for _, e := range slices.SortedFunc(slices.Values(have.ACL), compareEntries) {
		// The step above replaces an entry that only propagates differently.
		wanted := slices.ContainsFunc(s.Entries, func(w Entry) bool { w.Propagate = e.Propagate; return w == e })
		ofService := e.Kind != "group" && (e.Who == s.Launcher || e.Who == s.Reader)
		if ofService && !wanted && !s.OnlyAdd {
			out = append(out, Revoke(e))
		}
	}
	return out
}

// Contested returns the roles that need a change but are also used by others, most likely by another ledger's service.
// A change could give that one too many rights or too few.
func (s Setup) Contested(have *Access) map[string][]string {
	all := make(map[string][]string)
	user, _, _ := strings.Cut(s.Reader, "!")
	for role, want := range s.Roles {
		now, there := have.Roles[role]
		if _, ofAttempts := s.attempts[role]; !there || ofAttempts || slices.Equal(now, want) {
			continue // attempts' roles are the same for every ledger
		}
		for _, e := range have.ACL {
			own := e.Kind != "group" && slices.Contains([]string{s.Reader, user, s.Launcher}, e.Who)
			if e.Role == role && !own && !slices.Contains(all[role], e.Who) {
				all[role] = append(all[role], e.Who)
			}
		}
		slices.Sort(all[role])
	}
	return all
}

// Step changes one user, role or right: as a command and as the API call that the command makes.
type Step struct {
	Command      string
	Method, Path string // below the API's root
	Params       url.Values
	// Password names the new user whose password goes into the call's "password" parameter. Such a call replaces the previous
	// step, which creates the user.
	Password string
	// Token names the new token. The host returns its secret in the "value" field.
	Token string
}

func addRole(role string, privileges []string) Step {
	list := strings.Join(privileges, " ")
	return Step{
		Command: fmt.Sprintf("pveum role add %s --privs '%s'", role, list),
		Method:  http.MethodPost, Path: "/access/roles", Params: url.Values{"roleid": {role}, "privs": {list}},
	}
}

func modifyRole(role string, privileges []string) Step {
	list := strings.Join(privileges, " ")
	return Step{
		Command: fmt.Sprintf("pveum role modify %s --privs '%s'", role, list),
		Method:  http.MethodPut, Path: "/access/roles/" + url.PathEscape(role), Params: url.Values{"privs": {list}},
	}
}

func addUser(user string) Step {
	return Step{
		Command: "pveum user add " + api.ShellQuote(user),
		Method:  http.MethodPost, Path: "/access/users", Params: url.Values{"userid": {user}},
	}
}

// setPassword is a separate command but not a separate call, as API tokens can't set passwords of existing users.
func setPassword(user string) Step {
	s := addUser(user)
	s.Command, s.Password = "pveum passwd "+api.ShellQuote(user), user
	return s
}

// RemoveToken removes a token with its rights.
func RemoveToken(user, name string) Step {
	return Step{
		Command: fmt.Sprintf("pveum user token remove %s %s", api.ShellQuote(user), name),
		Method:  http.MethodDelete, Path: api.TokensPath(user) + "/" + name,
	}
}

// RemoveUser removes a user with its tokens and rights.
func RemoveUser(user string) Step {
	return Step{
		Command: "pveum user delete " + api.ShellQuote(user), Method: http.MethodDelete,
		Path: "/access/users/" + url.PathEscape(user),
	}
}

// RemoveRole removes a role, which must have no more entries in the access control list.
func RemoveRole(role string) Step {
	return Step{Command: "pveum role delete " + role, Method: http.MethodDelete, Path: "/access/roles/" + url.PathEscape(role)}
}

func separateToken(user, name string) Step {
	return Step{
		Command: fmt.Sprintf("pveum user token modify %s %s --privsep 1", api.ShellQuote(user), name),
		Method:  http.MethodPut, Path: api.TokensPath(user) + "/" + name, Params: url.Values{"privsep": {"1"}},
	}
}

func grant(e Entry) Step {
	s := Step{
		Command: fmt.Sprintf("pveum acl modify %s %s --roles %s --propagate %d",
			e.Path, e.subjectArgument(), e.Role, boolToInt(e.Propagate)),
		Method: http.MethodPut, Path: "/access/acl", Params: e.params(),
	}
	s.Params.Set("propagate", fmt.Sprint(boolToInt(e.Propagate)))
	return s
}

// Revoke removes an entry of the access control list.
func Revoke(e Entry) Step {
	s := Step{
		Command: fmt.Sprintf("pveum acl delete %s %s --roles %s", e.Path, e.subjectArgument(), e.Role),
		Method:  http.MethodPut, Path: "/access/acl", Params: e.params(),
	}
	s.Params.Set("delete", "1")
	return s
}

func (e Entry) params() url.Values {
	return url.Values{"path": {e.Path}, "roles": {e.Role}, e.Kind + "s": {e.Who}}
}

// subjectArgument returns the entry's user or token as a command argument.
func (e Entry) subjectArgument() string { return "--" + e.Kind + "s " + api.ShellQuote(e.Who) }

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
