//go:build slow || long

package advice

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/projections/audit"
)

func TestReviewedLateCallSpoilsNoLaterAudit(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		s := newSite(t, disk, false)
		destroyLate(s)
		s.pass(time.Minute)

		var report audit.Report
		before := s.writ("--json audit verify")
		s.must(json.Unmarshal(before.out, &report))
		if before.code != console.ExitUnsound || len(report.Findings) != 1 {
			t.Fatalf("got exit code %d, want one finding: %s", before.code, before.text)
		}
		if said := s.mustRun("audit why --verify gone"); strings.Contains(said, "may be wrong") {
			t.Errorf("another guest's story is in doubt: %s", said)
		}

		id := report.Findings[0].ID
		s.write("reviewed", id+" INC-7\n")
		if said := s.mustRun("audit verify --known-findings reviewed"); !strings.Contains(said, "SOUND, except for 1 known finding") {
			t.Errorf("verify says: %s", said)
		}

		said := s.mustRun("--json audit report --known-findings reviewed --out q4")
		if page := s.read("q4/report.html"); !strings.Contains(said, id) || !strings.Contains(page, id) || !strings.Contains(page, "INC-7") {
			t.Errorf("the report or its page lacks the known finding: %s", said)
		}
	})
}
