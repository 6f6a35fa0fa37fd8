package op_test

import (
	"reflect"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestPlanShowsWhetherBackupsNeedPins(t *testing.T) {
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
		"the jobs can't be read": {plan: op.Plan{Unknown: []op.PlanGap{{Kind: op.GapPruning}}}, want: true},
		"another gap":            {plan: op.Plan{Unknown: []op.PlanGap{{Kind: op.GapOther}}}},
	} {
		if got := c.plan.MayLoseBackups(); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// These are the texts that releases have recorded.
func TestStoredGapsGetTheirKindAndGuests(t *testing.T) {
	for _, c := range []struct {
		what, why string
		kind      op.GapKind
		unread    *op.UnreadList
	}{
		{"backups of guest 105 on storage attic", "403", op.GapBackups, nil},
		{"backup jobs", "403", op.GapOther, nil},
		{"whether a backup job prunes its backups while it waits", "timeout", op.GapPruning, nil},
		{"other guests that refer to its disks", "timeout", op.GapOther, nil},
		{
			"other guests that refer to its disks",
			"not seen, as their nodes are off: lxc/301, qemu/302 on node b; qemu/401 and 3 more on node c",
			op.GapOffline,
			&op.UnreadList{{Node: "b", Guests: []string{"lxc/301", "qemu/302"}}, {Node: "c", Guests: []string{"qemu/401"}, More: 3}},
		},
		{"whether its disks are used by lxc/501 on node a", "403", op.GapRefused, &op.UnreadList{{Node: "a", Guests: []string{"lxc/501"}}}},
	} {
		want := op.PlanGap{Kind: c.kind, What: c.what, Why: c.why, Unread: c.unread}
		if got := (op.PlanGap{What: c.what, Why: c.why}).Decoded(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s: got %s and %v, want %s and %v", c.what, c.why, got.Kind, got.Unread, c.kind, c.unread)
		}
	}
}

func TestTextsDontChangeGapThatHasKind(t *testing.T) {
	gap := op.PlanGap{Kind: op.GapOther, What: "backups of guest 105", Why: "not seen, as their nodes are off: qemu/302 on node b"}
	if got := gap.Decoded(); got != gap {
		t.Errorf("got %+v", got)
	}
}
