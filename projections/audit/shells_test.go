package audit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/projections/audit/period"
)

// shellChange returns the members of a recorded call on a day of November.
func shellChange(id, day, user, call string) string {
	return fmt.Sprintf(`"kind":"call","at":"2026-11-%sT09:01:00Z","id":%q,"user":%q,"address":"192.0.2.7","method":"POST","path":"/nodes/pve1/%s"`,
		day, id, user, call)
}

func TestReportListsShellsOfItsPeriod(t *testing.T) {
	h := handInWithChanges(t, eventful(t).memory, []string{
		shellChange("a", "01", "early@pve", "termproxy"),
		shellChange("b", "23", "alice@pve", "vncshell"),
		shellChange("c", "23", "guest@pve", "qemu/100/termproxy"),
		shellChange("d", "23", "refused@pve", "spiceshell"),
		`"kind":"result","at":"2026-11-23T09:02:01Z","id":"d","status":403`,
	}, period.Scope{From: time.Date(2026, 11, 20, 0, 0, 0, 0, time.UTC)})
	if !strings.Contains(h.text, "alice@pve opened a shell on node pve1") || strings.Count(h.text, "opened a shell") != 1 {
		t.Errorf("got %+v, want only the shell of alice", h.Exceptions)
	}
	if rows := h.Audit.ChangeRows(); len(h.Audit.Changes.Shells) != 2 || len(rows) != 4 {
		t.Errorf("got %+v and the rows %v, want two shells", h.Audit.Changes.Shells, rows)
	}
}
