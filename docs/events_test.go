package docs_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/internal/golden"
)

// TestEventMembers compares the table of members in events.md with the golden events.
func TestEventMembers(t *testing.T) {
	common := []string{"op_id", "nonce", "attempt", "class", "target", "agent", "instance", "epoch", "at"}
	var table strings.Builder
	table.WriteString("| event | members |\n| --- | --- |\n")
	for _, domain := range []string{"op", "request", "standing", "client"} {
		files, err := filepath.Glob("../domain/" + domain + "/testdata/events/*.json")
		if err != nil || len(files) == 0 {
			t.Fatalf("domain/%s has no golden events (error %v)", domain, err)
		}
		members := make(map[string]map[string]bool)
		for _, file := range files {
			if strings.HasSuffix(file, ".metadata.json") {
				continue
			}
			var event map[string]json.RawMessage
			if err := json.Unmarshal([]byte(readText(t, file)), &event); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			name, _, _ := strings.Cut(filepath.Base(file), ".")
			if members[name] == nil {
				members[name] = make(map[string]bool)
			}
			for member := range event {
				if !slices.Contains(common, member) || domain != "op" && member == "nonce" {
					members[name]["`"+member+"`"] = true
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(members)) {
			fmt.Fprintf(&table, "| `%s` | %s |\n", name, strings.Join(slices.Sorted(maps.Keys(members[name])), ", "))
		}
	}
	golden.CompareSection(t, "events.md", "members", table.String())
}

func TestEveryEventTypeIsDocumented(t *testing.T) {
	page := readText(t, "events.md")
	for _, typ := range catalog.Types() {
		// The generated table of members explains nothing, so it doesn't count.
		explained := regexp.MustCompile("(?m)^### " + typ + "$|^\\| (`\\w+`, )*`" + typ + "`(, `\\w+`)* \\|")
		if _, rest, _ := strings.Cut(page, "<!-- end members -->"); !explained.MatchString(rest) {
			t.Errorf("events.md doesn't explain %s: add a row to the table under Other events", typ)
		}
	}
}

// TestEventStreams compares the table of streams in events.md with the code that names them.
func TestEventStreams(t *testing.T) {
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
	for _, m := range name.FindAllStringSubmatch(sourceText(t), -1) {
		written[m[1]] = true
	}
	delete(written, "writ-") // begins the names of cookies
	if len(written) < 20 || !maps.Equal(described, written) {
		t.Errorf("events.md describes %q, and writ writes %q", slices.Sorted(maps.Keys(described)), slices.Sorted(maps.Keys(written)))
	}
}

// Collectors have rules for these names.
func TestCollectorMembers(t *testing.T) {
	_, table, _ := strings.Cut(readText(t, "collectors.md"), "| member | holds |\n| --- | --- |\n")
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
		t.Errorf("collectors.md describes %q, and writ sends %q", described, sent)
	}
}
