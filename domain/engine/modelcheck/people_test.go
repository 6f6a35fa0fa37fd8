package modelcheck_test

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// People can stop an op in three ways: a request makes its guest wait, they keep the guest, or they say no to the op. Each can come
// between any two steps. Each also promises something, which the judge remembers.

// A people is what people have put on record outside the op's stream.
type people struct {
	waits     bool
	waitAfter uint8 // the length of the op's stream when the wait began
	kept      bool
	lateNo    bool

	no     noStage
	noRead uint8 // the length of the op's stream that the no has read
}

// A noStage is the next step of [engine.Engine.Void].
type noStage uint8

const (
	noReads noStage = iota + 1
	noWrites
)

// peopleMay adds what people need not do. A no that never takes its next step stands for one whose instance has died.
func (w *world) peopleMay(s *state, add func(move, *state)) {
	then := func(what string, do func(n *state)) {
		n := s.clone()
		do(n)
		add(move{what: "people: " + what}, n)
	}

	if s.may(wait) {
		then("make the guest wait for another request", func(n *state) {
			n.happens(wait)
			n.people.waits, n.people.waitAfter = true, uint8(len(n.log))
			w.barUnannounced(n)
		})
	}

	if s.may(keep) && w.mayRecordKeep(s) {
		then("keep the guest", func(n *state) {
			n.happens(keep)
			n.people.kept = true
			n.host.spared = w.class.Class != op.StorageWipe // an announced wipe comes before the keep
			w.barUnannounced(n)
		})
	}

	switch {
	case s.may(no):
		then("say no, which reads the op", func(n *state) {
			n.happens(no)
			w.readForNo(n)
		})
	case s.people.no == noReads:
		then("their no reads the op again", w.readForNo)
	case s.people.no == noWrites:
		then("their no appends", w.writeNo)
	}
}

// mayRecordKeep does what [engine.Engine.WhileKeeping] does at the leader. A keep that has to wait is the same as one that comes later.
func (w *world) mayRecordKeep(s *state) bool {
	p := int(s.leads[len(s.leads)-1])
	q := s.instances[p]
	if !s.leading(p) || (!q.ready && w.flaw != keepsBeforeRecovery) {
		return false
	}

	isLocked := slices.ContainsFunc(q.jobs[:], func(j activeJob) bool { return w.jobs[j.job].locked }) && w.flaw != keepIgnoresLock
	if w.class.Class == op.StorageWipe {
		return !isLocked || !w.isUnannounced(s)
	}

	isBlocked := w.inFlight(s) && q.blockedBy == w.lastClaim(s).Attempt && w.flaw != keepIgnoresParkedOp
	return !isLocked && !isBlocked
}

func (w *world) isUnannounced(s *state) bool {
	return len(s.log) > 0 && w.facts[s.log[len(s.log)-1]].Type == op.TypeStarted
}

// barUnannounced promises that nothing is sent unless it is announced already.
func (w *world) barUnannounced(s *state) {
	if attempt := w.lastClaim(s).Attempt; w.isUnannounced(s) {
		s.barFrom(attempt)
	} else {
		s.barFrom(attempt + 1)
	}
}

// barFrom promises that neither this attempt nor a later one is sent.
func (s *state) barFrom(attempt uint8) {
	if s.firstBarred == 0 || attempt < s.firstBarred {
		s.firstBarred = attempt
	}
}

func (s *state) needsLateNo(o *op.Op) bool {
	return !s.people.lateNo && (o.State.IsAnnounced() || o.State == op.StateFailed)
}

// readForNo reads the op. If there is nothing to write, the caller gets the answer.
func (w *world) readForNo(s *state) {
	o := w.fold(s.log)
	if s.needsLateNo(&o) || o.State.CanBeStopped() {
		s.people.no, s.people.noRead = noWrites, uint8(len(s.log))
		return
	}

	s.people.no = 0
	s.barFrom(uint8(o.Attempt) + 1)
}

// writeNo records a late no, or voids the op at the revision that it has read.
func (w *world) writeNo(s *state) {
	read := int(s.people.noRead)
	o := w.fold(s.log[:read])
	s.people.no, s.people.noRead = noReads, 0

	switch {
	case s.needsLateNo(&o):
		s.people.lateNo = true
		s.barFrom(w.lastClaim(s).Attempt + 1)
		if w.flaw == noReadsOnce {
			s.people.no = 0
			s.barFrom(uint8(o.Attempt) + 1)
		}
	case read == len(s.log):
		s.log = append(s.log, w.voidOf(s.log)...)
		s.people.no = 0
		s.host.spared = true
	}
}

// voidOf returns the records that void an op.
func (m *memo) voidOf(stream []uint16) []uint16 {
	key := keyOf(stream)
	if recs, ok := m.voids[key]; ok {
		return recs
	}

	o := m.fold(stream)
	who := identity(0, 1)
	h := op.Header{
		Nonce: o.Nonce, Attempt: o.Attempt, OpID: o.OpID, Agent: who.Site.Agent, Instance: who.Instance, Epoch: who.Epoch,
		At: journal.Later(now, o.Since),
	}
	if o.Started != nil {
		h.Class, h.Target = o.Started.Class, o.Started.Target
	}

	var events []op.Event
	switch {
	case o.State == op.StateStarted:
		events = append(events, &op.Failed{Header: h, Kind: op.KindInterrupted, Effect: op.EffectNone, Message: "it was voided"})
	case o.FenceStands():
		events = append(events, &op.FenceReleased{Header: h, Reason: "it was voided"})
	}
	events = append(events, &op.Voided{Header: h, Reason: "no", VoidedBy: "bob"})

	recs, _, err := journal.ProposeAll(o, events)
	if err != nil {
		panic("modelcheck: the op can't be voided: " + err.Error())
	}
	for _, rec := range recs {
		m.voids[key] = append(m.voids[key], m.record(rec))
	}
	return m.voids[key]
}

// mayChange reports whether people can still change the answer to a read. Otherwise its place in a history doesn't matter.
func (s *state) mayChange(read job.Command) bool {
	if _, ok := read.(job.ReadLateNoes); ok {
		return s.may(no) || s.people.no != 0
	}
	return s.may(keep) || s.may(wait)
}

// readPeople answers a job's read of what people have put on record.
func (w *world) readPeople(s *state, read job.Command) (what string, r job.Result) {
	p := s.people
	switch c := read.(type) {
	case job.ReadGuestRecord:
		kept := p.kept && w.flaw != recordLacksKeep
		return fmt.Sprintf("reads the guest's record (kept: %t, waits: %t)", kept, p.waits), w.guestRecord(c, kept, p.waits)
	case job.ReadNewWaits:
		if p.waits && uint64(p.waitAfter) > c.Claim && w.flaw != newWaitIsMissed {
			return "finds a new wait", job.NewWaitsRead{Name: "web-3"}
		}
		return "finds no new wait", job.NewWaitsRead{}
	}

	if p.lateNo && w.flaw != lateNoIsMissed {
		return "finds a late no", job.LateNoesRead{Noes: []op.LateNo{{By: "bob"}}}
	}
	return "finds no late no", job.LateNoesRead{}
}

// guestRecord is the record of a guest whose keep and wait are newer than the order. They have no identity, so they cover any guest.
func (w *world) guestRecord(c job.ReadGuestRecord, kept, waits bool) (r job.GuestRecordRead) {
	guest := bin.Guest{State: bin.StateWaiting, Order: bin.Order{Target: c.Document.Target, SetAside: c.Document.SetAside}}
	isWipe := c.Document.Class == op.StorageWipe

	switch {
	case c.Marking:
		guest.State = map[op.Class]bin.State{
			op.GuestSetAside: bin.StateEntering, op.GuestKeep: bin.StateLeaving, op.BackupProtect: bin.StateDue, op.BackupPin: bin.StateWaiting,
		}[w.class.Class]
		if kept {
			guest.State = bin.StateLeaving
		}
		guest.MarkedAt = now
		guest.Order.SetAside = cmp.Or(guest.Order.SetAside, "5be1c0de5be1c0de5be1c0de5be1c0de")
		r.Wait = &guest
	case isWipe && kept:
		r.Kept = "web-3"
	case isWipe && waits:
		r.Held = &guest
	case kept:
		r.Keeps = []bin.Keep{{By: "bob"}}
	case waits:
		r.Holds = []bin.Guest{guest}
	}

	if c.Document.Target.Volume != "" && (kept || waits) {
		r.Owner = op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: c.Owner}
	}
	return r
}

// isHeldUp promises that an announced op which has to look again heeds a late no.
func (t mover) isHeldUp(n *state) {
	if n.people.lateNo {
		n.barFrom(uint8(t.jobs[t.active().job].job.Op().Attempt))
	}
}
