package modelcheck_test

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// The ops that fill the queue of turns aren't part of a world. They only show in how long a job waits.

// queueTimes are how long a job can wait for its turn. The first outdates the gate's decision, and the second also the survey.
var queueTimes = []time.Duration{timing.StaleLook * 3 / 5, timing.StaleSurvey * 2}

// A possession is what a job holds in the engine, and how long it has waited since its reads.
type possession struct {
	locked, hasTurn      bool
	permitAge, surveyAge time.Duration
}

// note follows a step of the job, from its result to its next command.
func (s *jobState) note(result job.Result, waited time.Duration) {
	s.permitAge += waited
	s.surveyAge += waited

	switch r := result.(type) {
	case job.TargetLocked:
		s.locked = r == job.TargetLocked{}
	case job.TurnTaken:
		s.hasTurn = r.NotNow == ""
	case job.FactsRead:
		if r.Err == nil {
			s.permitAge = 0
		}
	}

	// The engine passes the turn on during a pause or a survey, unless the op may be announced.
	switch c := s.cmd.(type) {
	case job.Pause:
		s.hasTurn = s.hasTurn && s.job.MayBeAnnounced()
	case job.Observe:
		if c.Attempt.Survey == nil {
			s.hasTurn, s.surveyAge = false, 0
		}
	}

	if s.job.Op().State != op.StateStarted {
		s.possession = possession{locked: s.locked} // the judge no longer asks for the rest
	}
}

// refusesTurn returns why the engine gives a job no turn; empty if it gives one.
func (w *world) refusesTurn(s *state, p int, c job.TakeTurn) string {
	switch q := s.instances[p]; {
	case q.stopping:
		return "the service is stopping"
	case uint64(q.epoch) != c.Epoch:
		return "another instance leads"
	case w.facts[s.log[len(s.log)-1]].Type == op.TypeVoided:
		return "it was voided"
	}
	return ""
}

// takeTurn adds the ways in which a wait for a turn ends. Anything can happen before, as between any two steps.
func (t mover) takeTurn(c job.TakeTurn) {
	if why := t.refusesTurn(t.s, t.p, c); why != "" {
		t.result("gets no turn: "+why, job.TurnTaken{NotNow: why})
		return
	}

	t.result("has its turn", job.TurnTaken{})
	if !t.s.may(queue) || t.jobs[t.active().job].hasTurn {
		return
	}

	for _, d := range queueTimes {
		what := fmt.Sprint("has its turn after ", d)
		n := t.s.clone()
		n.happens(queue)
		t.moveTo(what, n, t.stepAfter(d, t.active().job, what, job.TurnTaken{Waited: t.flaw != turnHidesWait}))
	}
}
