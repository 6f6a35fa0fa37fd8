//go:build slow || long

package manual

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/eventschema"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/golden"
)

// headers are the groups of members that many events share. events.md explains them.
var headers = []struct {
	name    string
	members []string
}{
	{"*op*", []string{"op_id", "nonce", "attempt", "class", "target"}},
	{"*writer*", []string{"agent", "instance", "epoch", "at"}},
}

// TestEventMembers shows reviewers every change of the members that subscribers rely on.
func TestEventMembers(t *testing.T) {
	schemas, err := eventschema.All()
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	table.WriteString("| event | always has | may have |\n| --- | --- | --- |\n")
	for _, typ := range catalog.Types() {
		s := schemas[typ]
		var always, optional, inHeaders []string
		isOptional := func(member string) bool { return !slices.Contains(s.Required, member) }
		for _, h := range headers {
			if !slices.ContainsFunc(h.members, isOptional) {
				always, inHeaders = append(always, h.name), append(inHeaders, h.members...)
			}
		}
		for _, member := range s.PropertyOrder {
			if isOptional(member) {
				optional = append(optional, "`"+member+"`")
			} else if !slices.Contains(inHeaders, member) {
				always = append(always, "`"+member+"`")
			}
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s |\n", typ, strings.Join(always, ", "), strings.Join(optional, ", "))
	}
	golden.Compare(t, "testdata/members.txt", table.String())
}

func TestEveryEventTypeIsDocumented(t *testing.T) {
	t.Chdir(docs)
	page := readText(t, "events.md")
	for _, typ := range catalog.Types() {
		explained := regexp.MustCompile("(?m)^### " + typ + "$|^\\| (`\\w+`, )*`" + typ + "`(, `\\w+`)* \\|")
		if !explained.MatchString(page) {
			t.Errorf("events.md doesn't explain %s: add a row to the table under Other events", typ)
		}
	}
}

// TestEventStreams compares the table of streams in events.md with the code that names them.
func TestEventStreams(t *testing.T) {
	t.Chdir(docs)
	_, table, _ := strings.Cut(readText(t, "events.md"), "| stream | holds |\n| --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	described, written := make(map[string]bool), make(map[string]bool)
	for line := range strings.Lines(table) {
		first, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		for _, m := range regexp.MustCompile("`([a-z]+-?)").FindAllStringSubmatch(first, -1) {
			described[m[1]] = true
		}
	}
	name := regexp.MustCompile(`(?:\b\w*(?:Prefix|Stream|Register) += |func \w+Stream\(\w+ string\) string \{ return )"([a-z]+-?)"`)
	for _, m := range name.FindAllStringSubmatch(linesWith(sourceText(t), `= "`, `{ return "`), -1) {
		written[m[1]] = true
	}
	delete(written, "writ-") // begins the names of cookies
	if len(written) < 20 || !maps.Equal(described, written) {
		t.Errorf("events.md describes %q, and writ writes %q", slices.Sorted(maps.Keys(described)), slices.Sorted(maps.Keys(written)))
	}
}

// Collectors have rules for these names.
func TestCollectorMembers(t *testing.T) {
	t.Chdir(docs)
	_, table, _ := strings.Cut(readText(t, "operations.md"), "| member | holds |\n| --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var described []string
	for line := range strings.Lines(table) {
		first, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		for name := range strings.SplitSeq(first, ", ") {
			described = append(described, strings.Trim(name, "`"))
		}
	}
	var sent []string
	for f := range reflect.TypeFor[notice.Event]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		sent = append(sent, name)
	}
	slices.Sort(described)
	slices.Sort(sent)
	if !slices.Equal(described, sent) {
		t.Errorf("operations.md describes %q, and writ sends %q", described, sent)
	}
}

// linesWith returns the lines that contain one of the parts. A regular expression would take a second for the whole source.
func linesWith(text string, parts ...string) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) }) {
			found.WriteString(line)
		}
	}
	return found.String()
}
