package outside

import "github.com/writ-pve/writ/domain/op"

// StartedBy reports whether an op with these events has started the task, or may have: the host's reply can be lost.
// Without a UPID, it reports whether the op may have destroyed the guest since Began.
func (t Task) StartedBy(events []op.Event) bool {
	open := false // a request was sent, and its task isn't known
	for _, event := range events {
		switch e := event.(type) {
		case *op.Launching:
			if t.UPID == "" {
				open = !e.At.Before(t.Began.Add(-clocksApart))
			} else {
				open = e.Credential == t.User
			}
		case *op.TaskRunning:
			if t.UPID != "" && e.UPID == t.UPID {
				return true
			}
			open = open && (t.UPID == "" || e.UPID == "")
		case *op.Failed:
			open = open && e.Effect != op.EffectNone && !t.followsSettlement(e.Header, e.Resolution)
		case *op.Succeeded:
			open = open && !t.followsSettlement(e.Header, e.Resolution)
		}
	}
	return open
}

// followsSettlement reports whether the task began after people had settled an op. With a token that all ops share, such an op would
// otherwise explain every later task on its target.
func (t Task) followsSettlement(end op.Header, by *op.Resolved) bool {
	return by != nil && t.UPID != "" && t.Began.After(end.At.Add(clocksApart))
}
