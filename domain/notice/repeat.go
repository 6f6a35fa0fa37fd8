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

var wordWithDigit = regexp.MustCompile(`\S*\d\S*`)

// causeOf omits what differs between attempts, such as tokens, tasks, ports and durations. A precondition only describes the target,
// so its numbers matter.
func causeOf(f *op.Failed) string {
	if f.Kind == op.KindPrecondition {
		return f.Cause()
	}
	return wordWithDigit.ReplaceAllString(f.Cause(), "")
}
