package job

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A host-call takes the same steps as other ops, with three exceptions. Only its caller can submit it, because it is sent with
// that credential. The host's answer or task is the result, as writ has no probe for it. And people settle a lost reply, because
// writ can't revoke the caller's credential to fence it.

// unmetByCall returns why a host-call must not be sent, beyond the preconditions of its target.
func (j *Job) unmetByCall(seen op.Observed) (why op.Obstacles) {
	if !j.sub.Intent.About().CarriesCall {
		return nil
	}

	if seen.Found && seen.Old != j.sub.Intent.Params.Old {
		why = append(why, op.Obstaclef(op.FieldExpect+".old", "the values that the call replaces have changed since people signed it"))
	}

	for _, other := range j.run.guestRecord.Others {
		if other.InBin() {
			why = append(why, op.Obstaclef("set_aside", "%s is in the recycle bin: keep it first", other.Name()))
		}
	}
	return why
}

// endCall ends a host-call by what the host has said about it.
func (j *Job) endCall(now time.Time) Command {
	said := j.taskOutcome()
	switch {
	case host.Succeeded(j.task.exitStatus):
		return j.record(phaseEnd, &op.Succeeded{
			Header: j.header(now), ExitStatus: j.task.exitStatus,
			Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{said, op.NotVerified}},
		})
	case j.task.ended:
		return j.fail(now, op.KindTaskFailed, op.EffectUnknown, fmt.Sprintf("%s; %s", said, op.NotVerified), nil)
	}
	return j.indeterminate(CauseNoHistory, said+", so people must settle it")
}

// lostCallReason is why recovery leaves an announced host-call to people.
const lostCallReason = "the host's answer to the call is lost, " +
	"and writ can neither fence the call nor verify its effect: look at the host, and settle it"
