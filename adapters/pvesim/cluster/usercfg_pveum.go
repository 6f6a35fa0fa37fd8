package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var shellWord = regexp.MustCompile(`^(?:'([^']*)'|([A-Za-z0-9@._/,=:-]+))(?: +|$)`)

// shellWords splits a command line that has no shell syntax other than single quotes.
func shellWords(line string) ([]string, error) {
	var words []string
	for rest := line; rest != ""; {
		m := shellWord.FindStringSubmatch(rest)
		if m == nil {
			return nil, errors.New("a shell would make something else of it")
		}
		words = append(words, m[1]+m[2])
		rest = rest[len(m[0]):]
	}
	return words, nil
}

func pveumArgs(words []string) (args []string, opts map[string]string, err error) {
	opts = map[string]string{}
	for i := 0; i < len(words); i++ {
		name, isOpt := strings.CutPrefix(words[i], "--")
		switch {
		case !isOpt:
			args = append(args, words[i])
		case i+1 == len(words):
			return nil, nil, fmt.Errorf("--%s has no value", name)
		default:
			i++
			opts[name] = words[i]
		}
	}
	return args, opts, nil
}

// Pveum runs a pveum command as root. input is the password that it asks for, and secret makes that of a new token.
func (a *UserConfig) Pveum(line, input string, secret func() string) (output string, err error) {
	words, err := shellWords(line)
	if err != nil || len(words) == 0 || words[0] != "pveum" {
		return "", fmt.Errorf("%q is not a pveum command", line)
	}
	args, opts, err := pveumArgs(words[1:])
	if err == nil {
		output, err = a.pveum(args, opts, input, secret)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", line, err)
	}
	return output, nil
}

func (a *UserConfig) pveum(args []string, opts map[string]string, input string, secret func() string) (string, error) {
	verb := strings.Join(args[:min(2, len(args))], " ")
	switch {
	case len(args) == 3 && (verb == "role add" || verb == "role modify"):
		return "", a.pveumRole(args[2], verb == "role add", opts)
	case len(args) == 3 && verb == "user add":
		if a.Users[args[2]] != nil {
			return "", fmt.Errorf("user '%s' already exists", args[2])
		}
		a.Users[args[2]] = &User{Tokens: map[string]*Token{}}
		a.Changed()
		return "", nil
	case len(args) == 2 && args[0] == "passwd":
		u := a.Users[args[1]]
		if u == nil || input == "" {
			return "", fmt.Errorf("no such user ('%s'), or no password", args[1])
		}
		u.Password = input
		return "", nil
	case len(args) == 5 && verb == "user token":
		return a.pveumToken(args[2], args[3], args[4], opts, secret)
	case len(args) == 3 && (verb == "acl modify" || verb == "acl delete"):
		return "", a.pveumACL(args[2], verb == "acl delete", opts)
	}
	return "", errors.New("no such command")
}

func (a *UserConfig) pveumRole(name string, add bool, opts map[string]string) error {
	switch {
	case add && a.Roles[name] != nil:
		return fmt.Errorf("role '%s' already exists", name)
	case !add && a.Roles[name] == nil:
		return fmt.Errorf("role '%s' does not exist", name)
	case BuiltinRoles()[name] != nil:
		return fmt.Errorf("auto-generated role '%s' cannot be modified", name)
	}
	privs := SplitList(opts["privs"])
	for _, p := range privs {
		if !a.Roles["Administrator"][p] {
			return fmt.Errorf("invalid privilege '%s'", p)
		}
	}
	a.Roles[name] = PrivilegeSet(privs)
	a.Changed()
	return nil
}

func (a *UserConfig) pveumToken(verb, userid, name string, opts map[string]string, secret func() string) (string, error) {
	u := a.Users[userid]
	if u == nil {
		return "", fmt.Errorf("no such user ('%s')", userid)
	}
	t := u.Tokens[name]
	switch {
	case verb == "add" && t == nil:
		made := Token{Secret: secret(), Privsep: opts["privsep"] != "0"}
		a.PutToken(userid+"!"+name, made)
		return made.Secret, nil
	case verb == "modify" && t != nil:
		changed := *t
		changed.Privsep = opts["privsep"] != "0"
		a.PutToken(t.ID, changed)
		return "", nil
	}
	return "", fmt.Errorf("token '%s' of user '%s' can't be the object of %s", name, userid, verb)
}

func (a *UserConfig) pveumACL(path string, remove bool, opts map[string]string) error {
	if path = NormalizePath(path); path == "" {
		return errors.New("invalid ACL path")
	}
	who := slices.Concat(SplitList(opts["users"]), SplitList(opts["tokens"]))
	if len(who) == 0 {
		return errors.New("either 'users', 'groups' or 'tokens' is required")
	}
	for _, role := range SplitList(opts["roles"]) {
		if a.Roles[role] == nil {
			return fmt.Errorf("role '%s' does not exist", role)
		}
		for _, id := range who {
			userid, tok := SplitToken(id)
			if a.Users[userid] == nil || tok != "" && a.Token(id) == nil {
				return fmt.Errorf("no such user or token '%s'", id)
			}
			a.ChangeRoles(path, id, func(roles map[string]bool) {
				if roles[role] = opts["propagate"] != "0"; remove {
					delete(roles, role)
				}
			})
		}
	}
	return nil
}
