package job

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// If an op fails without an effect behind a fence, its guest stays protected. The steps below lift that
// protection, as a part of recovery, which decides when (domain/engine/recovery_release.go).

// releaseBegin returns the first command for an op whose fence stands.
func (j *Job) releaseBegin() Command {
	// A fence of another op on this guest may rely on the protection. It holds the target's lock until that
	// is on record.
	return j.to(phaseLock, LockTarget{Key: j.sub.Intent.Target.Key(), Recovering: true})
}

// onReadBeforeLift checks that the fence still stands, now that its target is locked.
func (j *Job) onReadBeforeLift(in OpRead) Command {
	if in.Err != nil || in.Op.OpID != j.op.OpID || !in.Op.FenceStands() {
		return j.onOvertaken(in)
	}
	j.op = in.Op
	return j.to(phaseLift, LiftFence{Announced: j.op.Launching, Fenced: j.op.Fenced, Epoch: j.who.Epoch})
}

// onFenceLifted records the end of the protection. If the process dies before that, the next one finds the
// guest unprotected, and records it.
func (j *Job) onFenceLifted(now time.Time, in FenceLifted) Command {
	if in.Err != nil || in.Lifting.State != host.Lifted && in.Lifting.State != host.LeftToPeople {
		return j.finish(AnswerFor(&j.op)) // later, by another job
	}
	return j.put(phaseReleased, &op.FenceReleased{Header: j.header(now), Lifted: in.Lifting.State == host.Lifted, Reason: journal.FitText(in.Lifting.Reason)})
}

// FenceNews returns what is still to be recorded of a fence; nil if nothing is.
func FenceNews(h op.Header, o *op.Op, in Fenced) *op.Fenced {
	was := op.Fenced{}
	if o.Fenced != nil {
		was = *o.Fenced
	}
	news := was
	if _, planned := was.Protection.Planned(); planned && in.Fence.Protection == nil && in.Fence.Digest != "" {
		news.Protection = nil // the guest is protected, but not by that write
	}
	if news.VoidAt.IsZero() {
		news.VoidAt = in.Fence.VoidAt // a void token stays void
	}
	switch {
	case in.Fence.Protection != nil:
		news.Protection, news.RestsOn = in.Fence.Protection, ""
	case news.Protection == nil:
		news.RestsOn = in.RestsOn
	}
	if news == was {
		return nil
	}
	news.Header = h
	return &news
}

// FencedUntil tells people how long an op has to wait for a fence.
func FencedUntil(opID string, due time.Time) string {
	return fmt.Sprintf("the guest is protected against a late request of op %s, until %s or a little later (writ recovery ls tells more)", opID, due.UTC().Format(time.RFC3339))
}
