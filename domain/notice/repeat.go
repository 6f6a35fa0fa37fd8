package notice

import (
	"regexp"

	"github.com/writ-pve/writ/domain/op"
)

// AfterFailure keeps the notice of a failure from people if it had no effect, and the writ's previous failure had the same cause.
// n and previous may be nil.
func AfterFailure(n *Notice, failure, previous *op.Failed) *Notice {
	if n != nil && previous != nil && failure.Effect == op.EffectNone {
		n.failedBefore = failure.Kind == previous.Kind && failure.Reason == previous.Reason && causeOf(failure) == causeOf(previous)
	}
	return n
}

// perAttempt matches what differs between attempts with one cause. Other digits matter, such as those in pve2 or in a status.
var perAttempt = regexp.MustCompile(`UPID:\S+` +
	`|[0-9a-f]{16,}(-\d+)?` + // an attempt or its token
	`|\d{4}-\d\d-\d\d[T ][\d:.]+` + // a time
	`|\b([\d.]+(h|m|s|ms|µs|ns))+\b` + // a duration
	`|(:|\.tmp\.)\d+`) // a port, or the process in the name of a temporary file

// causeOf omits what differs between attempts. A precondition only describes the target, so all of it matters.
func causeOf(f *op.Failed) string {
	if f.Kind == op.KindPrecondition {
		return f.Cause()
	}
	return perAttempt.ReplaceAllString(f.Cause(), "")
}
