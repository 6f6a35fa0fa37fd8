// Package pveumtest runs pveum commands against the simulator, so that tests can follow what writ tells operators to type.
package pveumtest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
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

// Run runs a pveum command as root: role add and modify, user add, passwd (input is the password), user token add and modify,
// acl modify and delete. Adding what exists or changing what doesn't is an error. output is the secret of a new token.
func Run(sim *pvesim.Sim, line, input string) (output string, err error) {
	words, err := shellWords(line)
	if err != nil || len(words) == 0 || words[0] != "pveum" {
		return "", fmt.Errorf("%q is not a pveum command", line)
	}
	args, opts, err := pveumArgs(words[1:])
	if err == nil {
		sim.EditUserConfig(func(a *cluster.UserConfig, secret func() string) {
			output, err = pveum(a, args, opts, input, secret)
		})
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", line, err)
	}
	return output, nil
}

func pveum(a *cluster.UserConfig, args []string, opts map[string]string, input string, secret func() string) (string, error) {
	verb := strings.Join(args[:min(2, len(args))], " ")
	switch {
	case len(args) == 3 && (verb == "role add" || verb == "role modify"):
		return "", pveumRole(a, args[2], verb == "role add", opts)
	case len(args) == 3 && verb == "user add":
		if a.Users[args[2]] != nil {
			return "", fmt.Errorf("user '%s' already exists", args[2])
		}
		a.Users[args[2]] = &cluster.User{Tokens: map[string]*cluster.Token{}}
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
		return pveumToken(a, args[2], args[3], args[4], opts, secret)
	case len(args) == 3 && (verb == "acl modify" || verb == "acl delete"):
		return "", pveumACL(a, args[2], verb == "acl delete", opts)
	}
	return "", errors.New("no such command")
}

func pveumRole(a *cluster.UserConfig, name string, add bool, opts map[string]string) error {
	switch {
	case add && a.Roles[name] != nil:
		return fmt.Errorf("role '%s' already exists", name)
	case !add && a.Roles[name] == nil:
		return fmt.Errorf("role '%s' does not exist", name)
	case cluster.BuiltinRoles()[name] != nil:
		return fmt.Errorf("auto-generated role '%s' cannot be modified", name)
	}
	privs := cluster.SplitList(opts["privs"])
	for _, p := range privs {
		if !a.Roles["Administrator"][p] {
			return fmt.Errorf("invalid privilege '%s'", p)
		}
	}
	a.Roles[name] = cluster.PrivilegeSet(privs)
	a.Changed()
	return nil
}

func pveumToken(a *cluster.UserConfig, verb, userid, name string, opts map[string]string, secret func() string) (string, error) {
	u := a.Users[userid]
	if u == nil {
		return "", fmt.Errorf("no such user ('%s')", userid)
	}
	t := u.Tokens[name]
	switch {
	case verb == "add" && t == nil:
		made := cluster.Token{Secret: secret(), Privsep: opts["privsep"] != "0"}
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

func pveumACL(a *cluster.UserConfig, path string, remove bool, opts map[string]string) error {
	if path = cluster.NormalizePath(path); path == "" {
		return errors.New("invalid ACL path")
	}
	who := slices.Concat(cluster.SplitList(opts["users"]), cluster.SplitList(opts["tokens"]))
	if len(who) == 0 {
		return errors.New("either 'users', 'groups' or 'tokens' is required")
	}

	for _, role := range cluster.SplitList(opts["roles"]) {
		if a.Roles[role] == nil {
			return fmt.Errorf("role '%s' does not exist", role)
		}
		for _, id := range who {
			userid, tok := cluster.SplitToken(id)
			unknownToken := tok != "" && a.Token(id) == nil
			if a.Users[userid] == nil || unknownToken {
				return fmt.Errorf("no such user or token '%s'", id)
			}

			a.ChangeRoles(path, id, func(roles map[string]bool) {
				if remove {
					delete(roles, role)
				} else {
					roles[role] = opts["propagate"] != "0"
				}
			})
		}
	}
	return nil
}
