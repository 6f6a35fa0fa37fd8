package engine_test

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// hiddenOp is a ledger whose reads lack one op for a while. Its appends are current.
type hiddenOp struct {
	eventstore.Store

	t     *testing.T
	nonce op.Nonce
	until time.Time
	reads int
}

func (s *hiddenOp) ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	if string(stream) != s.nonce.Stream() || !time.Now().Before(s.until) {
		return s.Store.ReadStream(ctx, stream, from)
	}

	if s.reads++; s.reads > 30 {
		s.t.Error("the engine repeats its lost append without a pause")
		s.until = time.Time{}
	}
	return storetest.Deposed{Store: s.Store}.ReadStream(ctx, stream, from)
}

func TestEnginePausesWhileReadsLackAnOp(t *testing.T) {
	calls := map[string]func(*world, signedop.Document) job.Answer{
		"submit": func(w *world, d signedop.Document) job.Answer { return w.runToEnd(signed(w.t, d)) },
		"void": func(w *world, d signedop.Document) job.Answer {
			return w.engine.Void(w.t.Context(), d.Nonce, op.No{By: "bob"})
		},
	}

	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := order(web3())
				ledger := &hiddenOp{t: t, nonce: d.Nonce}
				w := newWorld(t, func(c *setup) { ledger.Store, c.Store = c.Store, ledger })
				w.wantOutcome(w.engine.Void(t.Context(), d.Nonce, op.No{By: "alice"}), job.Voided)

				ledger.until = time.Now().Add(4 * time.Second)
				if got := call(w, d); got.State != op.StateVoided || ledger.reads < 2 {
					t.Errorf("got %+v after %d old reads, want the voided op", got, ledger.reads)
				}
			})
		})
	}
}
