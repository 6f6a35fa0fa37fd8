//go:build slow || long

package ops

import (
	"bytes"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections/audit"
)

func TestReportShowsProgressWhileItChecks(t *testing.T) {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	for i := range 2 * audit.ProgressEvery {
		e := eventstore.Proposed{Type: "Noted", Data: []byte("{}")}
		copy(e.ID[:], fmt.Sprint(i))
		if _, err := store.Append(t.Context(), eventstore.StreamID(fmt.Sprint("other-", i)), eventstore.NoStream(), e); err != nil {
			t.Fatal(err)
		}
	}
	var export bytes.Buffer
	if _, err := audit.NewExporter(&export, store.LedgerID(), eventstore.Cursor{}).Export(t.Context(), store, nil); err != nil {
		t.Fatal(err)
	}
	var shown strings.Builder
	now := time.Date(2027, 1, 4, 8, 0, 0, 0, time.UTC)
	cmd := newAuditReportCmd(&app{&console.Console{Out: io.Discard, Err: &shown, Now: func() time.Time {
		now = now.Add(time.Minute)
		return now
	}}})
	cmd.SetArgs([]string{"--export", writtest.File(t, "record.jsonl", export.String()), "--out", filepath.Join(t.TempDir(), "q4")})
	if err := cmd.ExecuteContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	halfWay := regexp.MustCompile(fmt.Sprintf(`(?m)^\d\d %%, %d events checked, .* left$`, audit.ProgressEvery))
	if !halfWay.MatchString(shown.String()) {
		t.Errorf("got %q, want a line that matches %s", shown.String(), halfWay)
	}
}

func TestReportRepeatsItsCommandAsTyped(t *testing.T) {
	cmd := newAuditReportCmd(&app{&console.Console{}})
	if err := cmd.ParseFlags([]string{"--url", "https://writ.example.org", "--from", "2026-10-01 12:00"}); err != nil {
		t.Fatal(err)
	}
	const want = "report --from '2026-10-01 12:00' --url 'https://writ.example.org' --out q4"
	if got := commandLine(cmd, &auditReportFlags{out: "q4"}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
