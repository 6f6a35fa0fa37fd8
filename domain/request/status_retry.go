package request

import (
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// retryAdvice says how to run a failed order again. It is empty if the order had an effect, or if people have said no.
func (in *Streams) retryAdvice(s *Status) string {
	if s.Effect != op.EffectNone || s.LateNo != nil {
		return ""
	}

	step := in.retryStep(s)
	evidence := in.Op.Failed.Evidence
	switch {
	case step == "":
		return ""
	case evidence != nil && op.DecodeObstacles(evidence.Reasons).Has(op.FieldExpect):
		return "The target is no longer what was ordered. Only if you still mean it, request or sign the operation again"
	case in.Op.Fenced != nil && in.Op.Released == nil:
		return "Wait until writ recovery ls no longer lists it, and " + step
	}
	return "Remove the cause, and " + step
}

func (in *Streams) retryStep(s *Status) string {
	const newRequest = "make a new request"

	switch {
	case s.Guest == bin.StateStranded && s.ReplacedBy == "":
		return newRequest
	case s.Guest != "", s.Class.Recycles(): // the recycle bin decides what follows
		return ""
	case s.Class.About().SubmittedByCaller:
		return "repeat the call at the gateway. It needs a new approval"
	case s.StandingOrder != "" || len(s.ApprovedBy) == 0:
		return "repeat the call that ordered it"
	case in.ranAsRequested():
		return newRequest
	}
	return "submit the same file again"
}

// ranAsRequested reports whether the op has run the document of a request, and not a file.
func (in *Streams) ranAsRequested() bool {
	return in.Request.Made != nil && in.Op.Payload == in.Request.Made.DocumentSHA256
}

// repeatWarning says who can run a failed op again with the approvals that it already has.
func (in *Streams) repeatWarning(expires time.Time) string {
	until := expires.UTC().Format(time.RFC3339)
	if !in.ranAsRequested() {
		return "The file is valid until " + until + ", so it can run again if any caller submits it. "
	}
	return "A new request needs a new approval. This one stays approved until " + until +
		", but it can run again only if its requester repeats the same call at the gateway, or a program submits its signed writ. "
}
