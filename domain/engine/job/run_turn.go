package job

import (
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// takeTurn continues after the survey. An op only waits here, where every cancellation still stops it.
func (j *Job) takeTurn(now time.Time) Command {
	if !j.TakesTurns || j.op.State != op.StateStarted {
		return j.lookAtTarget(now)
	}
	return j.enter(phaseTurn, TakeTurn{Node: j.run.survey.Node, Epoch: j.identity.Epoch})
}

// onTurn reads again whatever has gone out of date in the queue. That isn't the host's fault, so it costs the op no try.
func (j *Job) onTurn(now time.Time, in TurnTaken) Command {
	if in.NotNow != "" {
		return j.interrupted(now, in.NotNow)
	}

	if in.Waited {
		j.run.queuedAt = now
	}

	hasAgedInQueue := j.run.queuedAt.After(j.run.surveyedAt) && j.SurveyAge(now) > j.timing.StaleSurvey
	switch {
	case hasAgedInQueue:
		j.run.survey = nil
		return j.look(now)
	case in.Waited && j.isPermitOld(now):
		return j.enter(phaseLookPolicy, ReadPolicy{})
	}
	return j.lookAtTarget(now)
}

// SurveyAge returns the age of the oldest read about other guests on which the op relies.
func (j *Job) SurveyAge(now time.Time) time.Duration { return journal.Age(now, j.run.oldestRead) }

// heldUp continues an announced op that the ledger has held up. Only this job can send the request, and it hasn't.
//
// Turns spread a batch's announcements over so long that an election of the database is likely to catch one, and a tool can't submit an
// op again. So the op repeats its second look. It first checks for a cancellation that came too late for a void.
func (j *Job) heldUp(now time.Time, why string) Command {
	j.run.lookTries++
	if !j.TakesTurns || j.run.lookTries >= j.timing.LookTries {
		return j.interrupted(now, why)
	}
	return j.enter(phaseHeldUp, ReadLateNoes{Nonce: j.op.Nonce})
}

func (j *Job) onHeldUp(now time.Time, in LateNoesRead) Command {
	switch {
	case in.Err != nil:
		return j.heldUp(now, "writ can't check whether it was declined: "+in.Err.Error())
	case len(in.Noes) > 0:
		return j.fail(now, op.KindInterrupted, op.EffectNone, "it was declined"+op.NothingSent, nil)
	}
	return j.onTargetLocked(now, TargetLocked{})
}
