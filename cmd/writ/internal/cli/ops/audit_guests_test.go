//go:build slow || long

package ops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestAuditWhyTakesAGuest(t *testing.T) {
	w := servicetest.NewRecyclingWorld(t)
	nonces := w.FillLedger()
	w.Sim.PowerGuest(204, false)
	w.Remove(204) // its stop was declined before
	export := filepath.Join(t.TempDir(), "export")
	writtest.Run(t, Commands, "audit", "export", "--url", w.Service.URL, "--out", export)
	for guest, want := range map[string]struct {
		code int
		text string
	}{
		"APP-202": {0, "app-202: guest-stop"},
		"206":     {0, "app-206 is waiting for its day"},
		"app-207": {0, "app-207 was kept"}, // the recycle bin's own ops are no candidates
		"app-204": {0, nonces[3][:8] + "  bob declined “Stop”"},
		"app-20":  {1, "nothing on record"},
	} {
		for _, source := range []string{"--export=" + export, "--url=" + w.Service.URL} {
			code, said := writtest.Run(t, Commands, "audit", "why", guest, source)
			if code != want.code || !strings.Contains(said, want.text) || strings.Contains(said, "--verify") != strings.HasPrefix(source, "--url") {
				t.Errorf("%s %s: got %d and\n%s\nwant %+v", guest, source, code, said, want)
			}
		}
	}
	code, said := writtest.Run(t, Commands, "--json", "audit", "why", "204", "--export", export)
	if code != 2 || strings.Count(said, "nonce_short") != 2 || strings.Contains(said, nonces[3]) {
		t.Errorf("got %s, want two candidates without their whole nonces", said)
	}
}

func TestReportCountsWaitingGuestsAndNamesMissingChanges(t *testing.T) {
	w := servicetest.NewRecyclingWorld(t)
	w.FillLedger()
	w.Remove(911)
	export := filepath.Join(t.TempDir(), "export")
	writtest.Run(t, Commands, "audit", "export", "--url", w.Service.URL, "--out", export)
	if err := os.Remove(export + changesSuffix); err != nil {
		t.Fatal(err)
	}
	_, said := writtest.Run(t, Commands, "audit", "report", "--export", export, "--out", t.TempDir())
	if !strings.Contains(said, "3 guests still waiting") || !strings.Contains(said, "add them with --changes") {
		t.Error(said)
	}
}

func TestAuditWhyRejectsOverlongNameWithoutReadingTheLedger(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "export")
	code, said := writtest.Run(t, Commands, "audit", "why", strings.Repeat("x", 100_000), "--export", missing)
	if code != 1 || strings.Contains(said, missing) || len(said) > 400 {
		t.Errorf("got %d and %.500s", code, said)
	}
}

func TestMessagesDoNotRepeatLongInput(t *testing.T) {
	for input, most := range map[string]int{strings.Repeat("x", 120_000): 400, strings.Repeat("x ", 60_000): 2200} {
		for _, command := range []string{"changes --from", "--json audit report --from", "audit verify --export"} {
			args := strings.Fields(command)
			code, said := writtest.Run(t, Commands, append(args, input)...)
			if code == 0 || len(said) > most || !strings.Contains(said, args[len(args)-1]) {
				t.Errorf("%s: got exit code %d and %d bytes: %.300s", command, code, len(said), said)
			}
		}
	}
}
