package op_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestWipeOfDirectoryWarnsUnlessItWipesDisks(t *testing.T) {
	for lost, want := range map[op.PlanKind]int{op.PlanPool: 1, op.PlanDevice: 0} {
		p := op.Plan{Class: op.StorageWipe, Target: op.Target{Pool: &op.Pool{Kind: op.Directory}}, TakesAway: []op.PlanItem{{Kind: lost}}}
		if got := p.Warnings(); len(got) != want {
			t.Errorf("with a lost %s: got %v, want %d warnings", lost, got, want)
		}
	}
}
