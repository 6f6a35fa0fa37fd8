package retention_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

func TestActiveJobsWarnOfPruning(t *testing.T) {
	backup := op.PlanItem{Kind: op.PlanBackup, Name: "nas:backup/vzdump-qemu-100-2026_01_01-02_00_00.vma.zst"}
	const none, silent = "no job", ""
	for name, c := range map[string]struct {
		job  retention.Settings
		want string
	}{
		"the job's rule": {
			retention.Settings{"all": "1", "storage": "nas", "prune-backups": "keep-daily=7"}, "on storage nas (keep-daily=7)",
		},
		"the node's default": {retention.Settings{"all": "1"}, "on storage nas (keep-last=2)"},
		"a pool":             {retention.Settings{"pool": "shop"}, "To stop that, protect the backups"},
		"keeps all":          {retention.Settings{"all": "1", "prune-backups": "keep-all=1"}, silent},
		"removes nothing":    {retention.Settings{"all": "1", "remove": "0"}, silent},
		"no backup there":    {retention.Settings{"all": "1", "storage": "spare"}, silent},
		"another pool":       {retention.Settings{"pool": "test"}, none},
		"another node":       {retention.Settings{"all": "1", "node": "pve2"}, none},
		"excluded":           {retention.Settings{"all": "1", "exclude": "100"}, none},
		"disabled":           {retention.Settings{"all": "1", "enabled": "0"}, none},
	} {
		cluster := retention.Cluster{
			Jobs:     map[string]retention.Settings{"nightly": c.job},
			Storages: map[string]retention.Settings{"nas": {"content": "backup"}, "spare": {"content": "backup"}},
			Nodes:    map[string]retention.Settings{"pve1": {"storage": "nas", "prune-backups": "keep-last=2"}},
			Guests:   map[int]retention.Guest{100: {Node: "pve1", Pool: "shop"}},
		}
		plan := op.Plan{Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 100}}, Remains: []op.PlanItem{backup}}
		got := none
		if jobs := cluster.ActiveJobs(plan, false); len(jobs) > 0 {
			got = jobs[0].Note
		}
		if !strings.Contains(got, c.want) || (c.want == silent && got != silent) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
