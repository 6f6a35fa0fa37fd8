//go:build slow || long

package gateway

import (
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/internal/golden"
)

const (
	schemaFile   = "testdata/opcalls.txt"
	verdictsFile = "../../../../adapters/gateway/call/testdata/verdicts.txt"
)

// A parameter is one of a call, as the host's schema has it.
type parameter struct{ name, typ string }

// example returns the name, with a number if it needs one.
func (p parameter) example() string { return strings.Replace(p.name, "[n]", "1", 1) }

// samples are values that the host accepts. Other parameters get one by their type, which the host may refuse.
var samples = map[string]string{
	"storage": "local", "memory": "2048", "balloon": "512", "swap": "256", "timeout": "30", "delay": "5", "background_delay": "5",
	"vmid": "300", "type": "qemu", "node": "pve1", "nodes": "pve1", "exclude": "301", "compress": "gzip", "mode": "stop",
	"prune-backups": "keep-last=1", "mailto": "ops@example.org", "schedule": "23:00", "content": "backup", "format": "raw",
	"scsi[n]": "local-lvm:1", "rootfs": "local-lvm:1", "mp[n]": "local-lvm:1,mp=/data", "unused[n]": "local-lvm:vm-300-disk-8",
	"target-storage": "local", "lock": "backup", "delete": "onboot", "revert": "onboot", "notification-mode": "auto",
	"application": "rbd", "pg_autoscale_mode": "on", "target_size": "1G", "min_size": "1", "cmd": "upgrade", "width": "800", "height": "600",
}

// values returns what the parameter is played with, the most telling value first.
func (p parameter) values() []string {
	switch {
	case p.name == "force-stop": // it is on by default
		return []string{"0", "1"}
	case p.typ == "boolean":
		return []string{"1", "0"}
	case samples[p.name] != "":
		return []string{samples[p.name], "other"}
	case p.typ == "integer" || p.typ == "number":
		return []string{"2", "0"}
	}
	return []string{"other"}
}

// readSchema returns the parameters of each call that becomes an op.
func readSchema(t *testing.T) map[string][]parameter {
	t.Helper()
	schema := map[string][]parameter{}
	for _, line := range linesOf(t, schemaFile) {
		words := strings.Fields(line)
		if words[0] == "#" {
			continue
		}
		var params []parameter
		for _, word := range words[2:] {
			name, typ, _ := strings.Cut(word, ":")
			params = append(params, parameter{name, typ})
		}
		schema[words[0]+" "+words[1]] = params
	}
	return schema
}

func linesOf(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// WRIT_TEST_SCHEMAS names a folder with the parameters of all calls, writes-VERSION.tsv, as the host's schemas have them.
func TestPlayedParamsAreThoseOfTheSchemas(t *testing.T) {
	folder, wanted := os.LookupEnv("WRIT_TEST_SCHEMAS")
	if !wanted {
		t.Skip("run by .ci/run schemas")
	}
	files, err := filepath.Glob(filepath.Join(folder, "writes-*.tsv"))
	if err != nil || len(files) == 0 {
		t.Fatalf("WRIT_TEST_SCHEMAS: %q has no file writes-VERSION.tsv (%v)", folder, err)
	}
	types := map[string]map[string]string{}
	for _, c := range opCalls() {
		types[c.row] = map[string]string{}
	}
	for _, file := range files { // the newest version's type counts
		for _, line := range linesOf(t, file)[1:] {
			columns := strings.Split(line, "\t")
			for param := range strings.FieldsSeq(columns[len(columns)-1]) {
				name, typ, _ := strings.Cut(strings.TrimSuffix(param, "?"), ":")
				if of := types[columns[1]+" "+columns[0]]; of != nil {
					of[name] = typ
				}
			}
		}
	}
	lines := []string{"# The calls that become ops, with their parameters in the schemas of Proxmox VE 8.4 to 9.3."}
	for _, row := range slices.Sorted(maps.Keys(types)) {
		words := []string{row}
		for _, name := range slices.Sorted(maps.Keys(types[row])) {
			words = append(words, name+":"+types[row][name])
		}
		lines = append(lines, strings.Join(words, " "))
	}
	golden.Compare(t, schemaFile, strings.Join(lines, "\n")+"\n")
}

// plays reports whether the call has the path and the required parameters of a host-call.
func (p opCall) plays(c class.Call) bool {
	form, _ := url.ParseQuery(p.form + "&" + p.adds)
	for name, value := range c.Must {
		if !form.Has(name) || (value != "" && form.Get(name) != value) {
			return false
		}
	}
	return p.row == c.Method+" "+strings.Replace(c.Path, "/pools/{id}", "/pools/{poolid}", 1)
}

func TestEveryCallThatBecomesAnOpIsPlayed(t *testing.T) {
	t.Parallel()
	var rows []string
	row := ""
	for _, line := range linesOf(t, verdictsFile) {
		if !strings.HasPrefix(line, " ") {
			row = line
		} else if strings.Contains(line, "orders ") {
			rows = append(rows, row)
		}
	}
	schema, played := readSchema(t), opCalls()
	for _, c := range class.Calls() { // the verdicts on some of these depend on the host, and some share a row
		if !slices.ContainsFunc(played, func(p opCall) bool { return p.plays(c) }) {
			t.Errorf("%s %s with %v becomes an op: add it to opCalls", c.Method, c.Path, c.Must)
		}
	}
	for _, row := range rows {
		if !slices.ContainsFunc(played, func(c opCall) bool { return c.row == row }) {
			t.Errorf("%s becomes an op: add it to opCalls", row)
		}
	}
	for _, c := range played {
		if len(schema[c.row]) == 0 {
			t.Errorf("%s lacks the parameters of %s", schemaFile, c.row)
		}
	}
}
