package journal

import (
	"context"
	"time"
)

// A Clock tells the time and lets it pass.
type Clock interface {
	Now() time.Time
	// Wait returns after d, or earlier with the context's error.
	Wait(ctx context.Context, d time.Duration) error
}

// Age returns the time since then by the wall clock or the monotonic clock, whichever is longer: the latter
// stops while the machine sleeps, and the former may have been set back. If it was set back beyond since, the
// result is negative.
func Age(now, since time.Time) time.Duration {
	age, byWall := now.Sub(since), now.Round(0).Sub(since.Round(0))
	if byWall < 0 {
		return byWall
	}
	return max(age, byWall)
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Intervals are the timeouts and backoffs of jobs.
type Intervals struct {
	// AppendRetry is the first pause before an append of unknown outcome is
	// repeated; it doubles up to AppendRetryMax.
	AppendRetry, AppendRetryMax time.Duration
	// HostRetry is the first pause after the host didn't answer; it doubles up to HostRetryMax.
	HostRetry, HostRetryMax time.Duration
	// FindTries is how often recovery looks for a task before it raises the fence, and again afterwards. A
	// task can run for some seconds before it is listed. The same applies before people's resolution "no
	// effect".
	FindTries int
	// LookTries is how often the look right before a launch is tried.
	LookTries int
	// Poll is the first pause between two polls of a running task; it doubles up to PollMax.
	Poll, PollMax time.Duration
	// StaleLook is how old the last look at the target may be at launch. Together with the time for a
	// connection, it must be shorter than maxTaskDelay in package job.
	StaleLook time.Duration
	// StaleSurvey is how old the survey may be when the last look begins. In a large cluster, it takes many
	// seconds to find out who else uses the target's disks.
	StaleSurvey time.Duration
	// LiftFence is how long a guest stays protected after its node has refused the token of a lost call. It
	// must be longer than any daemon of the host holds an accepted request. 0 leaves the protection to people.
	LiftFence time.Duration
}

// DefaultIntervals suits a Proxmox VE cluster on a local network.
func DefaultIntervals() Intervals {
	return Intervals{
		AppendRetry: 20 * time.Millisecond, AppendRetryMax: 5 * time.Second,
		HostRetry: 250 * time.Millisecond, HostRetryMax: 30 * time.Second,
		FindTries: 6, LookTries: 4,
		Poll: 100 * time.Millisecond, PollMax: 2 * time.Second,
		StaleLook: 6 * time.Second, StaleSurvey: 30 * time.Second, LiftFence: 5 * time.Minute,
	}
}
