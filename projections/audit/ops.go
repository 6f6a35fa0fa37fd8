package audit

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// An opsAuditor checks the ops, and the streams that only depend on them.
type opsAuditor struct {
	*auditor
	*tally

	ops          map[string]*opState    // in flight, or failed with effect none while the fence stands
	retryable    map[uint64]retryableOp // failed with effect none
	otherStreams map[string]*chain
	declinedLate map[op.Nonce]bool
}

// An opState is an op whose stream continues.
type opState struct {
	op      op.Op
	writ    *signedop.Unverified // of the newest attempt; nil if there is none or it can't be parsed
	allowed *gate.Authenticated  // the newest claim, if the gate allowed it again
	volumes *op.VolumesSeen      // of the newest attempt, until its announcement; nil if not on record
	judged  uint64               // revision of the newest event that people must have seen to settle the op
	late    bool                 // the newest attempt was announced by a superseded instance
	held    bool                 // the newest attempt was announced although a wait held its guest
	first   eventstore.Position
	last    eventstore.Position

	followsNo bool // the newest attempt was claimed after a late no
}

// A retryableOp failed with effect none. It is what another attempt needs.
type retryableOp struct {
	tail    op.Tail
	payload op.Digest
	attempt int
	since   time.Time
	first   eventstore.Position
}

// opEvent checks an event of an op's stream.
func (w *opsAuditor) opEvent(e *eventstore.Recorded) {
	stream := string(e.Stream)
	key := w.seen.key(stream)
	if w.seen.damaged.has(key) {
		w.counts.Unchecked++
		return
	}

	s := w.state(e, stream, key)
	if s == nil {
		return
	}
	if err := s.op.ApplyDecoded(w.prepared.record); err != nil {
		d := diagnoseOp(&s.op, recordOf(e), err)
		w.damage(stream, key, e, s.op.OpID, d)
		return
	}

	s.last = e.Position
	w.happened(e, s)
	w.observed.Op, w.observed.Writ = &s.op, s.writ

	switch {
	case s.op.State.Final():
		w.counts.ended(s.op.State)
		delete(w.ops, stream)
		w.seen.ended.add(key)
	case s.op.State == op.StateFailedClean && !s.op.FenceStands():
		delete(w.ops, stream)
		w.retryable[key] = retryableOp{tail: s.op.Tail, payload: s.op.Payload, attempt: s.op.Attempt, since: s.op.Since, first: s.first}
	default:
		w.ops[stream] = s
	}
}

// state returns the op of an event; nil if the stream can't continue.
func (w *opsAuditor) state(ev *eventstore.Recorded, stream string, key uint64) *opState {
	if s := w.ops[stream]; s != nil {
		return s
	}

	n, ok := op.NonceOfStream(stream)
	if !ok {
		w.damage(stream, key, ev, "", diagnosis{BadStream, "op- and a nonce of 32 to 128 lower-case hex digits", stream})
		return nil
	}
	if w.seen.ended.has(key) {
		w.damageEnded(stream, key, ev)
		return nil
	}

	s := &opState{op: op.New(w.ledger, n), first: ev.Position}
	if r, ok := w.retryable[key]; ok {
		delete(w.retryable, key)
		s.op.State = op.StateFailedClean
		s.op.Tail = r.tail
		s.op.Payload = r.payload
		s.op.Pinned = true
		s.op.Attempt = r.attempt
		s.op.Since = r.since
		s.first = r.first
	}
	return s
}

// damage reports an event after which the op's stream can't be followed. Later events count as unchecked.
func (w *opsAuditor) damage(stream string, key uint64, e *eventstore.Recorded, opID string, d diagnosis) {
	w.find(d.kind, e, opID, d.expected, d.found)
	w.counts.Ops.Damaged++
	w.counts.Unchecked++
	delete(w.ops, stream)
	delete(w.retryable, key)
	w.seen.damaged.add(key)
}

// damageEnded reports an event after an op's end. The op still counts as ended.
func (w *opsAuditor) damageEnded(stream string, key uint64, e *eventstore.Recorded) {
	found := fmt.Sprintf("%s at revision %d", e.Type, e.Revision)
	w.damage(stream, key, e, "", diagnosis{EventAfterEnd, "no event after the op's end", found})
	w.counts.Ops.Damaged--
}

// happened checks the content of an event that fits its stream.
func (w *opsAuditor) happened(ev *eventstore.Recorded, s *opState) {
	var h op.Header
	switch ev.Type {
	case op.TypeStarted:
		h = s.op.Started.Header
		w.counts.Attempts++
		w.checkClaim(ev, s)
		s.followsNo = w.declinedLate[s.op.Nonce]
	case op.TypeLaunching:
		h = s.op.Launching.Header
		w.counts.Launches++
		if h.Class == op.HostCall {
			w.notes[notedCall]++
		}
		w.checkLaunch(ev, s)
		w.checkNotDeclined(ev, s)
	case op.TypeTaskRunning:
		h = s.op.Running.Header
		w.checkTask(ev, s)
	case op.TypeSucceeded:
		h = s.op.Succeeded.Header
		w.checkResolution(ev, s, s.op.Succeeded.Resolution, op.EffectDone)
		w.checkPrompt(ev, s)
	case op.TypeFailed:
		h = s.op.Failed.Header
		w.checkFailure(ev, s)
	case op.TypeVoided:
		h = s.op.Voided.Header
	case op.TypeFenced:
		h = s.op.Fenced.Header
	case op.TypeFenceReleased:
		h = s.op.Released.Header
	}

	// Settling an op can add a fence, and a task without a UPID.
	r := s.op.Running
	placeholderTask := ev.Type == op.TypeTaskRunning && r.Adopted && r.UPID == ""
	if ev.Type != op.TypeFenced && !placeholderTask {
		s.judged = uint64(ev.Revision)
	}

	w.checkEpoch(ev, s, h)
	w.opOfRequest(ev, s)
	w.opUnderStanding(ev, s)
	w.opInOrder(ev, s)
	w.opInBin(ev, s)
	w.opOnGuest(ev, s)
	if ev.Type == op.TypeSucceeded {
		w.noteSuccess(&s.op)
	}
}

// checkTask checks that the announced request started the task, and that no other op has it.
func (w *opsAuditor) checkTask(ev *eventstore.Recorded, s *opState) {
	// The claim isn't needed any more, and takes memory.
	started := *s.op.Started
	started.Envelope = nil
	s.op.Started = &started
	s.writ = nil
	s.allowed = nil

	upid := s.op.Running.UPID
	if upid == "" {
		return
	}

	// A task of the attempt's own token needs no event in the task's stream.
	if s.op.Running.Adopted {
		w.counts.Adoptions++
	}
	if in := started.Intent; in.Class == op.HostCall {
		if !launch.StartedByCaller(in, s.op.Running) {
			w.find(TaskDiffers, ev, s.op.OpID, "a task of "+in.Params.Caller+", who sent the call", upid)
		}
	} else if l := s.op.Launching; !launch.StartedBy(l, s.op.Running) {
		typ, id := launch.TaskOf(l)
		w.find(TaskDiffers, ev, s.op.OpID, fmt.Sprintf("task %s of %s on node %s, sent as %s", typ, id, l.Node, l.Credential), upid)
	}

	if !w.seen.tasks.add(w.seen.key(upid)) {
		w.find(TaskOfTwoOps, ev, s.op.OpID, "a task that no other event names", "it is on record already: "+upid)
	}
	if ad := w.adopted[upid]; ad != nil && ad.opID == s.op.OpID && ad.event.Position < ev.Position {
		ad.confirmed = true
	}
}

// checkPrompt reports a success by a task that began so late that it may have acted on another target.
func (w *opsAuditor) checkPrompt(ev *eventstore.Recorded, s *opState) {
	if late := launch.LateBy(&s.op); late > launch.PromptTask && s.op.Succeeded.Resolution == nil {
		w.find(TaskDiffers, ev, s.op.OpID,
			fmt.Sprintf("a task that began within %s of the last look at the target, or a signed resolution", launch.PromptTask),
			fmt.Sprintf("it began %s after: the call was held up, and may have found another target", late))
	}
}

// follow reports an event that can't come next in a stream that is not an op's.
func (w *opsAuditor) follow(e *eventstore.Recorded) bool {
	c := w.otherStreams[string(e.Stream)]
	if c == nil {
		c = &chain{}
		w.otherStreams[string(e.Stream)] = c
	}
	return c.check(w.tally, e)
}
