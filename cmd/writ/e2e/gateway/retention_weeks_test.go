//go:build slow || long

package gateway

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestAddedWeekliesNeedApprovalIfTheyPruneYearEnd(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		old := "prune-backups=" + url.QueryEscape("keep-monthly=12,keep-yearly=10")
		weekly := old + url.QueryEscape(",keep-weekly=4")
		w := newCallSite(t)
		for vmid, days := range map[string][]string{"105": {"2025-12-31", "2026-01-02"}, "911": {"2025-12-31", "2026-01-14"}} {
			for _, day := range days {
				at, _ := time.Parse(time.DateTime, day+" 12:00:00")
				err := w.Sim.AddVolume(pvesim.Volume{
					VolID: "local:backup/vzdump-qemu-" + vmid + at.Format("-2006_01_02-15_04_05") + ".vma.zst", Node: "pve1",
					VMID: map[string]int{"105": 105, "911": 911}[vmid], Size: 1000, Content: "backup", Format: "vma.zst", CTime: at.Unix(),
				})
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		w.Behind.Store(0)
		for rule, want := range map[string]int{old: 0, weekly: 1} {
			if got := w.Call(w.Host, "GET", "/nodes/pve1/storage/local/prunebackups?"+rule); strings.Count(string(got.Data), `"remove"`) != want {
				t.Fatalf("with %s, the host would do %s", rule, got.Data)
			}
		}
		addJob(w, "nightly", "vmid=105&"+old)
		addJob(w, "harmless", "vmid=911&"+old)
		w.Call(w.Host, "PUT", "/storage/local", old)
		w.Start()
		alice := pageOf(w, "alice")
		alice.asks("PUT", nightlyJob, weekly)
		alice.asks("PUT", "/storage/local", weekly)
		alice.do("PUT", nightlyJob, old+url.QueryEscape(",keep-daily=7"))
		alice.do("PUT", "/cluster/backup/harmless", weekly)
		alice.asks("PUT", "/cluster/backup/harmless", "vmid=911,105")
	})
}
