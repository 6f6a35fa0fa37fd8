package audit

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// leadDelay is how long an instance may claim ops before it notices that another one has taken over.
const leadDelay = time.Minute

// Notes aren't findings. Programs read these texts: they are members of the report.
const (
	notedLateWriter = "events by an instance that had been superseded, about its own attempts"
	notedVoid       = "writs taken back at an instance that did not lead"
	notedMissing    = "volumes that were missing before their op began, which no signed plan shows"
	notedClosed     = "the ledger has moved to another store, which has what came after"
	notedHeld       = "ops that took data from a waiting guest by a standing order or an earlier order, " +
		"as versions up to commit 338f3d93 allowed"
	notedCall = "announced host-calls: writ does not verify their effect"
)

// checkEpoch checks that the writer of an event was the leader, if the ledger has take-overs.
//
// A superseded instance may not know it for a moment, and the attempts that it launched continue. It may record what
// becomes of them, because each append must still match the stream. But it must not continue to claim and launch: after
// an announcement, an instance checks again that it leads, and only then sends the request.
func (w *opsAuditor) checkEpoch(ev *eventstore.Recorded, s *opState, h op.Header) {
	newest, found, next := w.takeOvers.find(h.Agent, h.Epoch)
	typ := ev.Type
	// An event has no epoch if its op was claimed without one, by the same agent, or if a standby withdrew a writ.
	epochless := false
	if h.Epoch == 0 {
		epochless = typ == op.TypeVoided || claimedWithoutEpoch(s.op.Started, h.Agent)
	}

	beforeTakeOvers := epochless && len(w.takeOvers) == 0
	newestEpoch := newest != nil && found == newest
	current := beforeTakeOvers || newestEpoch
	hasLed := found != nil || epochless
	late := !current && hasLed && next != nil

	switch {
	case current && (found == nil || found.instance == h.Instance):
	case typ == op.TypeVoided && h.Epoch == 0:
		w.notes[notedVoid]++ // any instance may withdraw a writ
	case found != nil && found.instance != h.Instance:
		w.find(WrongEpoch, ev, h.OpID, fmt.Sprintf("epoch %d of instance %s", found.epoch, found.instance),
			fmt.Sprintf("epoch %d of instance %s", h.Epoch, h.Instance))
	case !late:
		w.find(WrongEpoch, ev, h.OpID, "an epoch of agent "+h.Agent+" that is on record before",
			fmt.Sprintf("epoch %d of instance %s", h.Epoch, h.Instance))
	case claims(typ) && h.At.After(next.at.Add(leadDelay)), typ == op.TypeTaskRunning && s.late && !s.op.Running.Adopted:
		w.find(WrongEpoch, ev, h.OpID,
			fmt.Sprintf("nothing claimed or launched by epoch %d, superseded by instance %s at %s", h.Epoch, next.instance, stamp(next.at)),
			fmt.Sprintf("%s by instance %s at %s", typ, h.Instance, stamp(h.At)))
	default:
		w.notes[notedLateWriter]++
	}

	switch typ {
	case op.TypeStarted:
		s.late = false
	case op.TypeLaunching:
		s.late = late
	}
}

func claimedWithoutEpoch(e *op.Started, agent string) bool { return e.Epoch == 0 && e.Agent == agent }

func claims(typ string) bool { return typ == op.TypeStarted || typ == op.TypeLaunching }

// aliveEvent checks a heartbeat.
func (w *opsAuditor) aliveEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	a, ok := decode[op.Alive](w.tally, e, op.TypeAlive)
	switch {
	case !ok:
	case op.AliveStream(a.Agent) != string(e.Stream):
		w.find(Contradiction, e, "", "a heartbeat of the agent whose stream it is", "one of "+a.Agent)
	case w.checkLed(e, a.Agent, a.Instance, a.Epoch):
		w.counts.Alive++
	}
}
