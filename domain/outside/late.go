package outside

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

// Contradicts returns the attempt whose token has started the task, if that attempt had ended without the task. events are those of
// the attempt's op. The task must be one of [Tasks.OfAttempts], so it may have had an effect.
func (t Task) Contradicts(events []op.Event) (attempt op.Header, isLate bool) {
	var launch *op.Launching
	hasOtherTask := false
	for _, event := range events {
		// A restored ledger announces the token of a lost attempt again. That attempt's task is older than the announcement.
		if l, ok := event.(*op.Launching); ok && l.Credential == t.User && t.beganAfter(l.At.Add(-clocksApart), l) {
			launch = l
		}
		if launch == nil || op.HeaderOf(event).OpID != launch.OpID {
			continue
		}

		if t.Starts && launch.Class != op.GuestStart { // a restore or rollback ends with it, and that task is judged by itself
			return op.Header{}, false
		}

		switch e := event.(type) {
		case *op.TaskRunning:
			if e.UPID == t.UPID {
				return op.Header{}, false
			}
			hasOtherTask = e.UPID != "" // a settlement as done records this event without a task
		case *op.Succeeded:
			return launch.Header, !hasOtherTask && e.Resolution != nil && t.beganAfter(e.At, launch)
		case *op.Failed:
			return launch.Header, t.contradictsFailure(e, launch, hasOtherTask)
		}
	}
	return op.Header{}, false // recovery still searches for the task
}

func (t Task) contradictsFailure(e *op.Failed, launch *op.Launching, hasOtherTask bool) bool {
	if hasOtherTask {
		// The call was delivered twice. The probe has seen the tasks that began before the attempt's end.
		return e.Effect == op.EffectNone && t.Failed == "" && t.beganAfter(e.At, launch)
	}

	isRejection := e.Kind == op.KindRejected && t.Failed != "" // the host has answered the call with this task's error
	deniesIt := e.Effect == op.EffectNone && !isRejection
	return deniesIt || (e.Resolution != nil && t.beganAfter(e.At, launch))
}

// beganAfter reports whether the task began after a time on writ's clock. The node dates its tasks in whole seconds, by its own clock.
func (t Task) beganAfter(at time.Time, launch *op.Launching) bool {
	if onNode := launch.Observed.NodeTime; onNode != 0 { // the clocks disagreed
		at = at.Add(time.Unix(onNode, 0).Sub(launch.At))
	}
	return !t.Began.Before(at.Truncate(time.Second))
}

// A LateCall is a contested task with its op. The op's fields are empty if the record doesn't show them.
type LateCall struct {
	op.Contested

	Nonce  op.Nonce  `json:"nonce,omitempty"`
	Class  op.Class  `json:"class,omitempty"`
	Target op.Target `json:"target,omitzero"`
	Name   string    `json:"name,omitempty"` // of a guest
}

// String describes the call for people. It names no user, because the call was writ's own.
func (c LateCall) String() string {
	what := "operation " + cmp.Or(c.Nonce.Short(), c.NonceShort)
	if g := c.Target.Guest; g != nil {
		what = fmt.Sprintf("the %s of %s (%d)", c.Class, cmp.Or(c.Name, "guest"), g.VMID)
	} else if c.Class != "" {
		what = fmt.Sprintf("the %s of %s", c.Class, c.Target)
	}
	return "A delayed call for " + what + " " + op.LateCallText
}

// Matches is [Destroyed.Matches] for a late call. Its outcome is unknown, and it has no user.
func (c LateCall) Matches(q *change.Query) bool {
	return matches(q, c.Target, change.Change{
		At: c.At, Call: change.Call{Name: c.String()}, Outcome: change.Unknown, Result: change.Result{Task: c.UPID},
	})
}
