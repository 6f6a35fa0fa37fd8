//go:build slow || long

package config

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// docs/configuration.md is the reference of the configuration. These tests compare it with
// the program: its keys, what is required, the defaults, and the examples.

// A documented key is one that has a row in a table of the page.
type documented struct {
	key string
	// def is its default as it stands there: a value, required, words, or nothing.
	def string
}

var (
	quoted    = regexp.MustCompile("`([^`]+)`")
	keysTable = "| key | default | is |\n| --- | --- | --- |\n"
	example   = regexp.MustCompile("(?s)```yaml\n(.*?)```")
)

func referencePage(t *testing.T) (text string, keys []documented) {
	t.Helper()
	data, err := os.ReadFile("../../../../docs/configuration.md")
	must(t, err)
	text = string(data)
	for _, table := range strings.Split(text, keysTable)[1:] {
		table, _, _ = strings.Cut(table, "\n\n")
		for row := range strings.Lines(table) {
			cells := strings.Split(strings.ReplaceAll(row, `\|`, "/"), "|")
			if len(cells) != 5 {
				t.Errorf("got %d cells, want 3: %s", len(cells)-2, row)
				continue
			}
			names, defaults := quoted.FindAllStringSubmatch(cells[1], -1), quoted.FindAllStringSubmatch(cells[2], -1)
			for i, name := range names {
				d := documented{key: name[1], def: strings.TrimSpace(cells[2])}
				switch {
				case len(defaults) == len(names):
					d.def = defaults[i][0]
				case len(defaults) > 0:
					t.Errorf("%s: got %d defaults, want one for each of %d keys", name[1], len(defaults), len(names))
				}
				keys = append(keys, d)
			}
		}
	}
	return text, keys
}

// keysOf lists the keys that hold values, those of each entry of a list under its name and [].
func keysOf(t reflect.Type, path string) (keys []string) {
	for _, f := range files.YAMLFields(t) {
		key, inside := files.JoinKey(path, f.Name), f.Type
		if inside.Kind() == reflect.Slice && inside.Elem().Kind() == reflect.Struct {
			key, inside = key+"[]", inside.Elem()
		}
		if inside.Kind() != reflect.Struct || files.ReadsText(inside) {
			keys = append(keys, strings.TrimSuffix(key, "[]"))
			continue
		}
		keys = append(keys, keysOf(inside, key)...)
	}
	return keys
}

func TestReferenceListsEveryKeyOnce(t *testing.T) {
	text, page := referencePage(t)
	var got []string
	for _, d := range page {
		if slices.Contains(got, d.key) {
			t.Errorf("docs/configuration.md has two rows for %s", d.key)
		}
		got = append(got, d.key)
	}
	want := keysOf(reflect.TypeFor[Config](), "")
	for _, key := range want {
		if !slices.Contains(got, key) {
			t.Errorf("docs/configuration.md has no row for %s: add one", key)
		}
	}
	for _, key := range got {
		if !slices.Contains(want, key) {
			t.Errorf("docs/configuration.md has a row for %s, which is no key", key)
		}
	}
	for _, v := range []string{secretVariable, passwordVariable, wipePasswordVariable, PathVariable} {
		if !strings.Contains(text, v) {
			t.Errorf("docs/configuration.md does not name the variable %s", v)
		}
	}
}

// required is a configuration that has every key that the page calls required, and some that go
// with them.
const required = `
agent: lab
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
host: {proxmox: {url: "https://pve1.example:8006", token_id: writ@pve!writ, token_secret_file: s}}
tls: {cert_file: c, key_file: k}
tokens: [{name: a, sha256: abababababababababababababababababababababababababababababababab, scopes: [read]}]
clients: {ca_file: ca, certificates: [{name: b, subject: CN=b, scopes: [read]}]}
notify: [{name: team, type: ntfy, url_file: a}]
`

// enough is the part of it without which nothing starts.
var enough = []string{"agent", "store", "policy", "host"}

func loadTree(t *testing.T, tree map[string]any) error {
	t.Helper()
	text, err := yaml.Dump(tree)
	must(t, err)
	path := filepath.Join(t.TempDir(), "writ.yaml")
	must(t, os.WriteFile(path, text, 0o600))
	_, err = Load(path, nil)
	return err
}

func parseTree(t *testing.T, text string) (tree map[string]any) {
	t.Helper()
	if err := yaml.Load([]byte(text), &tree); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return tree
}

// without removes a key, of the first entry where there is a list, and reports whether it was there.
func without(tree map[string]any, key string) bool {
	first, rest, below := strings.Cut(key, ".")
	if !below {
		_, there := tree[first]
		delete(tree, first)
		return there
	}
	inside := tree[strings.TrimSuffix(first, "[]")]
	if list, ok := inside.([]any); ok && len(list) > 0 {
		inside = list[0]
	}
	next, ok := inside.(map[string]any)
	return ok && without(next, rest)
}

func TestReferenceRequiredKeys(t *testing.T) {
	must(t, loadTree(t, parseTree(t, required)))
	_, page := referencePage(t)
	asked := make(map[string]bool)
	for _, d := range page {
		if d.def != "required" {
			continue
		}
		asked[d.key] = true
		tree := parseTree(t, required)
		if !without(tree, d.key) {
			t.Errorf("the test's configuration lacks %s: add it", d.key)
		} else if err := loadTree(t, tree); err == nil {
			t.Errorf("docs/configuration.md calls %s required, but it can be left out", d.key)
		}
	}
	// What starts a service has no key but required ones, so that no other is.
	tree := parseTree(t, required)
	for key := range tree {
		if !slices.Contains(enough, key) {
			delete(tree, key)
		}
	}
	if err := loadTree(t, tree); err != nil {
		t.Errorf("a configuration of required keys: %v", err)
	}
	for _, key := range keysOf(reflect.TypeFor[Config](), "") {
		if without(tree, key) && !asked[key] {
			t.Errorf("docs/configuration.md does not call %s required", key)
		}
	}
}

// inForce returns what holds under an environment and no file.
func inForce(t *testing.T, environ ...string) Config {
	t.Helper()
	c := Default()
	c.Store.Embedded.Path = LedgerFolder
	if _, err := c.ApplyEnviron(environ); err != nil {
		t.Fatal(err)
	}
	c.resolvePaths("/etc/writ")
	// What proxmox.New puts in the place of nothing.
	p := &c.Host.Proxmox
	for _, d := range []struct {
		value *Duration
		def   Duration
	}{
		{&p.Timeouts.Poll, Duration(proxmox.DefaultPollTimeout)},
		{&p.Timeouts.Launch, Duration(proxmox.DefaultLaunchTimeout)},
		{&p.AttemptLease, Duration(proxmox.DefaultAttemptLease)},
	} {
		if *d.value == 0 {
			*d.value = d.def
		}
	}
	if p.RolePrefix == "" {
		p.RolePrefix = proxmox.DefaultRolePrefix
	}
	if p.AttemptRole == "" {
		p.AttemptRole = p.RolePrefix + "Attempt"
	}
	return c
}

func TestReferenceDefaults(t *testing.T) {
	_, page := referencePage(t)
	none := inForce(t)
	for _, k := range environKeys(reflect.ValueOf(&none).Elem(), "") {
		i := slices.IndexFunc(page, func(d documented) bool { return d.key == k.key })
		if i < 0 {
			continue // a list, or told by the other test
		}
		def := page[i].def
		m := quoted.FindStringSubmatch(def)
		switch {
		case m != nil:
			if given := inForce(t, k.variable+"="+m[1]); !reflect.DeepEqual(given, none) {
				t.Errorf("docs/configuration.md has the default %s for %s, but it is %v", m[1], k.key, k.value)
			}
		case (def == "" && k.value.Kind() == reflect.Bool) || (def == "" && !k.value.IsZero()):
			t.Errorf("docs/configuration.md has no default for %s, but it is %v", k.key, k.value)
		case def != "" && def != "required" && k.key != "instance": // which TestPathsAreRelativeToFile knows
			t.Errorf("docs/configuration.md has the default %q for %s, which no test understands", def, k.key)
		}
	}
}

func TestReferenceExamples(t *testing.T) {
	text, _ := referencePage(t)
	examples := example.FindAllStringSubmatch(text, -1)
	if len(examples) == 0 {
		t.Fatal("the page has no examples")
	}
	for _, m := range examples {
		tree := parseTree(t, m[1])
		all := parseTree(t, required)
		for _, key := range enough {
			if tree[key] == nil {
				tree[key] = all[key]
			}
		}
		if host, ok := tree["host"].(map[string]any); ok {
			if p, ok := host["proxmox"].(map[string]any); ok && p["token_id"] == nil {
				p["token_id"], p["token_secret_file"] = "writ@pve!writ", "s"
			}
		}
		if err := loadTree(t, tree); err != nil {
			t.Errorf("%v in\n%s", err, m[1])
		}
	}
}
