package audit

import (
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// lateNoEvent checks the form of a late no, and remembers its op.
func (w *opsAuditor) lateNoEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	no, ok := decode[op.LateNo](w.tally, e, op.TypeLateNo)
	if !ok {
		return
	}

	if op.LateNoStream(no.Nonce) != string(e.Stream) {
		w.find(Contradiction, e, no.OpID, "the op that the stream is named after", "op "+no.Nonce.Short())
		return
	}
	if w.declinedLate == nil {
		w.declinedLate = make(map[op.Nonce]bool)
	}
	w.declinedLate[no.Nonce] = true
}

// checkNotDeclined reports an announced attempt whose claim follows a late no. An earlier claim may have checked before the no came.
func (w *opsAuditor) checkNotDeclined(ev *eventstore.Recorded, s *opState) {
	if s.followsNo {
		w.find(NoIgnored, ev, s.op.OpID, "no announcement, because a caller had said no before the claim",
			fmt.Sprintf("attempt %d was announced", s.op.Attempt))
	}
}

// lateNoSteps describes the late noes among a story's events. It skips damaged ones, which the story's findings report.
func lateNoSteps(events []eventstore.Recorded) (steps []Step) {
	for i := range events {
		e := &events[i]
		var no op.LateNo
		if e.Type != op.TypeLateNo || op.Unmarshal(e.Data, &no) != nil {
			continue
		}

		what := fmt.Sprintf("%s said no, too late to stop attempt %d", actor(no.By), no.Attempt)
		if hadStopped(events, no.Nonce, e.Position) {
			what = actor(no.By) + " said no after the order had ended"
		}
		steps = append(steps, otherStreamStep(e, no.At, because(what, no.Reason)))
	}
	return steps
}

// hadStopped reports whether an op had failed or was void at a position.
func hadStopped(events []eventstore.Recorded, n op.Nonce, at eventstore.Position) (stopped bool) {
	for i := range events {
		if e := &events[i]; string(e.Stream) == n.Stream() && e.Position < at {
			stopped = e.Type == op.TypeFailed || e.Type == op.TypeFenceReleased || e.Type == op.TypeVoided
		}
	}
	return stopped
}
