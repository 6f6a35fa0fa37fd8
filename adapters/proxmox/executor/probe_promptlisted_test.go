package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// With a shared token, any listed failure may be the attempt's. So each of their errors must show that nothing was rolled back.
func TestEveryListedFailureMustAllowAPromptLook(t *testing.T) {
	for text, want := range map[string]op.Effect{lockFileTimeout: op.EffectNone, "an unknown error": op.EffectUnknown} {
		t.Run(text, func(t *testing.T) {
			r := newStillRig(t, false)
			in := r.Fit(op.SnapshotRollback, pvesim.QEMU)
			r.Sim.PowerGuest(107, false)
			first, ending := failUntouched(r, in, lockFileTimeout)

			r.Asked = len(r.Sim.Requests())
			failUntouched(r, in, text)

			first.Conclude(&ending)
			if got := ending.Finding; got.Evidence.Effect != want || got.MayBeRepaired != (want == op.EffectUnknown) {
				t.Errorf("got %+v, want the effect %s", got, want)
			}
		})
	}
}
