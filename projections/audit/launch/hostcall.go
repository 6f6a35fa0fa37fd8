package launch

import (
	"net/url"

	"github.com/writ-pve/writ/domain/op"
)

// A host-call is the exception to this package's rules. People sign its request itself, and its caller sends it. The audit
// checks that the announced request is the signed one, and that the old values held. It can't check what the host did, and
// neither did the service.

// callMismatch is CompareRequest for a host-call, which may only add the digest of the last look to what was signed.
func callMismatch(in op.Intent, l *op.Launching) op.Obstacle {
	sent, err := url.ParseQuery(l.Request.Query)
	if digests := sent["digest"]; len(digests) == 1 && digests[0] == l.Observed.Digest {
		sent.Del("digest")
	}
	if err == nil && l.Request.Method+" "+l.Request.Path == in.Params.Call && sent.Encode() == in.Params.Form {
		return op.Obstacle{}
	}
	return op.Becausef("%s %s, where %s?%s was ordered", l.Request.Method, l.Request.URI(), in.Params.Call, in.Params.Form)
}

func oldValuesHold(in op.Intent, seen op.Observed) []Difference {
	return want(seen.Old == in.Params.Old, "the old values "+in.Params.Old, "the values "+seen.Old)
}

// StartedByCaller is StartedBy for a host-call, whose task belongs to its caller.
func StartedByCaller(in op.Intent, r *op.TaskRunning) bool {
	task, ok := parseUPID(r.UPID)
	return ok && task.user == in.Params.Caller && !r.Adopted
}
