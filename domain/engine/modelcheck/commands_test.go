package modelcheck_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

var errNoAnswer = errors.New("connection reset")

// A mover adds what can come of a job's present command.
type mover struct {
	*world
	s    *state
	p, j int // instance and job
	add  func(move, *state)
}

func (t mover) active() activeJob { return t.s.instances[t.p].jobs[t.j] }

func (t mover) say(what string, to *state) {
	name := []string{"submission 1 ", "submission 2 ", "recovery "}[t.j]
	t.add(move{by(t.p), name + what}, to)
}

// result adds the branch in which the world changes and the job gets a result. For one job, equal texts
// must stand for equal results.
func (t mover) result(what string, r job.Result, changes ...func(n *state)) {
	n := t.s.clone()
	for _, change := range changes {
		change(n)
	}
	t.moveTo(what, n, t.step(t.active().job, what, r))
}

// moveTo adds the branch in which the job has reached another state.
func (t mover) moveTo(what string, n *state, id uint32) {
	n.instances[t.p].jobs[t.j] = activeJob{job: id}
	t.settle(n, t.p, t.j)
	t.say(what, n)
}

// noAnswer adds the branch in which a question isn't answered.
func (t mover) noAnswer(r job.Result, changes ...func(n *state)) {
	if t.s.may(question) {
		t.result("gets no answer", r, append(changes, func(n *state) { n.happens(question) })...)
	}
}

// silence adds the branch in which the host doesn't answer a run, however often that asks. Recovery then takes the op up.
func (t mover) silence(r job.Result) {
	if !t.s.may(silence) || t.j == recovery {
		return
	}

	n := t.s.clone()
	n.happens(silence)

	const patience = 100 // steps
	id := t.active().job
	for range patience {
		switch t.jobs[id].cmd.(type) {
		case job.Finish:
			t.moveTo("gets no answers, and lets go", n, id)
			return
		case job.Pause:
			id = t.step(id, "pauses", job.Paused{})
		default:
			id = t.step(id, "gets no answer", r)
		}
	}

	n.wrong = "a run never lets go of an op whose host is silent, so people can't settle it"
	t.say("gets no answers", n)
}

// stage adds the branch in which a command has got further.
func (t mover) stage(what string, stage uint8, changes ...func(n *state)) {
	n := t.s.clone()
	n.instances[t.p].jobs[t.j].stage = stage
	for _, change := range changes {
		change(n)
	}
	t.say(what, n)
}

// settle carries out the commands of a job that no other step can influence or observe: they read what
// never changes, or what the instance itself knows.
func (w *world) settle(s *state, p, j int) {
	q := &s.instances[p]
	at := &q.jobs[j]
	step := func(what string, r job.Result) { at.job = w.step(at.job, what, r) }
	for {
		switch c := w.jobs[at.job].cmd.(type) {
		case job.Pause:
			if q.stopping && j == recovery {
				step("pauses and stops", job.Paused{Preempted: "the service is stopping"})
				continue
			}
			step("pauses", job.Paused{})
		case job.ReadLateNoes, job.ReadGuestRecord, job.ReadNewWaits:
			if s.may(question) || s.mayChange(c) {
				return
			}
			step(w.readPeople(s, c))
		case job.TakeTurn:
			if s.wrong == "" {
				s.wrong = w.judgeQueue(&w.jobs[at.job])
			}
			if s.may(queue) || w.refusesTurn(s, p, c) != "" {
				return
			}
			step("has its turn", job.TurnTaken{})
		case job.ReadPolicy:
			if q.epoch == 0 || q.stopping {
				step("is not the leader", job.PolicyRead{Err: errors.New("another instance leads")})
				continue
			}
			step("reads the policy", job.PolicyRead{Policy: w.policy})
		case job.ReadFacts, job.Observe:
			if s.may(question) {
				return // goOn lets it fail
			}
			step(w.look(s, c))
		case job.Reserve:
			if q.epoch == 0 || q.stopping {
				step("is not the leader", job.Reserved{Closed: "another instance leads"})
				continue
			}
			step(fmt.Sprint("leads under ", q.epoch), job.Reserved{OK: true, Epoch: uint64(q.epoch)})
		case job.LockTarget:
			if !c.Recovering {
				return
			}
			step("locks the target", job.TargetLocked{})
		case job.RecordRefusal:
			step("records", job.RefusalRecorded{})
		case job.RecordContested:
			s.contested = true
			step("records", job.RefusalRecorded{})
		case job.Finish:
			if s.wrong == "" {
				s.wrong = w.judgeAnswer(s, c.Answer.Outcome.String())
			}
			if c.Answer.Outcome == job.Indeterminate && j == recovery && w.inFlight(s) && q.recovers == w.lastClaim(s).Attempt {
				q.queued = uint8(len(s.log))
			}
			if ended := &w.jobs[at.job].job; s.may(keep) && c.Answer.Outcome == job.Indeterminate {
				q.blockedBy = uint8(ended.Op().Attempt) * bit(ended.MayStillAct())
			}
			*at = activeJob{}
			q.exitWhenIdle()
			return
		default:
			return
		}
	}
}

// look reads what the gate and the launch must know about the target.
func (w *world) look(s *state, cmd job.Command) (what string, r job.Result) {
	c, ok := cmd.(job.Observe)
	if !ok {
		return "reads the facts", job.FactsRead{Facts: w.order.Facts(enginetest.Untouched)}
	}
	seen := w.order.Seen(s.host.target)
	seen.Protection, seen.Digest = s.host.protected, s.host.digest()
	if survey := c.Attempt.Survey; survey != nil && survey.Digest != seen.Digest {
		return "finds another target than surveyed", job.HostObserved{Err: errors.New("the target has changed")}
	}
	return fmt.Sprintf("looks at the target: %d, %s", s.host.target, seen.Digest), job.HostObserved{
		Seen: seen, Request: op.Request{Method: "POST", Path: "/the/request"}, Credential: fmt.Sprintf("writ@pve!w-%d", c.Attempt.Number),
	}
}

// goOn adds every way in which a job's command can go on.
func (w *world) goOn(t mover) {
	h := &t.s.host
	switch c := w.jobs[t.active().job].cmd.(type) {
	case job.ReadOp:
		if r := enginetest.RecyclingFor(t.order.Intent); r != nil && c.Nonce == r.Nonce {
			t.result("reads the request's op", job.OpRead{Op: op.New(enginetest.Ledger, c.Nonce)})
			t.noAnswer(job.OpRead{Err: errNoAnswer})
			return
		}
		t.result(fmt.Sprint("reads the stream ", t.s.log), job.OpRead{Op: w.fold(t.s.log)})
		t.noAnswer(job.OpRead{Err: errNoAnswer})
	case job.ReadFacts:
		t.result(w.look(t.s, c))
		t.noAnswer(job.FactsRead{Err: errNoAnswer})
	case job.Observe:
		t.result(w.look(t.s, c))
		t.noAnswer(job.HostObserved{Err: errNoAnswer})
	case job.ReadGuestRecord:
		t.result(w.readPeople(t.s, c))
		t.noAnswer(job.GuestRecordRead{Err: errNoAnswer})
	case job.ReadNewWaits:
		t.result(w.readPeople(t.s, c))
		t.noAnswer(job.NewWaitsRead{Err: errNoAnswer}, t.isHeldUp)
	case job.ReadLateNoes:
		t.result(w.readPeople(t.s, c))
		t.noAnswer(job.LateNoesRead{Err: errNoAnswer})
	case job.TakeTurn:
		t.takeTurn(c)
	case job.Append:
		t.append()
	case job.LockTarget:
		if t.s.may(refusal) {
			t.result("can't have the target", job.TargetLocked{Blocked: "an op on it needs people"}, func(n *state) { n.happens(refusal) })
		}
		switch q := t.s.instances[t.p]; {
		case q.stopping:
			t.result("stops", job.TargetLocked{Stopping: true})
		case uint64(q.epoch) != c.Epoch:
			t.result("leads no more", job.TargetLocked{Blocked: "another instance leads"})
		case q.ready:
			t.result("locks the target and looks at it", job.TargetLocked{})
		}
	case job.Launch:
		t.launch(c)
	case job.AskTask:
		t.silence(job.TaskAsked{Err: errNoAnswer})
		task := h.task(c.UPID)
		if task.Phase == host.TaskActive {
			return // it is asked again once that has changed
		}
		t.result("learns about its task: "+fmt.Sprint(task.Phase, task.ExitStatus), job.TaskAsked{
			Task: task, PrecedesEffect: h.shared && task.ExitStatus == enginetest.SaidEarly,
		})
		t.noAnswer(job.TaskAsked{Err: errNoAnswer})
	case job.ProbeHost:
		f := h.probe(c)
		t.result(fmt.Sprintf("finds the effect %s (may still act: %t)", f.Evidence.Effect, f.MayStillAct), job.Probed{Finding: f})
		t.noAnswer(job.Probed{Err: errNoAnswer})
		t.silence(job.Probed{Err: errNoAnswer})
	case job.FindTasks:
		found := h.findTasks(c.Announced.Attempt)
		t.result(fmt.Sprintf("finds tasks %v (complete: %t)", found.UPIDs, found.Complete), job.TasksFound{Search: found})
		t.noAnswer(job.TasksFound{Err: errNoAnswer})
	case job.TakeTask:
		t.takeTask(c)
	case job.RaiseFence:
		t.raiseFence(c)
	case job.LiftFence:
		t.liftFence(c)
	default:
		panic(fmt.Sprintf("modelcheck: add %T to goOn", c))
	}
}

// appending returns the record that a job is about to append.
func (w *world) appending(s *state, p, j int) (rec uint16, ok bool) {
	id := s.instances[p].jobs[j].job
	if rec, ok = w.appends[id]; ok {
		return rec, true
	}
	c, ok := w.jobs[id].cmd.(job.Append)
	if ok {
		rec = w.record(c.Record)
		w.appends[id] = rec
	}
	return rec, ok
}

// An oneAnswer is a store that returns the answer which the model has worked out.
type oneAnswer struct {
	eventstore.Store

	err      error
	revision eventstore.Revision
}

func (a oneAnswer) Append(context.Context, eventstore.StreamID, eventstore.Expected, ...eventstore.Proposed) (eventstore.Appended, error) {
	return eventstore.Appended{Revision: a.revision}, a.err
}

func (t mover) append() {
	rec, _ := t.appending(t.s, t.p, t.j)
	r := t.records[rec]
	answer := func(err error) job.AppendDone {
		return job.AppendDone(journal.AppendRecord(context.Background(),
			oneAnswer{err: err, revision: eventstore.Revision(r.Revision)}, t.nonce.Stream(), r))
	}
	write := func(n *state) { t.world.append(n, rec) }
	wire := func(n *state) { n.wire(rec) }
	if t.world.append(t.s.clone(), rec) {
		seed, has := t.jobs[t.active().job].seed, t.jobs[t.active().job].possession
		t.result("appends "+r.Type, answer(nil), write, func(n *state) {
			n.wrong = cmp.Or(t.judgeAck(n, rec, seed), t.judgeAnnouncement(r, has))
		})
	} else {
		t.result("loses its append of "+r.Type, answer(&eventstore.WrongRevisionError{}))
	}
	next := int(r.Revision) == len(t.s.log)
	if t.flaw == storeForgets && r.Type == op.TypeLaunching && next {
		t.result("appends "+r.Type, answer(nil))
	}
	fault := func(changes ...func(n *state)) {
		if t.s.may(store) {
			t.result("gets no answer to its append of "+r.Type, answer(errNoAnswer), append(changes, func(n *state) {
				n.happens(store)
			})...)
		}
	}
	if t.s.may(refusal) {
		t.result("can't append "+r.Type, answer(&eventstore.InvalidError{}), func(n *state) { n.happens(refusal) })
	}
	fault()
	fault(write)
	fault(wire)
	if next {
		fault(write, wire)
	}
}

// The stages of a launch.
const (
	launchCheck uint8 = iota // whether this instance still leads
	launchToken
	launchSend
	launchAnswer
)

func (t mover) launch(c job.Launch) {
	s := t.s
	revoke := func(n *state) { n.host.tokens[c.Attempt.Number] = tokenVoid }
	leads := s.leading(t.p) && uint64(s.instances[t.p].epoch) == c.Epoch
	switch t.active().stage {
	case launchCheck:
		if s.may(question) {
			silent := job.LaunchDone{NotSent: errNoAnswer.Error(), LedgerSilent: true}
			t.result("can't read whether it leads", silent, t.isHeldUp, func(n *state) { n.happens(question) })
		}
		switch {
		case !leads || s.instances[t.p].stopping:
			t.result("does not launch, as it may not lead any more", job.LaunchDone{NotSent: "another instance leads"})
		case s.host.shared:
			t.stage("checks that it leads", launchSend)
		default:
			t.stage("checks that it leads", launchToken)
		}
	case launchToken:
		h := s.clone().host
		if why := h.makeToken(c.Attempt); why != "" {
			t.result("finds a token of another copy of the ledger", job.LaunchDone{Err: &host.OtherCopyError{Why: why}}, func(n *state) {
				if leads {
					n.wrong = "another copy of the ledger is suspected, but there is none: " + why
				}
			})
			return
		}
		makeToken := func(n *state) { n.host.makeToken(c.Attempt) }
		if h.class.Shows(h.target) || h.digest() != c.Announced.Observed.Digest {
			t.result("does not launch, as the target has changed",
				job.LaunchDone{Err: host.Definite(errors.New("the target has changed"))}, makeToken, revoke)
			return
		}
		t.stage("makes the attempt's token", launchSend, makeToken)
	case launchSend:
		send := func(n *state) { n.host.send(c.Attempt.Number) }
		first := func(n *state) {
			n.wrong = t.judgeSend(s, c.Announced)
			send(n)
			n.instances[t.p].jobs[t.j].request = uint8(len(n.host.requests) - 1)
		}
		t.stage("sends the request", launchAnswer, first)
		if s.may(delivered) {
			t.stage("sends the request, which is delivered twice", launchAnswer, first, send, func(n *state) { n.happens(delivered) })
		}
	case launchAnswer:
		t.launchAnswer(revoke)
	}
}

func (t mover) launchAnswer(revoke func(*state)) {
	i := t.active().request
	noAnswer := job.LaunchDone{Err: errNoAnswer}
	if t.flaw == timeoutIsProof {
		noAnswer.Err = host.Definite(errNoAnswer)
	}
	r := t.s.host.requests[i]
	synchronous := t.s.host.class.Synchronous()
	switch r.at {
	case working, ended, childLives:
		if synchronous {
			t.result("learns that it is done", job.LaunchDone{})
			break
		}
		t.result(fmt.Sprint("learns that its task is that of request ", i+1), job.LaunchDone{UPID: r.upid()})
	case refused:
		t.result("is refused", job.LaunchDone{Err: host.Definite(errors.New("refused"))}, revoke)
	case unlisted:
		t.result("gets no answer", noAnswer)
		return
	case sent, accepted, lost:
	}
	if !t.s.may(launch) {
		return
	}
	fault := func(n *state) { n.happens(launch) }
	t.result("gets no answer", noAnswer, fault)
	if r.at == sent {
		t.result("gets no answer", noAnswer, fault, func(n *state) { n.host.requests[i].at = lost })
	}
}

// takeTask puts a task on record as that of an attempt, where tokens are shared, unless another attempt
// has it.
func (t mover) takeTask(c job.TakeTask) {
	i := slices.IndexFunc(t.s.host.requests, func(r request) bool { return r.upid() == c.UPID })
	attempt, adoptedBy := uint8(0), t.s.host.requests[i].adoptedBy
	for _, r := range t.s.log {
		switch f := t.facts[r]; {
		case f.OpID == c.OpID:
			attempt = f.Attempt
		case f.Type == op.TypeTaskRunning && f.UPID == c.UPID:
			adoptedBy = f.Attempt
		}
	}
	if adoptedBy != 0 && adoptedBy != attempt {
		t.result("learns that another attempt has the task", job.TaskTaken{})
	} else {
		take := func(n *state) { n.host.requests[i].adoptedBy = attempt }
		t.result("has the task on record", job.TaskTaken{Ours: true}, take)
		t.noAnswer(job.TaskTaken{Err: errNoAnswer}, take)
	}
	t.noAnswer(job.TaskTaken{Err: errNoAnswer})
}

// raiseFence voids the token, and then protects the guest.
func (t mover) raiseFence(c job.RaiseFence) {
	if t.active().stage == 0 && t.s.host.class.Synchronous() && t.s.host.class.Guarded {
		t.stage("needs no void token", 1)
		return
	}
	if t.s.may(question) {
		t.result("can't raise the fence", job.Fenced{Fence: host.Fence{Reasons: []string{"no quorum"}}}, func(n *state) {
			n.happens(question)
		})
	}
	t.noAnswer(job.Fenced{Err: errNoAnswer})
	if t.active().stage == 0 && !t.s.host.shared {
		t.stage("voids the token", 1, func(n *state) { n.host.revoke(c.Announced.Attempt) })
		return
	}
	after := t.s.clone().host
	f := after.protect(c.Recorded, t.bounds.lifts)
	if after.protected != t.s.host.protected && t.s.may(launch) {
		t.result("gets no answer", job.Fenced{Err: errNoAnswer}, func(n *state) { n.happens(launch); n.host.lateFence = true })
	}
	t.result(fmt.Sprintf("raises the fence: %s (%s, by writ: %t)", f.Reasons[0], f.Digest, f.Protection != nil),
		job.Fenced{Fence: f}, func(n *state) {
			n.host.protected = after.protected
		})
}

func (t mover) liftFence(c job.LiftFence) {
	s := t.s
	if t.active().stage == 0 {
		accepted := func(r request) bool { return r.at == accepted || r.at == working }
		switch {
		case !s.leading(t.p) || uint64(s.instances[t.p].epoch) != c.Epoch:
			t.result("does not lift the fence, as another instance leads", job.FenceLifted{Err: errNoAnswer})
			return
		case (s.host.lateFence || slices.ContainsFunc(s.host.requests, accepted)) && t.flaw != hostHoldsLonger:
			return // writ waits for longer than the host can hold a request
		case t.flaw == liftsLate:
			t.stage("is about to lift the protection", 1)
			return
		}
	}
	lift := func(n *state) { n.host.lift(c.Fenced) }
	after := s.clone().host
	l := after.lift(c.Fenced)
	t.result("looks at the protection: "+l.Reason, job.FenceLifted{Lifting: l}, lift)
	if after.protected != s.host.protected {
		t.noAnswer(job.FenceLifted{Err: errNoAnswer}, lift)
	}
}
