package request_test

import (
	"errors"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

// Without its protection, the guest would count as kept by people.
func TestGuestIsProtectedAfterFailedDestroyOnceTheHostAllows(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.destroyFails(op.EffectPartial, false)
		w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errors.New("can't lock file") })
		clocktest.Pass(time.Until(r.NotBefore) + time.Minute)
		w.passHours(3)
		w.wantState(bin.StateDestroying, "it can't be protected again yet")
		w.host.HealMarks()
		w.passHours(6)
		w.wantState(bin.StateStranded, "its operation has failed")
		if !w.host.See(105).Protection {
			t.Error("the guest is not protected")
		}
	})
}
