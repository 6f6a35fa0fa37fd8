package apiclient

import (
	"strings"

	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Readers quote a request's reason as its requester's words. So a command that copies another request's reason marks it.

// requestedAgain is the same mark as the web page's.
const requestedAgain = "Requested again: "

// RepeatedReason returns the reason of a request that replaces an earlier one.
func RepeatedReason(earlier string) string {
	return fitReason(requestedAgain + strings.TrimPrefix(earlier, requestedAgain))
}

// ReasonFromRemoval returns the reason of a request to destroy a guest early, if its requester has given none.
func ReasonFromRemoval(removal signedop.Document) string {
	reason := request.NoReason + "; removed by " + removal.RequestedBy
	if removal.Reason != request.NoReason {
		reason += ": " + removal.Reason
	}
	return fitReason(reason)
}

func fitReason(reason string) string {
	if len(reason) <= signedop.MaxReasonBytes {
		return reason
	}
	return text.Clip(reason, signedop.MaxReasonBytes-len("…"))
}
