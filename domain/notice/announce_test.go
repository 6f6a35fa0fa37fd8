package notice_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

func TestAllGetPolicyChangesAndOnlyWitnessesGetSeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, picky, usual, witness := newWorld(t), &mailbox{}, &mailbox{}, &mailbox{}
		policy := notice.OfPolicy(op.ID{1}, gate.Loaded{}, gate.Loaded{At: time.Now()})
		daily := notice.OfSeal(op.ID{2}, seal.Sealed{Daily: true, At: time.Now()})
		w.now = []notice.Notice{*policy, *daily}
		defer w.run(
			notice.Recipient{Name: "picky", Target: picky, Kinds: []notice.Kind{notice.OpFailed}, People: []string{"carol"}},
			notice.Recipient{Name: "usual", Target: usual},
			notice.Recipient{Name: "witness", Target: witness, Kinds: []notice.Kind{notice.Seal}},
		)()
		clocktest.Pass(time.Minute)
		w.want(picky, policy.ID)
		w.want(usual, policy.ID)
		w.want(witness, policy.ID, daily.ID)
	})
	if n := notice.OfSeal(op.ID{}, seal.Sealed{}); n != nil {
		t.Errorf("people get every seal: %+v", n)
	}
}
