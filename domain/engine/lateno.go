package engine

import (
	"context"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// No attempt that is claimed after a no is ever announced. Two steps ensure that:
//
//   - Void records an op.LateNo, and then reads the op.
//   - Every later attempt records its claim, and then reads the late noes (job/run_lateno.go).
//
// Each side writes before it reads, so at least one of them sees the other.

// IsCallersNo reports whether a no is the decision of the caller that it names.
func IsCallersNo(no op.No) bool { return bin.IsCaller(no.By) && !no.Own }

// needsLateNo reports whether a caller's no counts, but can't be recorded in the op's own stream.
func needsLateNo(o *op.Op, by string) bool {
	isVoidedByOther := o.State == op.StateVoided && o.Voided.VoidedBy != journal.FitName(by)
	return !o.Keyless() && (o.State.IsAnnounced() || o.State == op.StateFailed || isVoidedByOther)
}

// applyLateNo voids an op that has failed without effect, if a caller has said no to it. It waits for a fence to be released, because
// nothing would lift the protection after the void.
//
// Safety doesn't depend on it. After an error or a crash, the recovery queue still lists the op, and the next scan tries again.
func (e *Engine) applyLateNo(ctx context.Context, o op.Op) {
	if o.State != op.StateFailedClean || o.FenceStands() || !o.MayHaveLateNo() {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, e.cfg.AppendTimeout)
	defer cancel()

	if err := e.voidForLateNo(ctx, o); err != nil {
		e.cfg.Log.Warn("can't check for a late no, or carry it out", "nonce", o.Nonce.Short(), "err", journal.Redact(o.Nonce, err))
	}
}

func (e *Engine) voidForLateNo(ctx context.Context, o op.Op) error {
	noes, err := journal.LoadLateNoes(ctx, e.cfg.Store, o.Nonce)
	if err != nil || len(noes) == 0 {
		return err
	}

	first := noes[0]
	rec, _, err := o.Propose(&op.Voided{Header: e.voidHeader(o), Reason: first.Reason, VoidedBy: first.By})
	if err != nil {
		return err
	}

	done := journal.AppendRecord(ctx, e.cfg.Store, o.Nonce.Stream(), rec)
	switch done.Outcome {
	case journal.AppendOK:
		e.cfg.Log.Info("writ voided", "nonce", o.Nonce.Short(), "by", first.By)
	case journal.AppendLost: // to another void, or to a claim whose job will find the no
	case journal.AppendRefused, journal.AppendUnknown:
		return done.Err
	}
	return nil
}
