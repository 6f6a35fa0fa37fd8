package op_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestStoredPlanShowsWhetherBackupsNeedPins(t *testing.T) {
	// Ledgers have this phrase, so the test doesn't take it from the constant.
	const unreadJobs = "whether a backup job prunes its backups while it waits"
	job := func(note string) []op.PlanItem {
		return []op.PlanItem{{Kind: op.PlanActiveJob, Name: "nightly", Note: note}}
	}

	for name, c := range map[string]struct {
		plan op.Plan
		want bool
	}{
		"no job":                 {},
		"a job that keeps all":   {plan: op.Plan{Remains: job("")}},
		"a job that prunes":      {plan: op.Plan{Remains: job("it prunes")}, want: true},
		"the jobs can't be read": {plan: op.Plan{Unknown: []op.PlanGap{{What: unreadJobs, Why: "timeout"}}}, want: true},
		"another gap":            {plan: op.Plan{Unknown: []op.PlanGap{{What: "its snapshots", Why: "timeout"}}}},
	} {
		if got := c.plan.MayLoseBackups(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
