package job

import "github.com/writ-pve/writ/domain/op"

// A Stage is a part of a job, and shows where its time went. The first ones are the steps in
// docs/architecture.md.
type Stage string

// Stage returns the job's present stage.
func (j *Job) Stage() Stage {
	switch j.phase {
	case phaseDedupe, phaseNewNonce:
		return "dedupe"
	case phaseGatePolicy, phaseGateStanding, phaseGateGuestRecord, phaseGateStopOp, phaseGateFacts:
		return "gate"
	case phaseReserve, phaseClaim:
		return "claim"
	case phaseLock, phaseReadAfterLock:
		return "target lock"
	case phaseLookPolicy, phaseLookStanding, phaseLookGuestRecord, phaseLookFacts, phaseLookTarget:
		return "second look"
	case phaseAnnounce, phaseReread, phaseNewWaits, phaseLastStanding:
		return "announce"
	case phaseLaunch:
		return "launch"
	case phaseRunning:
		return "running"
	case phaseFollow:
		return "follow"
	case phaseProbe, phaseProbeFenced:
		return "verify"
	case phaseFind, phaseTake:
		return "find task"
	case phaseFence, phaseFenced:
		return "fence"
	case phaseLift, phaseReleased:
		return "lift fence"
	case phaseRefusal, phaseReadContested, phaseOvertaken, phaseEnd, phaseDone:
		return "end"
	}
	return ""
}

// Nonce returns the op's nonce; empty if it has none yet. Until the op is claimed, it is unverified.
func (j *Job) Nonce() op.Nonce {
	if j.op.Nonce == "" && j.run.unverified != nil {
		return j.run.unverified.Nonce()
	}
	return j.op.Nonce
}
