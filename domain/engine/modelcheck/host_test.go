package modelcheck_test

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A fakeHost has one target, and the tokens and requests of the op's attempts. How tasks treat the
// target depends on the class, see enginetest.Class. Unlike hosttest, it is a value without goroutines or clocks, which the
// checker copies and compares.
type fakeHost struct {
	*rules
	target    enginetest.State
	wasDone   bool // the target has been as the op is to make it
	byOthers  bool // and other people made it so
	protected bool
	spared    bool     // people were told that the op won't change it any more
	betrayed  bool     // and then it did
	lateFence bool     // a write that protects the guest is still on its way
	tokens    [4]token // by attempt
	requests  []request
	acted     []uint8 // attempts that changed the target
}

type rules struct {
	class  enginetest.Class
	shared bool // all attempts use one token, which is always valid
	flaw   flaw
}

type token uint8

const (
	tokenValid token = iota + 1
	tokenVoid
)

type request struct {
	number    uint8 // from 1
	attempt   uint8
	at        stage
	exit      exit
	forgotten bool  // the host no longer lists its task
	adoptedBy uint8 // attempt, if tokens are shared
}

// A stage is how far a request has come.
type stage uint8

const (
	sent       stage = iota + 1
	lost             // it never arrives
	accepted         // its token was valid; its task hasn't begun
	refused          // it never becomes a task
	working          // as a task
	ended            // its task has
	childLives       // its task was killed, but a child process still works on the target
	unlisted         // its task had an effect, and the node died before it listed the task
)

// An exit is how a task ends.
type exit uint8

const (
	exitOK     exit = iota + 1
	exitEarly       // before any effect
	exitFailed      // half-way
	exitKilled      // half-way
)

var exitStatus = map[exit]string{
	exitOK: enginetest.SaidOK, exitEarly: enginetest.SaidEarly, exitFailed: enginetest.SaidError, exitKilled: enginetest.SaidKilled,
}

// receive checks a request as the guest's node does.
func (h *fakeHost) receive(r *request) {
	r.at = refused
	if (h.shared || h.tokens[r.attempt] == tokenValid) && !h.class.Over(h.target) && !h.holdsBack() {
		r.at = accepted
	}
	if r.at == accepted && h.class.Synchronous() {
		if h.end(r, exitOK); r.exit != exitOK {
			r.at = refused
		}
	}
}

// holdsBack reports whether the guest's protection stops requests that were accepted.
func (h *fakeHost) holdsBack() bool { return h.class.Guarded && h.protected }

// end ends a running task. Under the target's lock the task checks the target and its protection again,
// but not the token.
func (h *fakeHost) end(r *request, how exit) {
	r.at, r.exit = ended, how
	switch {
	case h.refusesTasks():
		r.exit = exitEarly
	case h.class.ReactsTo(h.target) == enginetest.Idles:
	case how == exitOK:
		h.change(r, enginetest.Done)
	case how == exitKilled:
		h.change(r, h.halfWay())
	case how == exitFailed && h.class.HalfWay != enginetest.Untouched:
		h.change(r, h.class.HalfWay)
	}
}

func (h *fakeHost) refusesTasks() bool {
	return h.holdsBack() || h.class.ReactsTo(h.target) == enginetest.Refuses
}

// halfWay is how a killed task leaves the target. A guest that was to start starts anyway.
func (h *fakeHost) halfWay() enginetest.State {
	if h.class.HalfWay == enginetest.Untouched {
		return enginetest.Done
	}
	return h.class.HalfWay
}

func (h *fakeHost) change(r *request, to enginetest.State) {
	h.target = to
	h.betrayed = h.spared
	h.wasDone = h.wasDone || to == enginetest.Done
	if !slices.Contains(h.acted, r.attempt) {
		h.acted = append(h.acted, r.attempt)
	}
}

// mayAct reports whether a request of an attempt can still change the target, whatever the host and
// people do next.
func (h *fakeHost) mayAct(attempt uint8) bool {
	if h.class.Synchronous() && h.class.Guarded && (h.protected || h.target != enginetest.Untouched) {
		return false // the digest has changed
	}
	return !h.class.Over(h.target) && slices.ContainsFunc(h.requests, func(r request) bool {
		switch {
		case r.attempt != attempt:
			return false
		case r.at == sent:
			return h.shared || h.tokens[attempt] == tokenValid
		}
		return r.at == childLives || ((r.at == accepted || r.at == working) && !h.holdsBack())
	})
}

// The spontaneous actions of the host.
func (w *world) hostMoves(s *state, add func(move, *state)) {
	for i, r := range s.host.requests {
		then := func(what string, do func(h *fakeHost, r *request)) {
			n := s.clone()
			do(&n.host, &n.host.requests[i])
			add(move{what: "host: request " + fmt.Sprint(i+1) + " " + what}, n)
		}
		switch r.at {
		case sent:
			then("arrives", (*fakeHost).receive)
		case accepted:
			then("becomes a task", func(_ *fakeHost, r *request) { r.at = working })
		case working:
			then("ends OK", func(h *fakeHost, r *request) { h.end(r, exitOK) })
			if s.host.refusesTasks() {
				continue // it can only end in one way
			}
			then("fails before any effect", func(h *fakeHost, r *request) { h.end(r, exitEarly) })
			then("fails half-way", func(h *fakeHost, r *request) { h.end(r, exitFailed) })
			then("is killed half-way", func(h *fakeHost, r *request) { h.end(r, exitKilled) })
			if s.host.class.ReactsTo(s.host.target) != enginetest.Idles {
				then("is killed, and its child lives", func(_ *fakeHost, r *request) { r.at, r.exit = childLives, exitKilled })
			}
		case childLives:
			then("has a child that ends", func(_ *fakeHost, r *request) { r.at = ended })
			if s.host.target != enginetest.Done {
				then("has a child that goes on", func(h *fakeHost, r *request) { r.at = ended; h.change(r, h.halfWay()) })
			}
		case lost, refused, ended, unlisted:
		}
	}
	if s.host.lateFence {
		n := s.clone()
		n.host.lateFence = false
		n.host.protected = n.host.protected || !n.host.class.Over(n.host.target)
		add(move{what: "host: a late write protects the guest"}, n)
	}
}

// What may happen to the host, and what other people may do.
func (w *world) hostFaults(s *state, add func(move, *state)) {
	then := func(kind int, what string, do func(n *state)) {
		if s.may(kind) {
			n := s.clone()
			n.happens(kind)
			do(n)
			add(move{what: what}, n)
		}
	}
	h := &s.host
	for i, r := range h.requests {
		switch {
		case r.at == sent:
			then(refusal, fmt.Sprint("host: refuses request ", i+1), func(n *state) { n.host.requests[i].at = refused })
		case (r.at == ended || r.at == childLives) && !r.forgotten:
			then(forgetting, fmt.Sprint("host: forgets the task of request ", i+1), func(n *state) {
				n.host.requests[i].forgotten = true
			})
		case r.at == accepted && !h.refusesTasks():
			then(forgetting, fmt.Sprint("host: the node dies before it lists the task of request ", i+1), func(n *state) {
				n.host.requests[i].at = unlisted
				n.host.change(&n.host.requests[i], h.halfWay())
			})
		}
	}
	if h.target == enginetest.Untouched && !h.holdsBack() {
		then(others, "people: do what the op is to do", func(n *state) {
			n.host.target, n.host.wasDone, n.host.byOthers = enginetest.Done, true, true
		})
	}
	if h.target == enginetest.Done {
		then(undoing, "people: undo it", func(n *state) { n.host.target = enginetest.Undone })
	}
	// People lift the protection once the op is settled and nothing of it is at work. docs/robustness.md
	// tells them to rule out accepted requests, too, which no list shows.
	atWork := func(r request) bool {
		return r.at == working || r.at == childLives || (r.at == accepted && w.flaw != liftsEarly)
	}
	if h.protected && !h.class.Synchronous() && !w.inFlight(s) && !slices.ContainsFunc(h.requests, atWork) {
		then(lifting, "people: lift the protection", func(n *state) { n.host.protected = false })
	}
}

// makeToken makes the token of an attempt, and first those of earlier attempts that are missing. It
// returns why another copy of the ledger must have been here.
func (h *fakeHost) makeToken(a host.Attempt) (otherCopy string) {
	for n, t := range h.tokens {
		if t != 0 && !slices.Contains(a.Earlier, n) {
			return fmt.Sprintf("the host has a token of attempt %d", n)
		}
	}
	for _, n := range a.Earlier {
		if h.tokens[n] == 0 {
			h.tokens[n] = tokenVoid
		}
	}
	h.tokens[a.Number] = tokenValid
	return ""
}

func (r request) upid() string {
	return fmt.Sprintf("UPID:pve1:%08X:00000007:00000008:task:105:writ@pve:", r.number)
}

// send puts a request on its way.
func (h *fakeHost) send(attempt int) {
	h.requests = append(h.requests, request{number: uint8(len(h.requests) + 1), attempt: uint8(attempt), at: sent})
}

func (h *fakeHost) task(id string) host.Task {
	for _, r := range h.requests {
		switch {
		case r.upid() != id:
		case r.forgotten:
			return host.Task{Phase: host.TaskForgotten}
		case r.at == working:
			return host.Task{Phase: host.TaskActive}
		default:
			return host.Task{Phase: host.TaskEnded, ExitStatus: exitStatus[r.exit]}
		}
	}
	panic("modelcheck: a job asks for a task that the host never had: " + id)
}

// findTasks returns the tasks of an attempt's token: of all attempts if they share it.
func (h *fakeHost) findTasks(attempt int) host.TaskSearch {
	s := host.TaskSearch{Exact: !h.shared, Complete: true}
	for _, r := range h.requests {
		switch {
		case r.at != working && r.at != ended && r.at != childLives:
		case int(r.attempt) != attempt && !h.shared && h.flaw != anyTask:
		case r.forgotten:
			s.Complete = false
		default:
			s.UPIDs = append(s.UPIDs, r.upid())
		}
	}
	return s
}

// probe compares the target with the announcement, and knows all listed tasks of an attempt.
func (h *fakeHost) probe(c job.ProbeHost) host.Finding {
	finding := func(e op.Effect, mayStillAct bool) host.Finding {
		return host.Finding{Evidence: op.Evidence{Effect: e, Reasons: []string{"looked at"}}, MayStillAct: mayStillAct}
	}
	said := c.ExitStatus
	switch {
	case h.flaw == believesTask && said == enginetest.SaidOK, h.flaw == takesOthers && h.target == enginetest.Done:
		return finding(op.EffectDone, false)
	case h.flaw == believesTask && said != "":
		return finding(op.EffectNone, false)
	}
	if said == enginetest.SaidEarly && !h.shared {
		for _, r := range h.requests {
			switch {
			case int(r.attempt) != c.Announced.Attempt || r.forgotten:
			case r.at == working:
				return finding(op.EffectUnknown, false)
			case (r.at == ended || r.at == childLives) && r.exit != exitEarly:
				said = exitStatus[r.exit]
			}
		}
	}
	sight := h.class.Look(enginetest.Look{
		State: h.target, Said: said, Others: h.byOthers, Changed: h.digest() != c.Announced.Observed.Digest,
	})
	return finding(sight.Effect, sight.MayStillAct)
}

// digest is that of the guest's configuration.
func (h *fakeHost) digest() string {
	if h.protected {
		return "protected"
	}
	return enginetest.Plain
}

// revoke is the first part of a fence.
func (h *fakeHost) revoke(attempt int) {
	if h.flaw == noFence || h.flaw == fenceLeavesToken || (h.flaw == fenceLeavesNameFree && h.tokens[attempt] == 0) {
		return
	}
	h.tokens[attempt] = tokenVoid
}

// protect is the second part of a fence. If writ is to lift the protection again, the write must be
// planned on record first.
func (h *fakeHost) protect(recorded *op.Fenced, lifts bool) host.Fence {
	switch {
	case !h.class.Guarded && h.flaw != noFence:
		return host.Fence{Reasons: []string{"nothing stops an accepted request of this class"}}
	case h.class.Over(h.target) || (h.class.Class == op.RestoreOverwrite && h.target != enginetest.Untouched):
		return host.Fence{Gone: true, Reasons: []string{"there is no guest to protect"}}
	}
	if h.class.Synchronous() { // it changes the digest, for good
		f := host.Fence{Confirmed: true, Reasons: []string{"the configuration has changed"}}
		if h.target == enginetest.Untouched {
			h.protected = true
			f.Digest = h.digest()
		}
		return f
	}
	planned := false
	if recorded != nil {
		_, planned = recorded.Protection.Planned()
	}
	if h.class.Guarded && h.flaw != noFence && h.flaw != fenceLeavesGuest {
		if lifts && !planned && !h.protected {
			return host.Fence{
				Protection: op.PlanProtection(h.digest(), "rest", ""), Reasons: []string{"the guest is about to be protected"},
			}
		}
		h.protected = true
	}
	f := host.Fence{Confirmed: !h.shared || h.flaw == noFence, Digest: h.digest(), Reasons: []string{"protected"}}
	if lifts {
		f.VoidAt = now
	}
	if planned && h.protected {
		f.Protection = &op.Protection{Before: enginetest.Plain, After: "protected"}
	}
	return f
}

// lift ends the protection if the fence's own write set it.
func (h *fakeHost) lift(f *op.Fenced) host.Lifting {
	switch {
	case !h.protected:
		return host.Lifting{State: host.Lifted, Reason: "the guest is not protected"}
	case f.Protection == nil || f.Protection.After != "protected":
		return host.Lifting{State: host.LeftToPeople, Reason: "others may have protected the guest"}
	}
	h.protected = false
	return host.Lifting{State: host.Lifted, Reason: "lifted"}
}
