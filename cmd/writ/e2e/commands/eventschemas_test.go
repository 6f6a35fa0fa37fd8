//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/catalog"
)

// An exportedEvent is a line of writ audit export.
type exportedEvent struct {
	Stream, Type   string
	Data, Metadata []byte
}

func (e exportedEvent) members(t *testing.T) (parsed map[string]any) {
	t.Helper()
	must(t, json.Unmarshal(e.Data, &parsed))
	return parsed
}

func parseExport(t *testing.T, export []byte) (events []exportedEvent) {
	t.Helper()
	for line := range bytes.Lines(export) {
		var e exportedEvent
		must(t, json.Unmarshal(line, &e))
		if e.Stream != "" { // the first and the last line describe the export
			events = append(events, e)
		}
	}
	if len(events) == 0 {
		t.Fatal("the export has no events")
	}
	return events
}

// demoLedger runs the demo and returns its events. The demo destroys no guest from the recycle bin, so this function does.
func demoLedger(t *testing.T) []exportedEvent {
	t.Helper()
	d := newDemo(t, "--keep", "--json")
	var said struct{ Type, Config, Folder, URL string }
	for dec := d.start(); said.Type != "keeping"; {
		must(t, dec.Decode(&said))
	}
	writ := func(args ...string) []byte {
		t.Helper()
		var errs bytes.Buffer
		cmd := writCommand(t, args...)
		cmd.Dir, cmd.Env, cmd.Stderr = said.Folder, append(os.Environ(), "WRIT_CONFIG="+said.Config), &errs
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("writ %s: %v\n%s%s", strings.Join(args, " "), err, out, &errs)
		}
		return out
	}
	var made struct{ Request struct{ Nonce string } }
	printed := writ("--json", "request", "--as", "alice", "--qemu", "111", "--in", "1s", "--reason", "retired")
	must(t, json.Unmarshal(printed, &made))
	for _, person := range []string{"bob", "carol"} {
		writ("approve", made.Request.Nonce, "--as", person, "--key", person+".key", "--yes")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	shown := &until{text: "Destroyed", end: cancel}
	run(ctx, []string{
		"events", "tail", "--follow", "--streams", "guest-111", "--url", said.URL, "--token-file", filepath.Join(said.Folder, "api-token"),
	}, strings.NewReader(""), shown, shown)
	if !strings.Contains(shown.written.String(), shown.text) {
		t.Fatalf("the guest was not destroyed:\n%s", &shown.written)
	}
	events := parseExport(t, writ("audit", "export", "--out", "-"))
	_ = d.Process.Signal(os.Interrupt)
	_ = d.Wait() // the exit code is checked below
	d.wantEnd(console.ExitOK)
	return events
}

type schemasByType map[string]*jsonschema.Schema

func parseSchemas(t *testing.T, printed []byte) schemasByType {
	t.Helper()
	var all struct{ Schemas schemasByType }
	must(t, json.Unmarshal(printed, &all))
	if len(all.Schemas) == 0 {
		t.Fatal("got no schemas")
	}
	return all.Schemas
}

func printSchemas(t *testing.T, args ...string) (code int, printed []byte) {
	t.Helper()
	var out bytes.Buffer
	code = run(t.Context(), append([]string{"events", "schemas"}, args...), strings.NewReader(""), &out, &out)
	return code, out.Bytes()
}

func currentSchemas(t *testing.T) schemasByType {
	t.Helper()
	_, printed := printSchemas(t)
	return parseSchemas(t, printed)
}

// publishedSchemas returns the schemas that subscribers may have copied. The script interface updates them after a release.
func publishedSchemas(t *testing.T) schemasByType {
	t.Helper()
	return parseSchemas(t, []byte(read(t, filepath.Join("testdata", "released", "schemas.json"))))
}

// wantValid validates events against the current schemas, and against the published ones that know their type.
func wantValid(t *testing.T, events []exportedEvent) {
	t.Helper()
	current, published := currentSchemas(t), publishedSchemas(t)
	resolved := make(map[*jsonschema.Schema]*jsonschema.Resolved)
	for _, e := range events {
		if current[e.Type] == nil {
			t.Fatalf("%s has no schema", e.Type)
		}
		for which, s := range map[string]*jsonschema.Schema{"current": current[e.Type], "published": published[e.Type]} {
			if s == nil {
				continue
			}
			if resolved[s] == nil {
				var err error
				resolved[s], err = s.Resolve(nil)
				must(t, err)
			}
			if err := resolved[s].Validate(e.members(t)); err != nil {
				t.Errorf("the %s schema rejects %s in %s: %v", which, e.Type, e.Stream, err)
			}
		}
	}
}

func TestEventsSchemasCommand(t *testing.T) {
	t.Parallel()
	if got, want := len(currentSchemas(t)), len(catalog.Types()); got != want {
		t.Errorf("got %d schemas, want %d", got, want)
	}
	var one jsonschema.Schema
	_, printed := printSchemas(t, "--type", "GuestKept", "--json")
	must(t, json.Unmarshal(printed, &one))
	if one.Title != "GuestKept" || one.Schema == "" || bytes.Count(printed, []byte("\n")) != 1 {
		t.Errorf("got %s, want the schema of GuestKept on one line", printed)
	}
	if code, printed := printSchemas(t, "--type", "Kept"); code != console.ExitUsage || !bytes.Contains(printed, []byte("GuestKept")) {
		t.Errorf("an unknown type: exit code %d and %s, want a list of the types", code, printed)
	}
}

func TestSchemasAcceptReleasedEvents(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob(filepath.Join("testdata", "released", "*", "*.tar.gz"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no released ledger: %v", err)
	}
	var events []exportedEvent
	for _, archive := range archives {
		isInstallation := filepath.Base(archive) == installationArchive
		dir := t.TempDir()
		must(t, unpack(archive, dir))
		dir = filepath.Join(dir, strings.TrimSuffix(filepath.Base(archive), ".tar.gz"))
		export := filepath.Join(dir, "ledger.ndjson")
		if isInstallation { // an export would double its size
			stdoutOf(t, "audit", "export", "--store", filepath.Join(dir, "ledger"), "--out", export)
		}
		events = append(events, parseExport(t, []byte(read(t, export)))...)
	}
	wantValid(t, events)
}

func TestSchemasAcceptDemoEvents(t *testing.T) {
	t.Parallel()
	wantValid(t, demoLedger(t))
}

// forEachSchema visits a schema and all that it contains, with their paths in the notation of members.txt.
func forEachSchema(path string, s *jsonschema.Schema, visit func(path string, s *jsonschema.Schema)) {
	if s == nil {
		return
	}
	visit(path, s)
	forEachSchema(path+".*", s.Items, visit)
	forEachSchema(path+".*", s.AdditionalProperties, visit)
	for name, member := range s.Properties {
		forEachSchema(path+"."+name, member, visit)
	}
}

func byPath(schemas schemasByType) map[string]*jsonschema.Schema {
	all := make(map[string]*jsonschema.Schema)
	for typ, s := range schemas {
		forEachSchema(typ, s, func(path string, s *jsonschema.Schema) { all[path] = s })
	}
	return all
}

// The released ledgers lack many types. The lists of members cover all that a release could write.
func TestSchemasRequireNoMemberThatReleasesLack(t *testing.T) {
	t.Parallel()
	current := byPath(currentSchemas(t))
	lists, err := filepath.Glob(filepath.Join("testdata", "released", "*", "members.txt"))
	if err != nil || len(lists) == 0 {
		t.Fatalf("no lists of members: %v", err)
	}
	slices.SortStableFunc(lists, func(a, b string) int { return len(a) - len(b) }) // by number

	var written []string
	for _, list := range lists {
		release := filepath.Base(filepath.Dir(list))
		written = append(written, releasedMembers(t, release)...)
		for path, s := range current {
			for _, member := range s.Required {
				if hasType(written, path) && !slices.Contains(written, path+"."+member) {
					t.Errorf("%s.%s is required, but release %s never wrote it: tag it with omitzero", path, member, release)
				}
			}
		}
	}
}

// If types and required members stay, the current schemas accept old events, and the published ones accept new events.
func TestSchemasStayCompatibleWithReleasedOnes(t *testing.T) {
	t.Parallel()
	demands := func(s *jsonschema.Schema) string {
		if s == nil {
			return "nothing"
		}
		types := strings.Trim(s.Type+" "+strings.Join(s.Types, " "), " ")
		return fmt.Sprintf("type %q, format %q and the members %q", types, s.Format, slices.Sorted(slices.Values(s.Required)))
	}
	current := byPath(currentSchemas(t))
	for path, published := range byPath(publishedSchemas(t)) {
		if was, is := demands(published), demands(current[path]); is != was {
			t.Errorf("%s: the schema demands %s, but the published one demands %s", path, is, was)
		}
	}
}
