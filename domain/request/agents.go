package request

import "time"

// A request by an AI agent changes nothing on the host before a person has approved it: agents can be misled, and a guest in the
// recycle bin no longer starts at boot. So its guest is put there with the first approval, and its document expires late enough
// for that.

// firstApproval is how long people have for the first approval of such a request.
const firstApproval = 24 * time.Hour

const (
	untilApproved = "the guest goes into the recycle bin with the first approval. Without one, this request ends after a day"
	notApproved   = "no one approved it within a day"
)

// isUnapproved reports whether an agent's request still needs its first approval before its guest may go into the recycle bin.
func (h History) isUnapproved() bool { return h.inBin() && h.Made.ByAgent && len(h.Approvals) == 0 }
