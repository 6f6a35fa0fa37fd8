//go:build slow || long

package commands

import (
	"encoding/json"
	"io/fs"
	"maps"
	"net/http/httptest"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// Scripts, configurations, dashboards and programs depend on the names of commands, flags, variables, keys of the
// configuration and the policy, metrics, JSON members, alarms, and the routes of the service and the simulator. Released
// names stay: testdata/released/interface derives the lists from a release's source. If this test misses a name, put the
// name back.
func TestReleasedNamesStay(t *testing.T) {
	t.Parallel()
	lists, err := filepath.Glob(filepath.Join("testdata", "released", "*", "names.txt"))
	if err != nil || len(lists) == 0 {
		t.Fatalf("no names of a release: %v", err)
	}
	there := map[string]bool{"json:features": true} // an optional member of policy check, which format 2 never has
	for _, name := range slices.Concat(
		commandNames(newRootCmd(&console.Console{})), keyNames(reflect.TypeFor[config.Config](),
			"config:"), apiNames(t), figureNames(t), alarmNames(t),
		tagNames(t, "json:", "json", "cmd/writ", "domain", "projections", "adapters/httpapi/requests"), tagNames(t,
			"policy:", "yaml", "domain/gate"), tagNames(t, "sim:", "json", "adapters/pvesim"),
	) {
		there[name] = true
	}
	for _, list := range lists {
		names := strings.Fields(read(t, list))
		if len(names) == 0 { // a list only has the names that its release added
			t.Errorf("%s has %d names, want those of a release", list, len(names))
		}
		for _, name := range names {
			if strings.HasPrefix(name, config.EnvPrefix) {
				_, err := new(config.Config).ApplyEnviron([]string{name + "=?"})
				there[name] = err == nil || !strings.Contains(err.Error(), "there is no such key in the configuration")
			}
			if method, path, _ := strings.Cut(name, ":"); strings.HasPrefix(path, "/sim/") {
				there[name] = simulatorServes(t, method, path)
			}
			if !there[name] {
				t.Errorf("%s: %s is gone", list, name)
			}
		}
	}
}

// commandNames returns each command as writ/audit/verify, and each of its flags behind that.
func commandNames(c *cobra.Command) []string {
	path := strings.ReplaceAll(c.CommandPath(), " ", "/")
	names := []string{path}
	for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
		flags.VisitAll(func(f *pflag.Flag) { names = append(names, path+"--"+f.Name, path+"-"+f.Shorthand) })
	}
	for _, below := range c.Commands() {
		names = append(names, commandNames(below)...)
	}
	return names
}

// apiNames returns what programs use of the HTTP API: GET:/v1/ops, its parameters and statuses, and
// the members and values of what is sent. A test of adapters/httpapi sees to it that the document
// is the one that is served.
func apiNames(t *testing.T) (names []string) {
	t.Helper()
	var doc struct {
		Paths map[string]map[string]struct {
			Parameters []struct{ Name string }
			Responses  map[string]any
		}
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct{ Enum []any }
			}
		}
	}
	must(t, json.Unmarshal([]byte(read(t, filepath.Join(repository, "adapters/httpapi/testdata/openapi.json"))), &doc))
	for path, methods := range doc.Paths {
		for method, o := range methods {
			call := strings.ToUpper(method) + ":" + path
			names = append(names, call)
			for _, p := range o.Parameters {
				names = append(names, call+"?"+p.Name)
			}
			for status := range maps.Keys(o.Responses) {
				names = append(names, call+"="+status)
			}
		}
	}
	for schema, s := range doc.Components.Schemas {
		for member, m := range s.Properties {
			names = append(names, schema+"."+member)
			for _, value := range m.Enum {
				if text, ok := value.(string); ok {
					names = append(names, schema+"."+member+"="+strings.ReplaceAll(text, " ", "_"))
				}
			}
		}
	}
	return names
}

// figureNames returns the figures of /metrics, and their labels.
func figureNames(t *testing.T) (names []string) {
	t.Helper()
	for line := range strings.Lines(read(t, filepath.Join(repository, "adapters/metrics/testdata/names.txt"))) {
		words := strings.Fields(line)
		names = append(names, words[0])
		for _, label := range words[1:] {
			names = append(names, words[0]+"{"+label+"}")
		}
	}
	return names
}

// tagNames returns the names in the struct tags of some folders, as in json:nonce. It does not tell which object has them.
func tagNames(t *testing.T, prefix, tag string, dirs ...string) []string {
	t.Helper()
	names := inSource(t, regexp.MustCompile(tag+`:"([a-z_0-9]+)`), dirs...)
	for i := range names {
		names[i] = prefix + names[i]
	}
	return names
}

// keyNames returns the keys of a YAML file, also those in lists, as in config:tokens.name.
func keyNames(t reflect.Type, path string) (names []string) {
	if k := t.Kind(); k == reflect.Pointer || k == reflect.Slice || k == reflect.Map {
		return keyNames(t.Elem(), path)
	}
	if t.Kind() == reflect.Struct {
		for _, f := range files.YAMLFields(t) {
			names = append(append(names, path+f.Name), keyNames(f.Type, path+f.Name+".")...)
		}
	}
	return names
}

// simulatorServes reports whether the simulator has a route. Its handlers refuse in JSON, and the router in plain text.
func simulatorServes(t *testing.T, method, path string) bool {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{})
	must(t, err)
	defer sim.Close()
	w := httptest.NewRecorder()
	sim.Handler().ServeHTTP(w,
		httptest.NewRequestWithContext(t.Context(), method, regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "1"), nil))
	return w.Code < 300 || json.Valid(w.Body.Bytes())
}

// alarmNames returns the lines of the log for which people are woken, with _ for each space.
func alarmNames(t *testing.T) []string {
	t.Helper()
	names := inSource(t, regexp.MustCompile(`journal\.Alarm\([\w.]+, "([^"]*)"`), "cmd/writ", "domain")
	for i := range names {
		names[i] = strings.ReplaceAll("ALARM: "+names[i], " ", "_")
	}
	return names
}

// inSource returns what a form finds in the program's source.
func inSource(t *testing.T, form *regexp.Regexp, dirs ...string) (found []string) {
	t.Helper()
	for _, dir := range dirs {
		err := filepath.WalkDir(filepath.Join(repository, dir), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			for _, m := range form.FindAllStringSubmatch(read(t, path), -1) {
				found = append(found, m[1])
			}
			return nil
		})
		must(t, err)
	}
	return found
}

func TestReleasedExitCodesStay(t *testing.T) {
	t.Parallel()
	is := []int{
		console.ExitOK, console.ExitFailed, console.ExitUsage, console.ExitInFlight, console.ExitIndeterminate, console.ExitRefused,
		console.ExitPrecondition, console.ExitHostFailed, console.ExitTryAgain, console.ExitConflict, console.ExitUnsound,
	}
	for code, now := range is {
		if code != now {
			t.Errorf("exit code %d is %d, and scripts rely on it", code, now)
		}
	}
}
