package modelcheck_test

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/op"
)

// A world has two instances of the service, a ledger, and a host. It yields the moves that are possible
// in a state.
type world struct {
	*memo
	rules
	bounds bounds
}

// bounds say how large a world is.
type bounds struct {
	submit [2]uint8 // submissions to each instance
	shared bool     // all attempts use one token
	lifts  bool     // writ lifts the protection that its own fence has set
	passes uint8    // recoveries of an op that was left to people, per term
	faults faults
}

// faults are how often each may happen.
type faults [kinds]uint8

const (
	anyFault   = iota // one of those below, up to undoing
	crash             // an instance dies
	stop              // an instance stops
	takeover          // an instance takes over while the leader lives
	store             // an append is lost, late, repeated, or done without a reply
	refusal           // the store refuses an append, or the host a request, for reasons of its own
	launch            // a launch or its answer is lost, or a fence's write is late
	question          // a question isn't answered, or a fence can't be raised
	silence           // the host doesn't answer a run until that lets go of its op
	queue             // a job has to wait for its turn
	forgetting        // the host forgets a task, or never lists it
	lifting           // people lift a fence's protection
	others            // other people do what the op is to do
	undoing           // and undo it
	delivered         // a launch is delivered twice
	wait              // people make the guest wait for the day of another request
	keep              // people keep the guest
	no                // people say no to the op
	kinds
)

func (b bounds) String() string {
	s := fmt.Sprintf("submissions %v, shared token %t, writ lifts %t, passes %d", b.submit, b.shared, b.lifts, b.passes)
	for kind, n := range b.faults {
		if n > 0 {
			s += fmt.Sprintf(", %s %d", []string{
				"any fault", "crash", "stop", "takeover", "store", "refusal", "launch",
				"question", "silence", "queue", "forgetting", "lifting", "others", "undoing", "delivered twice", "wait", "keep", "no",
			}[kind], n)
		}
	}
	return s
}

func (s *state) may(kind int) bool {
	return s.left[kind] > 0 || (s.left[anyFault] > 0 && kind <= undoing)
}

// happens counts a fault.
func (s *state) happens(kind int) {
	s.disturbed = s.disturbed || kind == question || kind == refusal || kind == takeover
	if s.left[kind] == 0 {
		kind = anyFault
	}
	s.left[kind]--
}

// A flaw is a mistake that a world makes on purpose, to show that the judge finds it.
type flaw uint8

const (
	sameClaims          flaw = iota + 1 // two submissions draw the same claim
	storeForgets                        // the store confirms an announcement and loses it
	timeoutIsProof                      // a lost answer counts as proof that nothing started
	noFence                             // the fence does nothing and is confirmed
	fenceLeavesToken                    // the fence only protects the guest
	fenceLeavesGuest                    // the fence only voids the token
	fenceLeavesNameFree                 // the fence doesn't void a token that is yet to be made
	anyTask                             // a search returns the tasks of any attempt
	believesTask                        // the probe believes the task's exit status
	takesOthers                         // the probe credits the attempt with what others did
	recoversLater                       // a superseded instance recovers what was claimed after it
	hostHoldsLonger                     // the host holds an accepted request longer than writ waits
	liftsLate                           // an instance pauses between its leadership check and the write that lifts
	liftsEarly                          // people lift the protection while a request is accepted
	recordLacksKeep                     // the read of the guest's record misses its keep
	newWaitIsMissed                     // the read after the announcement misses a wait
	keepIgnoresLock                     // a keep is recorded while a job has the target
	keepIgnoresParkedOp                 // a keep is recorded while the request of a parked op may still act
	keepsBeforeRecovery                 // a new leader records a keep before it has taken up what is in flight
	lateNoIsMissed                      // the read of the late noes finds none
	noReadsOnce                         // a late no doesn't read the op again once it is on record
	turnHidesWait                       // the job isn't told that it has waited for its turn
)

// newWorld returns a world. Worlds with the same class, kind of token, and flaw can share a memo.
func newWorld(m *memo, b bounds, f flaw) *world {
	m.sameClaims = f == sameClaims
	m.takesTurns = !b.shared
	return &world{memo: m, rules: rules{class: m.order.Class, shared: b.shared, flaw: f}, bounds: b}
}

// A state is a world at one moment. Clone it before a change.
type state struct {
	log       []uint16 // the op's stream
	wires     []uint16 // appends that are still on their way, though their sender has given up
	acks      []ack
	leads     []uint8 // the instances that took over, in order
	instances [2]instance
	host      fakeHost
	contested bool // the alarm of a contested task was raised
	disturbed bool // recovery may have given up because of a fault, and not because of what it found
	left      faults
	wrong     string // what the judge found

	people      people
	firstBarred uint8 // the first attempt that must not be sent, as people were promised; 0: none
}

// An ack is a confirmed claim.
type ack struct{ revision, seed uint8 }

type instance struct {
	epoch     uint8 // under which it believes to lead; 0: it doesn't
	ready     bool  // it has taken up what was in flight when its term began
	stopping  bool
	recovers  uint8 // the attempt that it last began to recover
	queued    uint8 // length of the op's stream when recovery left the op to people
	rechecked bool  // recovery has looked at the op again after that
	blockedBy uint8 // the attempt that a job has left in flight while it may still act. Only a keep asks for that
	submitted uint8
	passes    uint8
	jobs      [3]activeJob // two submissions and a recovery
}

const recovery = 2

// An activeJob is a job at work.
type activeJob struct {
	job     uint32 // 0: none
	stage   uint8  // of its command
	request uint8  // that it has sent
}

func (s *state) clone() *state {
	n := *s
	n.log, n.wires, n.leads, n.acks = slices.Clone(s.log), slices.Clone(s.wires), slices.Clone(s.leads), slices.Clone(s.acks)
	n.host.requests, n.host.acted = slices.Clone(s.host.requests), slices.Clone(s.host.acted)
	return &n
}

// A stateKey identifies a state. Two states have the same key with a probability of 2^-128.
type stateKey [2]uint64

var seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func (s *state) key() stateKey {
	b := make([]byte, 0, 256)
	for _, list := range [][]uint16{s.log, s.wires} {
		b = append(b, byte(len(list)))
		for _, r := range list {
			b = binary.LittleEndian.AppendUint16(b, r)
		}
	}
	b = append(b, byte(len(s.leads)))
	b = append(b, s.leads...)
	for _, p := range s.instances {
		b = append(b, p.epoch, bit(p.ready), bit(p.stopping), bit(p.rechecked), p.recovers, p.queued, p.blockedBy, p.submitted, p.passes)
		for _, j := range p.jobs {
			b = binary.LittleEndian.AppendUint32(b, j.job)
			b = append(b, j.stage, j.request)
		}
	}
	h := &s.host
	b = append(b, byte(h.target), bit(h.wasDone), bit(h.byOthers), bit(h.protected), bit(s.contested),
		bit(s.disturbed), bit(h.lateFence), byte(len(h.requests)), byte(len(h.acted)), byte(len(s.acks)))
	for _, t := range h.tokens {
		b = append(b, byte(t))
	}
	for _, r := range h.requests {
		b = append(b, r.attempt, byte(r.at), byte(r.exit), bit(r.forgotten), r.adoptedBy)
	}
	b = append(b, h.acted...)
	for _, a := range s.acks {
		b = append(b, a.revision, a.seed)
	}
	p := s.people
	b = append(b, bit(p.waits), p.waitAfter, bit(p.kept), bit(p.lateNo), byte(p.no), p.noRead, s.firstBarred, bit(h.spared))
	b = append(b, s.left[:]...)
	return stateKey{maphash.Bytes(seeds[0], b), maphash.Bytes(seeds[1], b)}
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// A move is one step of a history.
type move struct {
	by   string // an instance and its job; empty if what names the actor
	what string
}

func (m move) String() string { return m.by + m.what }

func by(instance int) string { return []string{"node-a: ", "node-b: "}[instance] }

type branch struct {
	move move
	to   *state
}

// first is the state in which every history begins: node-a leads.
func (w *world) first() *state {
	s := &state{leads: []uint8{0}, left: w.bounds.faults, host: fakeHost{rules: &w.rules, target: enginetest.Untouched}}
	s.instances[0] = instance{epoch: 1, ready: true, passes: w.bounds.passes}
	return s
}

// branches returns every possible move. Something is under way if one of them must come sooner or later.
func (w *world) branches(s *state) (all []branch, underWay bool) {
	if s.wrong != "" {
		return nil, false
	}
	add := func(m move, to *state) {
		if to.wrong == "" {
			to.wrong = w.judge(to)
		}
		all = append(all, branch{m, to})
	}
	for p := range s.instances {
		for j := range s.instances[p].jobs {
			if s.instances[p].jobs[j].job != 0 {
				w.goOn(mover{w, s, p, j, add})
			}
		}
		w.takeUp(s, p, add)
	}
	w.deliverWires(s, add)
	w.hostMoves(s, add)
	w.replace(s, add)
	underWay = len(all) > 0
	for p := range s.instances {
		w.instanceMay(s, p, add)
	}
	w.hostFaults(s, add)
	w.peopleMay(s, add)
	return all, underWay
}

// The ledger.

// append does what EventStoreDB does: it confirms a record whose id is already at its revision, without
// comparing the bytes.
func (w *world) append(s *state, rec uint16) (ok bool) {
	r := w.records[rec]
	switch end := uint64(len(s.log)); {
	case r.Revision == end:
		s.log = append(s.log, rec)
		return true
	case r.Revision < end:
		return w.records[s.log[r.Revision]].ID == r.ID
	}
	return false
}

func (s *state) wire(rec uint16) {
	s.wires = append(s.wires, rec)
	slices.Sort(s.wires)
}

func (w *world) deliverWires(s *state, add func(move, *state)) {
	for i, rec := range s.wires {
		n := s.clone()
		n.wires = slices.Delete(n.wires, i, i+1)
		w.append(n, rec)
		add(move{what: "ledger: a late append arrives: " + w.records[rec].Type}, n)
	}
}

func (w *world) inFlight(s *state) bool {
	return len(s.log) > 0 && !w.facts[s.log[len(s.log)-1]].ends()
}

// fenceStands reports whether the op has ended behind a fence that writ has to release.
func (w *world) fenceStands(s *state) bool {
	if !w.bounds.lifts || len(s.log) == 0 || w.facts[s.log[len(s.log)-1]].Type != op.TypeFailed {
		return false
	}
	o := w.fold(s.log)
	return o.FenceStands()
}

// The instances: who leads, and what is recovered.

func (s *state) leading(p int) bool {
	return s.instances[p].epoch != 0 && int(s.instances[p].epoch) == len(s.leads)
}

func (w *world) takeOver(s *state, p int) {
	s.leads = append(s.leads, uint8(p))
	q := &s.instances[p]
	q.epoch, q.ready, q.queued, q.passes = uint8(len(s.leads)), false, 0, w.bounds.passes
}

// replace lets any instance lead if none does.
func (w *world) replace(s *state, add func(move, *state)) {
	if s.leading(0) || s.leading(1) {
		return
	}
	for p := range s.instances {
		n := s.clone()
		w.takeOver(n, p)
		add(move{by(p), "takes over, as no instance leads"}, n)
	}
}

// takeUp recovers what is in flight when a term begins, and later what isn't left to people.
func (w *world) takeUp(s *state, p int, add func(move, *state)) {
	q := s.instances[p]
	switch {
	case q.epoch == 0 || q.stopping:
	case !q.ready:
		n := s.clone()
		n.instances[p].ready = true
		w.recoverOp(n, p)
		add(move{by(p), "takes up what is in flight"}, n)
	case s.leading(p) && !w.queued(s, p):
		if n := s.clone(); w.recoverOp(n, p) {
			add(move{by(p), "recovers the op"}, n)
		}
	}
}

// queued reports whether an instance has left the op, as it is on record now, to people.
func (w *world) queued(s *state, p int) bool { return int(s.instances[p].queued) == len(s.log) }

// recoverOp begins a recovery if there is something to recover and no job of the instance works on it.
func (w *world) recoverOp(s *state, p int) bool {
	q := &s.instances[p]
	if (!w.inFlight(s) && !w.fenceStands(s)) || q.jobs[recovery].job != 0 {
		return false
	}
	if w.lastClaim(s).Epoch > q.epoch && w.flaw != recoversLater {
		return false // this instance has been superseded
	}
	for _, j := range q.jobs[:recovery] {
		if j.job != 0 && w.jobs[j.job].job.Committed() {
			return false
		}
	}
	q.queued, q.rechecked, q.recovers = 0, false, w.lastClaim(s).Attempt
	q.jobs[recovery] = activeJob{job: w.recover(p, q.epoch, s.log)}
	w.settle(s, p, recovery)
	return true
}

func (w *world) lastClaim(s *state) fact {
	for _, r := range slices.Backward(s.log) {
		if w.facts[r].Type == op.TypeStarted {
			return w.facts[r]
		}
	}
	return fact{}
}

// instanceMay adds what an instance need not do.
func (w *world) instanceMay(s *state, p int, add func(move, *state)) {
	q := s.instances[p]
	then := func(what string, do func(n *state)) {
		n := s.clone()
		do(n)
		add(move{by(p), what}, n)
	}
	if q.epoch != 0 && !s.leading(p) {
		then("learns that it leads no more", func(n *state) { n.instances[p].epoch = 0 })
	}
	if !s.leading(p) && (s.leading(0) || s.leading(1)) && s.may(takeover) {
		then("takes over", func(n *state) { n.happens(takeover); w.takeOver(n, p) })
	}
	if q.epoch != 0 && q.ready && !q.stopping && q.passes > 0 && (w.queued(s, p) || !s.leading(p)) {
		n := s.clone()
		n.instances[p].passes--
		if w.recoverOp(n, p) {
			n.instances[p].rechecked = w.queued(s, p)
			add(move{by(p), "recovers the op again"}, n)
		}
	}
	if q.epoch != 0 && !q.stopping && s.may(stop) {
		then("begins to stop", func(n *state) {
			n.happens(stop)
			n.instances[p].stopping = true
			n.instances[p].exitWhenIdle()
		})
	}
	free := slices.IndexFunc(q.jobs[:recovery], func(j activeJob) bool { return j.job == 0 })
	if free >= 0 && q.epoch != 0 && !q.stopping && q.submitted < w.bounds.submit[p] {
		then("receives a submission", func(n *state) {
			n.instances[p].submitted++
			n.instances[p].jobs[free] = activeJob{job: w.submit(p, uint8(firstSeed+10*p)+q.submitted)}
			w.settle(n, p, free)
		})
	}
	if s.may(crash) && (q.epoch != 0 || q.jobs != [3]activeJob{}) {
		w.crash(s, p, add)
	}
}

func (q *instance) exitWhenIdle() {
	if q.stopping && q.jobs == [3]activeJob{} {
		*q = instance{submitted: q.submitted}
	}
}

// crash ends an instance. What it was about to append is on record, on its way, or lost.
func (w *world) crash(s *state, p int, add func(move, *state)) {
	die := func(what string, before func(n *state)) {
		n := s.clone()
		before(n)
		n.happens(crash)
		n.instances[p] = instance{submitted: n.instances[p].submitted}
		add(move{by(p), what}, n)
	}
	die("dies", func(*state) {})
	for j := range s.instances[p].jobs {
		if rec, ok := w.appending(s, p, j); ok {
			die("dies after its append", func(n *state) { w.append(n, rec) })
			die("dies with an append on its way", func(n *state) { n.wire(rec) })
		}
	}
}
