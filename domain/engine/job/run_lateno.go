package job

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// mayFollowLateNo reports whether the attempt must read the op's late noes. That read follows the claim: a no that it misses is newer
// than the claim, so its caller finds this attempt, and voids it or learns that it is too late.
func (j *Job) mayFollowLateNo() bool { return j.op.Attempt > 1 }

func (j *Job) onLateNoes(now time.Time, in LateNoesRead) Command {
	switch {
	case in.Err != nil:
		return j.interrupted(now, "writ can't check whether it was declined during an earlier attempt: "+in.Err.Error())
	case len(in.Noes) > 0:
		return j.fail(now, op.KindInterrupted, op.EffectNone, "it was declined during an earlier attempt"+op.NothingSent, nil)
	}
	return j.lockTarget()
}
