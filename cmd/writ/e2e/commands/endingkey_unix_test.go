//go:build unix && (slow || long)

package commands

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestApproverIsWarnedOfKeyThatEnds(t *testing.T) {
	for days, endsBeforeDestroy := range map[int]bool{10: true, 20: false} {
		bubbletest.Run(t, func(t *testing.T) {
			m := newTeam(t)
			end := time.Now().AddDate(0, 0, days).UTC().Format(time.RFC3339)
			writeIn(m, "policy.yaml", strings.Replace(read(t, m.Conf.Policy.Path), "format: ssh", "format: ssh\n        not_after: "+end, 1))
			_, err := m.Service.ReloadPolicy(t.Context())
			must(t, err)
			wantRun(m, "status", 1, "The key of alice expires on")

			_, err = m.Sim.AddGuest(pvesim.Guest{VMID: 150, Name: "old", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
			must(t, err)
			wantRun(m, "request 150 --reason retired", 0)
			said, code := runs(t, "approve", "150", "--yes", "--key", m.Path("key"))
			if code != 0 || strings.Contains(said, "Warning: your key ends on") != endsBeforeDestroy {
				t.Errorf("a key that ends in %d days: exit code %d, want a warning: %t\n%s", days, code, endsBeforeDestroy, said)
			}
		})
	}
}
