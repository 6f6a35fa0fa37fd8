package job

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func (j *Job) document() signedop.Document { return j.authentic.Document() }

// onTargetLocked begins the second look. While the op waited, policy, time and target may have changed.
func (j *Job) onTargetLocked(now time.Time, in TargetLocked) Command {
	if j.recovering {
		return j.recoverOnTargetLocked(in)
	}
	switch {
	case in.Blocked != "":
		return j.fail(now, op.KindPrecondition, op.EffectNone, "target: "+in.Blocked+"; nothing was sent", nil)
	case in.Stopping:
		return j.interrupted(now, "the service is stopping")
	case in.NotNow != "":
		return j.interrupted(now, in.NotNow)
	}
	j.backup = nil // it may have been deleted since
	return j.to(phaseLookPolicy, ReadPolicy{})
}

// interrupted ends an attempt for a temporary reason, such as a host that does not answer. The same writ may
// run later.
func (j *Job) interrupted(now time.Time, why string) Command {
	return j.fail(now, op.KindInterrupted, op.EffectNone, why+"; nothing was sent. "+j.again(), nil)
}

// onLookPolicy takes the newest policy. Once the facts are read, Permit repeats every check with it.
func (j *Job) onLookPolicy(now time.Time, in PolicyRead) Command {
	if in.Err != nil {
		return j.lookAgain(now, "no policy can be applied", in.Err)
	}
	j.policy = in.Policy
	if j.standing() {
		return j.to(phaseLookStanding, j.readStanding())
	}
	return j.readStay(now)
}

func (j *Job) onLookFacts(now time.Time, in FactsRead) Command {
	if in.Err != nil {
		return j.lookAgain(now, "the host could not be asked about the target", in.Err)
	}
	if find := j.findBackup(now, &in.Facts); find != nil {
		return find
	}
	if d := gate.Permit(now, j.policy, j.who.Site, j.authentic, in.Facts); !d.Allowed() {
		return j.refuseLate(now, d)
	}
	j.facts, j.permitted = in.Facts, now
	return j.look(now)
}

// look surveys the target and everything around it, which can take long, and then takes a last look
// at the target itself. Between the survey and the launch, another guest can be given one of the
// target's disks unnoticed. The target can only change unnoticed after the last look.
func (j *Job) look(now time.Time) Command {
	a := j.attempt()
	if j.survey == nil {
		j.surveyed, j.oldestRead = now, now.Add(-j.sharedFor(now))
		return j.to(phaseLookTarget, Observe{Attempt: a, Since: j.oldestRead})
	}
	// The age counts from the oldest read that the survey may have shared. So sharing doesn't extend the limit.
	if age := journal.Age(now, j.oldestRead); age > j.timing.StaleSurvey || journal.Age(now, j.surveyed) < 0 {
		j.survey = nil
		return j.tooSlow(now, "finding out who else uses the target's disks", age, j.timing.StaleSurvey)
	}
	known := *j.survey
	if known.NodeTime != 0 {
		known.NodeTime += int64(journal.Age(now, j.surveyed).Round(time.Second) / time.Second)
	}
	a.Survey, j.lookFrom = &known, now
	return j.to(phaseLookTarget, Observe{Attempt: a})
}

// sharedFor returns how old the reads may be that a new survey takes from others. They must have begun after the op's batch, and
// so after its approvals, and leave half of StaleSurvey for the survey itself. A second try shares no old reads, so that a slow
// cluster gets all of that time.
func (j *Job) sharedFor(now time.Time) time.Duration {
	if j.sub.BatchBegan.IsZero() || j.lookTries > 0 {
		return 0
	}
	return max(0, min(journal.Age(now, j.sub.BatchBegan), j.timing.StaleSurvey/2))
}

// refuseLate ends an attempt that the gate no longer allows.
func (j *Job) refuseLate(now time.Time, d gate.Decision) Command {
	return j.put(phaseEnd, &op.Failed{
		Header: j.header(now), Kind: op.KindRefused, Reason: string(d.Reason), Effect: op.EffectNone, Message: journal.FitText(d.Detail),
	})
}

// lookAgain repeats the second look a few times, from the policy on, which may have changed meanwhile.
// Nothing has been sent, so giving up is safe: the effect is none, and the caller may deliver the writ
// again.
func (j *Job) lookAgain(now time.Time, what string, err error) Command {
	if j.lookTries++; j.lookTries >= j.timing.LookTries {
		return j.interrupted(now, fmt.Sprintf("%s, tried %d times: %v", what, j.lookTries, err))
	}
	j.phase, j.tries = phaseLookPolicy, j.lookTries-1
	return j.pause(j.timing.HostRetry, j.timing.HostRetryMax, ReadPolicy{})
}

func (j *Job) onObserved(now time.Time, in HostObserved) Command {
	intent := j.sub.Intent
	switch {
	case in.NoExecutor && in.Err != nil:
		return j.fail(now, op.KindNoExecutor, op.EffectNone, in.Err.Error()+"; nothing was sent", nil)
	case in.NoExecutor:
		return j.fail(now, op.KindNoExecutor, op.EffectNone,
			fmt.Sprintf("this service has no executor for class %s; nothing was sent", intent.Class), nil)
	case in.Err != nil:
		j.survey = nil // the target may have changed since
		return j.lookAgain(now, "the target could not be looked at", in.Err)
	}
	if v := in.Seen.Volume; j.MayWait && v != nil && v.VMID != 0 && v.VMID != j.ownerOfTarget() {
		j.owner = v.VMID // its name doesn't show that
		return j.to(phaseLookPolicy, ReadPolicy{})
	}
	if why := j.unmet(in.Seen); len(why) > 0 {
		if len(j.unmet(atWork(in.Seen))) == 0 {
			return j.interrupted(now, strings.Join(why, "; "))
		}
		text := strings.Join(why, "; ")
		if news := host.OtherGuest(j.document().Expect, in.Seen); news != "" {
			text = news + "; " + text
		}
		return j.fail(now, op.KindPrecondition, op.EffectNone, text, &op.Evidence{Effect: op.EffectNone, Reasons: why})
	}
	if j.survey == nil {
		j.survey = &in.Seen
		if journal.Age(now, j.permitted) > j.timing.StaleLook/2 {
			return j.to(phaseLookPolicy, ReadPolicy{}) // policy and facts may have changed meanwhile
		}
		return j.look(now)
	}
	if age := j.lookAge(now); age > j.timing.StaleLook {
		return j.tooSlow(now, "the last look at the target", age, j.timing.StaleLook)
	}
	j.survey = nil
	j.nodeTime = in.Seen.NodeTime
	if in.Seen.Disks != nil {
		j.volumes = &op.VolumesSeen{Header: j.header(now), Node: in.Seen.Node, DisksSeen: *in.Seen.Disks}
	}
	return j.put(phaseAnnounce, &op.Launching{
		Header: j.header(now),
		Node:   in.Seen.Node, Credential: in.Credential, Request: in.Request, Observed: in.Seen.ForRecord(intent, j.lookFrom, now),
		PolicySerial: j.policy.Serial(), Facts: j.facts.ForRecord(),
	})
}

func (j *Job) tooSlow(now time.Time, what string, age, allowed time.Duration) Command {
	return j.lookAgain(now, "the host is slow or busy", fmt.Errorf("%s took %s, %s are allowed", what, age.Round(time.Millisecond), allowed))
}

// atWork returns the observation as if the node were online and the cluster quorate. What is still unmet
// then isn't temporary.
func atWork(seen op.Observed) op.Observed {
	seen.NodeOnline, seen.Quorate = true, true
	return seen
}

// onReread continues after an announcement that took several tries. It may have been on record since the
// first one, because a store confirms a repeated append even if other writers have appended since. They may
// have concluded that nothing was sent, and then nothing may be.
func (j *Job) onReread(now time.Time, in OpRead) Command {
	switch {
	case in.Err != nil:
		return j.rereadFailed(in.Err, "the announcement is on record, but its stream can't be read; nothing was sent")
	case in.Op.Tail != j.op.Tail:
		return j.indeterminate("another writer has moved the op on since it was announced; nothing was sent by this one")
	}
	return j.announced(now)
}

// launch sends the request, which is now durably announced. If the process dies here, recovery finds the op
// launching and asks the host what happened. It never sends the request again.
func (j *Job) launch(now time.Time) Command {
	// The announcement may have taken long, and the target may have changed since the last look. Only this
	// job can send the request, and it hasn't. So the effect is certainly none.
	if age := j.lookAge(now); age > j.timing.StaleLook || age < 0 {
		return j.interrupted(now, fmt.Sprintf("the last look at the target was %s old when the announcement was on record, %s are allowed",
			age.Round(time.Millisecond), j.timing.StaleLook))
	}
	if exp := j.document().ExpiresAt; !j.op.Started.Keyless && !now.Before(exp) {
		return j.refuseLate(now, gate.Refuse(gate.Expired,
			fmt.Sprintf("expires_at: %s passed before launch; nothing was sent", exp.Format(time.RFC3339))))
	}
	return j.to(phaseLaunch, Launch{Attempt: j.attempt(), Announced: j.op.Launching, Epoch: j.who.Epoch})
}

// lookAge is how long ago the last look at the target began.
func (j *Job) lookAge(now time.Time) time.Duration { return journal.Age(now, j.lookFrom) }

func (j *Job) onLaunch(now time.Time, in LaunchDone) Command {
	switch {
	case in.NotSent != "":
		return j.interrupted(now, in.NotSent)
	case in.Err == nil:
		// The host has accepted the request. If this append is never made, recovery finds the task by the
		// announcement.
		j.found = in.UPID
		return j.put(phaseRunning, &op.TaskRunning{Header: j.header(now), UPID: in.UPID})
	case host.IsUnreached(in.Err):
		return j.interrupted(now, "the host could not be reached: "+in.Err.Error())
	case host.IsDefinite(in.Err):
		return j.fail(now, op.KindRejected, op.EffectNone, "the host refused and started nothing: "+in.Err.Error(), nil)
	case j.isHostCall() && host.IsAnswered(in.Err):
		return j.fail(now, op.KindTaskFailed, op.EffectUnknown, "the host answered with an error: "+in.Err.Error()+"; "+op.NotVerified, nil)
	default:
		// Nothing is proven, so nothing is recorded. The op stays launching until recovery finds out.
		return j.indeterminate("the request was sent and its outcome is unknown: " + in.Err.Error())
	}
}

// indeterminate ends the job, and leaves the op to recovery.
func (j *Job) indeterminate(detail string) Command {
	a := AnswerFor(&j.op)
	a.Outcome = Indeterminate
	a.Detail = detail + ". It is not sent again; it waits for recovery"
	return j.finish(a)
}

// fail ends the attempt on record.
func (j *Job) fail(now time.Time, kind op.FailureKind, effect op.Effect, message string, seen *op.Evidence) Command {
	f := &op.Failed{Header: j.header(now), Kind: kind, Effect: effect, Message: journal.FitText(message), LogTail: j.log}
	if seen != nil {
		fit := evidence(*seen)
		f.Evidence = &fit
	}
	return j.put(phaseEnd, f)
}

func evidence(e op.Evidence) op.Evidence {
	return op.Evidence{Effect: e.Effect, Reasons: journal.FitLines(e.Reasons)}
}

func (j *Job) attempt() host.Attempt {
	earlier := j.op.Launches
	if n := len(earlier); n > 0 && earlier[n-1] == j.op.Attempt {
		earlier = earlier[:n-1] // this attempt is announced by now
	}
	doc := j.document()
	if s := j.op.Started; s != nil && s.Keyless {
		doc.ExpiresAt = s.At.Add(KeylessLife).Truncate(time.Second)
	}
	return host.Attempt{
		Nonce: j.op.Nonce, Number: j.op.Attempt, Intent: j.sub.Intent, Earlier: earlier, ExpiresAt: doc.ExpiresAt,
		Planned: doc.Expect.Plan != "", OffSince: j.offSince, Caller: j.sub.Caller,
	}
}

// KeylessLife is how long after its claim an unsigned op can be launched.
const KeylessLife = time.Hour

const (
	// promptTask is how long after the last look a task may begin and still count as acting on that target.
	// Within seconds, a VMID or volume name can be reused, and a delayed request acts on the new one.
	promptTask = 10 * time.Second
	// clocksApart is the maximum clock skew in records of versions that didn't compare clocks at each look.
	// They launched nothing with more.
	clocksApart = 30 * time.Second
)

// beganTooLate returns why the task may have acted on another target than the announced one; empty if it
// can't have, or if its start is unknown.
func (j *Job) beganTooLate(f host.Finding) string {
	if !f.IdentityUnproven || j.began.IsZero() {
		return ""
	}
	looked, most := j.lastLook()
	if f.Looked.After(looked) {
		looked, most = f.Looked, promptTask
	}
	late := j.began.Sub(looked)
	if late <= most {
		return ""
	}
	return fmt.Sprintf("it began %s after the last look at the target, so the request was held up on its way: what it found there may have been another one by then, "+
		"which is lost. Compare the task's log, and who had the name at %s, with what was announced", late.Round(time.Second), j.began.UTC().Format(time.RFC3339))
}

// lastLook returns when the last look at the target began, at the earliest, and how long after that the
// task may have begun, by its node's clock.
func (j *Job) lastLook() (looked time.Time, most time.Duration) {
	l, running := j.op.Launching, j.op.Running
	// A recovery has only the record, which omits the node's time if the clocks agreed.
	if seen := cmp.Or(j.nodeTime, l.Observed.NodeTime); seen != 0 {
		return time.Unix(seen, 0), promptTask
	}
	earliest := l.At.Add(-j.timing.StaleLook) // of an older one nothing is launched
	if claimed := j.op.Started.At; earliest.Before(claimed) {
		earliest = claimed
	}
	if running != nil && !running.Adopted && running.At.Sub(earliest) <= promptTask {
		// The host only returns a task once it has begun. So the service's clock alone shows that it began in
		// time.
		return l.At, promptTask + clocksApart
	}
	return earliest, promptTask - op.ClocksAgree
}
