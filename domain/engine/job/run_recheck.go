package job

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Recheck repeats the second look. Call it on a copy of a job that is launching. It records and sends nothing: read only gets reads and pauses.
// It returns the time of its last look by the node's clock, or a *host.WithheldError if the request must not be sent.
//
// That time isn't recorded. So after a crash, recovery measures the delay of the task from the announced look.
func (j *Job) Recheck(now func() time.Time, read func(Command) Result) (nodeTime int64, _ error) {
	j.sub.BatchBegan = time.Time{} // share no old reads
	j.run.lookTries = 0

	cmd := j.onTargetLocked(now(), TargetLocked{})
	for {
		switch c := cmd.(type) {
		case Launch:
			return j.run.nodeTime, nil
		case Append: // after the announcement, the look can only propose a failure
			failure := j.pending.after.Failed
			return 0, &host.WithheldError{Why: failure.Message, Failure: failure}
		case Finish:
			return 0, &host.WithheldError{Why: "the target could not be checked again: " + c.Answer.Detail}
		}

		res := read(cmd)
		cmd = j.Step(now(), res)
	}
}

// onRechecked demands that the announcement is still true, because verification and recovery rely on it.
func (j *Job) onRechecked(now time.Time, in HostObserved) Command {
	if l := j.op.Launching; in.Request != l.Request || !slices.Equal(in.Seen.Volumes, l.Observed.Volumes) {
		return j.fail(now, op.KindPrecondition, op.EffectNone,
			"target: its node, state or disks changed after its announcement; nothing was sent", nil)
	}
	return j.announced(now)
}

func (j *Job) onWithheld(now time.Time, withheld *host.WithheldError) Command {
	if withheld.Failure == nil {
		return j.interrupted(now, withheld.Why)
	}

	failure := *withheld.Failure
	failure.Header = j.header(now)
	return j.record(phaseEnd, &failure)
}
