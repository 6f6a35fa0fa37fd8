//go:build slow || long

package ops

import (
	"bytes"
	"html"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections/audit"
)

func emptyExport(t *testing.T) string {
	t.Helper()
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	var export bytes.Buffer
	if _, err := audit.NewExporter(&export, store.LedgerID(), eventstore.Cursor{}).Export(t.Context(), store, nil); err != nil {
		t.Fatal(err)
	}
	return writtest.File(t, "ledger.ndjson", export.String())
}

func TestAuditAcceptsChangesOfSeveralInstances(t *testing.T) {
	startOf := func(instance string) string {
		return `{"kind":"start","at":"2026-12-23T09:00:00Z","instance":"` + instance + `","prev":""}` + "\n"
	}
	export, out := emptyExport(t), t.TempDir()
	if err := os.WriteFile(export+changesSuffix, []byte(startOf("first")), 0o600); err != nil {
		t.Fatal(err)
	}
	file := writtest.File(t, "second.ndjson-changes", startOf("second"))
	folder := filepath.Dir(writtest.File(t, "2026-12-23.jsonl", startOf("third")))
	const want = "Included: the changes of instances first, second, third."

	code, said := writtest.Run(t, Commands, "audit", "verify", "--export", export, "--changes", file, "--changes", folder)
	if code != 0 || !strings.Contains(said, want) {
		t.Errorf("verify: exit code %d:\n%s", code, said)
	}
	code, said = writtest.Run(t, Commands, "audit", "report", "--export", export, "--changes", file, "--changes", folder, "--out", out)
	page, _ := os.ReadFile(filepath.Join(out, "report.html"))
	if code != 0 || !bytes.Contains(page, []byte(want)) || !bytes.Contains(page, []byte("--changes ")) {
		t.Errorf("report: exit code %d, and its page lacks the instances or the flag:\n%s", code, said)
	}
}

func TestAuditNamesEvidenceThatItCantUse(t *testing.T) {
	export := emptyExport(t)
	seals := writtest.File(t, "mbox", "Writ-seal v1 3f9c2ab41d6e4a70 92 f7989bb4…\n")
	for _, c := range []struct{ flag, path, want string }{
		{"--changes", export, "is no record of changes"},
		{"--changes", t.TempDir(), "has no readable changes"},
		{"--changes", export + ".gone", "no such file"},
		{"--known-policy", t.TempDir(), "has no file whose name ends in .yaml"},
		{"--seals", seals, "ignored 1 seal"},
		{"--known-findings", writtest.File(t, "reviewed", "# 2027\nall of them\n"), "line 2 begins with"},
		{"--known-findings", export, "line 1 begins with"},
		{"--known-findings", export + ".gone", "create an empty file"},
	} {
		code, said := writtest.Run(t, Commands, "audit", "verify", "--export", export, c.flag, c.path)
		if code == 0 || !strings.Contains(strings.Join(strings.Fields(said), " "), c.want) {
			t.Errorf("%s %s: exit code %d, want %q:\n%s", c.flag, c.path, code, c.want, said)
		}
	}
}

func TestListsAcceptTimesOfThePolicy(t *testing.T) {
	for _, typed := range []string{"2027-01-31 11:00", "2027-01-31 12:00+01:00", "2027-01-31T11:00:00Z"} {
		if got, err := pointInTime(typed, time.Time{}); err != nil || got != "2027-01-31T11:00:00Z" {
			t.Errorf("%s: got %s, %v", typed, got, err)
		}
	}
}

func TestAuditAndReportCountUnreadableSeals(t *testing.T) {
	export, out := emptyExport(t), t.TempDir()
	readable := "writ-seal v1 3f9c2ab41d6e4a70 0 " + strings.Repeat("0", 64) + "\n"
	seals := writtest.File(t, "mbox", readable+"writ-seal v1 3f9c2ab41d6e4a70 92 f7989bb4…\n")
	const want = "Not compared: 1 seal that can't be read"

	_, said := writtest.Run(t, Commands, "audit", "verify", "--export", export, "--seals", seals)
	if !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
		t.Errorf("verify lacks %q:\n%s", want, said)
	}
	_, said = writtest.Run(t, Commands, "audit", "report", "--export", export, "--seals", seals, "--out", out)
	page, _ := os.ReadFile(filepath.Join(out, "report.html"))
	if !strings.Contains(html.UnescapeString(string(page)), want) {
		t.Errorf("the page lacks %q:\n%s", want, said)
	}
}

func TestAuditWarnsOfKnownFindingThatIsGone(t *testing.T) {
	const id = "finding-0123456789abcdef0123456789ab"
	empty := writtest.File(t, "empty", "")
	fromNotepad := writtest.File(t, "reviewed", "\ufeff"+id+" INC-7\r\n")

	for _, command := range [][]string{{"verify"}, {"report", "--out", t.TempDir()}} {
		args := slices.Concat([]string{"audit"}, command, []string{"--export", emptyExport(t)})
		code, said := writtest.Run(t, Commands, append(args, "--known-findings", fromNotepad, "--known-findings", empty)...)
		if code != 0 || !strings.Contains(said, "Warning") || !strings.Contains(said, id) {
			t.Errorf("%s: got exit code %d, want 0 and a warning:\n%s", command[0], code, said)
		}
	}
}
