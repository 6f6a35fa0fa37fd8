package change

import (
	"strconv"

	"github.com/writ-pve/writ/internal/text"
)

// A Refusal is an attempt that the gateway refused, or a sign-in that failed.
type Refusal struct {
	Call

	Status int // of the answer
	Reason string
}

// Authenticated reports whether the host had accepted the caller's credential. Otherwise Call.User is only a claim.
func (r Refusal) Authenticated() bool { return r.Status != 401 }

// Counted returns the number of refusals that an entry of the kind MoreDenied stands for; 0 for other entries.
func (e Entry) Counted() int {
	if e.Kind != MoreDenied {
		return 0
	}
	n, _ := strconv.Atoi(e.Text) // audits report altered lines
	return n
}

// MoreText describes refusals that were only counted.
func MoreText(n int) string {
	if n == 1 {
		return "1 more attempt was refused within a minute"
	}
	return text.Count(n, "more attempt was", "more attempts were") + " refused within a minute"
}
