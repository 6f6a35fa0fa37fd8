package request_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestApproveChecksSignaturesOfKeysThatHaveSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, other := w.request(), w.request()
		good := sign(t, r, signer("bob"))
		if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, good); err != nil {
			t.Fatal(err)
		}
		var no *request.RefusedError
		if got, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, other, signer("bob"))); !errors.As(err, &no) ||
			no.Reason != string(gate.BadSignature) {
			t.Errorf("one of another request: got %+v, %v", got, err)
		}
		if got, err := w.desk.Approve(t.Context(), desk, r.Nonce,
			request.Signature{Key: good.Key, Signature: []byte("x")}); !errors.As(err, &no) {
			t.Errorf("one of no form: got %+v, %v", got, err)
		}
	})
}

// People can't approve their own requests: not those of their scripts, not by other capitals in their name, and not
// by submitting the writ themselves.
func TestApproveRejectsRequester(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, by := range []request.Caller{{Name: "x", Owner: "alice"}, {Name: "x", Owner: "ALICE"}, {Name: "Alice"}} {
			r, err := w.desk.Make(t.Context(), by, destroy(105))
			if err != nil {
				t.Fatal(err)
			}
			hers, his := sign(t, r, signer("alice's laptop")), sign(t, r, signer("bob"))
			var no *request.RefusedError
			if got, err := w.desk.Approve(t.Context(), desk, r.Nonce, hers); !errors.As(err, &no) ||
				no.Reason != string(gate.SelfApproval) {
				t.Errorf("%+v: got %+v, %v", by, got, err)
			}
			raw, err := signedop.Assemble(r.Document, signedop.GivenSignature{KeyID: hers.Key, Signature: hers.Signature},
				signedop.GivenSignature{KeyID: his.Key, Signature: his.Signature})
			if err != nil {
				t.Fatal(err)
			}
			a := w.engine.RunSignedJob(t.Context(),
				job.Submission{Intent: w.history(r.Nonce).Order.Intent(), Envelope: raw, SubmittedBy: "desk"})
			if a.Outcome != job.RefusedByGate || a.Reason != gate.QuorumNotMet {
				t.Errorf("%+v, past the desk: got %+v", by, a)
			}
		}
	})
}

func TestOpFailsIfMoreWouldBeLostThanSigned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.host.Lock()
		w.host.Losses.TakesAway = append(w.host.Losses.TakesAway, op.PlanItem{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-1"})
		w.host.Unlock()
		for _, who := range []string{"alice", "bob"} {
			if _, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer(who))); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		if o := w.op(r.Nonce); o.State != op.StateFailedClean || o.Failed.Kind != op.KindPrecondition || w.host.Launched(r.Nonce) > 0 {
			t.Errorf("the op is %s (%+v), and the guest died %d times", o.State, o.Failed, w.host.Launched(r.Nonce))
		}
	})
}
