package job

import "time"

// steps is the path of an op, from its submission to its end:
//
//	started -> launching -> task-running -> succeeded or failed
//
// A row names a phase, its stage in docs/architecture.md, and its handler. The handler gets the result of the last command, and
// returns the next command. An op skips the rows that don't concern it. Before the claim, any row can reject the submission. After the
// claim, any row can record a failure or leave the op to recovery.
var steps = [...]step{
	// Has the nonce run already?
	phaseDedupe: on("dedupe", (*Job).onDedupeRead),

	// May the op run?
	phaseGatePolicy:      on("gate", (*Job).onGatePolicy),
	phaseGateGuestRecord: on("gate", (*Job).onGateGuestRecord), // from the recycle bin
	phaseGateStanding:    on("gate", (*Job).onGateStanding),    // under a standing order
	phaseGateStopOp:      on("gate", (*Job).onStopOpRead),      // after a shutdown
	phaseGateFacts:       on("gate", (*Job).onGateFacts),
	phaseGateBackup:      on("gate", (*Job).onGateBackup),     // if the policy demands one
	phaseNewNonce:        on("dedupe", (*Job).onNewNonceRead), // without a writ

	// State started: OpStarted claims the nonce. From here on, the op is in flight.
	phaseReserve: on("claim", (*Job).onReserved),
	phaseClaim:   onceDurable("claim", (*Job).onClaimed),
	phaseLateNo:  on("claim", (*Job).onLateNoes), // from the second attempt on
	phaseLock:    on("target lock", (*Job).onTargetLocked),

	// May it still run, and is the target the one that people signed for?
	phaseLookPolicy:      on("second look", (*Job).onLookPolicy),
	phaseLookStanding:    on("second look", (*Job).onLookStanding),
	phaseLookGuestRecord: on("second look", (*Job).onLookGuestRecord),
	phaseLookFacts:       on("second look", (*Job).onLookFacts),
	phaseLookBackup:      on("second look", (*Job).onLookBackup),
	phaseLookTarget:      on("second look", (*Job).onObserved),   // twice: the survey, and the last look
	phaseTurn:            on("second look", (*Job).onTurn),       // between those two
	phaseLastPolicy:      on("second look", (*Job).onLastPolicy), // has the policy just changed?

	// State launching: OpLaunching announces the call. Then the call is sent, once.
	phaseAnnounce:     onceDurable("announce", (*Job).onAnnouncementRecorded),
	phaseReread:       on("announce", (*Job).onReread),       // if the append took several tries
	phaseNewWaits:     on("announce", (*Job).onNewWaits),     // has a guest just entered the recycle bin?
	phaseLastStanding: on("announce", (*Job).onLastStanding), // was the standing order just voided or frozen?
	phaseHeldUp:       on("announce", (*Job).onHeldUp),       // if the ledger has delayed an op that takes turns
	phaseLaunch:       on("launch", (*Job).onLaunch),

	// State task-running: OpTaskRunning names the host's task. When that has ended, the target shows its effect.
	phaseRunning: onceDurable("running", (*Job).onRunning),
	phaseFollow:  on("follow", (*Job).onTask),
	phaseProbe:   on("verify", (*Job).onProbe),

	// State succeeded or failed: OpSucceeded or OpFailed ends the attempt.
	phaseEnd: onceDurable("end", (*Job).onEnded),

	// A recovery finds the task or raises a fence, and joins the steps above at phaseRunning or later.
	phaseRelock:        on("target lock", (*Job).onRelocked),
	phaseReadAfterLock: on("target lock", (*Job).onReadAfterLock),
	phaseFind:          on("find task", (*Job).onTasksFound),
	phaseTake:          on("find task", (*Job).onTaskTaken),
	phaseFence:         on("fence", (*Job).onFenced),
	phaseFenced:        onceDurable("fence", (*Job).onFenceRecorded),
	phaseProbeFenced:   on("verify", (*Job).onProbeOrSearch),

	// A lift removes the protection that a fence has left.
	phaseReadBeforeLift: on("target lock", (*Job).onReadBeforeLift),
	phaseLift:           on("remove the protection", (*Job).onFenceLifted),
	phaseReleased:       onceDurable("remove the protection", (*Job).onEnded),

	// The other ways to end.
	phaseRefusal:       on("end", (*Job).onRefusalRecorded), // a refusal or a contested task goes into the gate's stream
	phaseOvertaken:     on("end", (*Job).onOvertaken),       // another writer has the op
	phaseReadContested: on("end", (*Job).onContestRead),     // the same, after the host has started our task
	phaseDone:          {stage: "end"},
}

// A step is a row of the table.
type step struct {
	stage  Stage
	handle func(*Job, time.Time, Result) Command
}

// on returns a step that handles results of type R.
func on[R Result](stage Stage, handle func(*Job, time.Time, R) Command) step {
	return step{stage, func(j *Job, now time.Time, in Result) Command {
		if in, ok := in.(R); ok {
			return handle(j, now, in)
		}
		return j.unexpected(in)
	}}
}

// onceDurable returns the step that continues when its event is on record.
func onceDurable(stage Stage, then func(*Job, time.Time) Command) step {
	return on(stage, func(j *Job, now time.Time, in AppendDone) Command { return j.onAppend(now, in, then) })
}

// A phase is the step whose result a job is waiting for.
type phase uint8

const (
	phaseDedupe phase = iota + 1
	phaseGatePolicy
	phaseGateGuestRecord
	phaseGateStanding
	phaseGateStopOp
	phaseGateFacts
	phaseGateBackup
	phaseNewNonce
	phaseReserve
	phaseClaim
	phaseLateNo
	phaseLock
	phaseLookPolicy
	phaseLookStanding
	phaseLookGuestRecord
	phaseLookFacts
	phaseLookBackup
	phaseLookTarget
	phaseTurn
	phaseLastPolicy
	phaseAnnounce
	phaseReread
	phaseNewWaits
	phaseLastStanding
	phaseHeldUp
	phaseLaunch
	phaseRunning
	phaseFollow
	phaseProbe
	phaseEnd
	phaseRelock
	phaseReadAfterLock
	phaseFind
	phaseTake
	phaseFence
	phaseFenced
	phaseProbeFenced
	phaseReadBeforeLift
	phaseLift
	phaseReleased
	phaseRefusal
	phaseOvertaken
	phaseReadContested
	phaseDone
)
