package config

import (
	"encoding"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/text"
)

const EnvPrefix = "WRIT_"

// Variables that hold secrets: the Proxmox VE token's, and the passwords of the service user and of root@pam. They have no
// key in the file, because secrets belong in their own files or in the environment.
const (
	secretVariable       = EnvPrefix + "HOST_PROXMOX_TOKEN_SECRET"
	passwordVariable     = EnvPrefix + "HOST_PROXMOX_PASSWORD"
	wipePasswordVariable = EnvPrefix + "HOST_PROXMOX_WIPE_PASSWORD"
)

// ListenVariable overrides the key listen. Clients read it, too.
const ListenVariable = EnvPrefix + "LISTEN"

// Variables that clients and tests read; they aren't keys of the file.
const (
	PathVariable      = EnvPrefix + "CONFIG"     // where the configuration is
	URLVariable       = EnvPrefix + "URL"        // where the service is
	TokenFileVariable = EnvPrefix + "TOKEN_FILE" // the bearer token to show it
	TokenVariable     = EnvPrefix + "TOKEN"      // the token itself, for the service of URLVariable
	TestPrefix        = EnvPrefix + "TEST_"      // what only tests read
)

// serviceLink matches the variables that Kubernetes sets in every pod for a Service named writ or writ-SOMETHING.
// It doesn't match WRIT_PORT=8080, which is a mistaken attempt to set the port.
var serviceLink = regexp.MustCompile(`^\w+_(SERVICE_(HOST|PORT\w*)=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)\w*=)`)

// ApplyEnviron overrides the file's values with those of the environment. It returns the key that
// each variable has set. Unknown WRIT_ variables are errors, as they would have no effect.
func (c *Config) ApplyEnviron(environ []string) (from map[string]string, err error) {
	from = make(map[string]string)
	keys := environKeys(reflect.ValueOf(c).Elem(), "")
	for _, kv := range environ {
		name, value, _ := strings.Cut(kv, "=")
		if !strings.HasPrefix(name, EnvPrefix) || strings.HasPrefix(name, TestPrefix) {
			continue
		}

		switch name {
		case PathVariable, URLVariable, TokenFileVariable, TokenVariable:
			continue
		case secretVariable, passwordVariable, wipePasswordVariable:
			if value == "" {
				return nil, &files.YAMLError{Path: name, Why: "empty", Hint: "unset it, or give the secret"}
			}
			if endsInLineEnd(value) {
				return nil, lineEnd(name)
			}

			switch name {
			case secretVariable:
				c.Host.Proxmox.Secret = Secret(value)
			case passwordVariable:
				c.Host.Proxmox.Password = Secret(value)
			default:
				c.Host.Proxmox.WipePassword = Secret(value)
			}
			continue
		}

		i := slices.IndexFunc(keys, func(k environKey) bool { return k.variable == name })
		if i < 0 && serviceLink.MatchString(kv) {
			continue
		}
		if i < 0 {
			return nil, &files.YAMLError{Path: name, Why: "there is no such key in the configuration", Hint: suggestVariable(name, keys)}
		}

		if err := keys[i].set(name, value); err != nil {
			return nil, err
		}
		from[name] = keys[i].key
	}
	return from, nil
}

// An environKey is a key that a variable can set.
type environKey struct {
	key, variable string
	value         reflect.Value
}

// environKeys lists the keys of a struct that hold values.
func environKeys(v reflect.Value, path string) []environKey {
	var keys []environKey
	for _, f := range files.YAMLFields(v.Type()) {
		key, field := files.JoinKey(path, f.Name), v.Field(f.Index)
		if field.Kind() == reflect.Struct && !files.ReadsText(f.Type) {
			keys = append(keys, environKeys(field, key)...)
			continue
		}
		variable := EnvPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_"))
		keys = append(keys, environKey{key: key, variable: variable, value: field})
	}
	return keys
}

// set parses a variable: strings as they are, other values as YAML.
func (k environKey) set(name, value string) error {
	if value == "" {
		return &files.YAMLError{Path: name, Why: k.key + ": empty", Hint: "unset it, or give a value"}
	}
	target := k.value.Addr().Interface()
	if t, ok := target.(encoding.TextUnmarshaler); ok {
		if err := t.UnmarshalText([]byte(value)); err != nil {
			return &files.YAMLError{Path: name, Why: k.key + ": " + err.Error()}
		}
		return nil
	}
	if k.value.Kind() == reflect.String {
		if endsInLineEnd(value) {
			return lineEnd(name)
		}
		k.value.SetString(value)
		return nil
	}
	k.value.SetZero() // the variable replaces the file's value
	return files.ParseYAMLValue(name, value, k.key, target)
}

func endsInLineEnd(value string) bool { return strings.TrimRight(value, "\r\n") != value }

// lineEnd rejects an invisible mistake. Removing the line end could change a password.
func lineEnd(variable string) error {
	return &files.YAMLError{
		Path: variable,
		Why:  "ends in a line end",
		Hint: "remove it where the variable is set: Windows editors add one, and so does echo without -n",
	}
}

func suggestVariable(name string, keys []environKey) string {
	names := make([]string, len(keys))
	for i, k := range keys {
		names[i] = k.variable
	}
	if meant := text.Nearest(name, names); meant != "" {
		return fmt.Sprintf("did you mean %q?", meant)
	}
	return "unset it; a variable is " + EnvPrefix + " and the key in capitals, with _ for each dot"
}
