package request

import (
	"regexp"
	"strings"
)

// A Click is what a person did in the host's own page. A signed document holds it only at the start of its reason, so these
// words are part of the format.
type Click struct {
	Person string
	Button string // such as Remove; empty for a host-call
}

// String returns the start of the reason. The person's address and further sentences may follow.
func (c Click) String() string {
	if c.Button == "" {
		return c.Person + " asked for this in Proxmox VE"
	}
	return c.Person + " clicked " + c.Button + " in Proxmox VE"
}

var clickForm = regexp.MustCompile(`^(\S+) (?:clicked ([A-Za-z ]{1,24})|asked for this) in Proxmox VE` +
	`(?:, from [0-9a-f.:]+(?: via [0-9a-f.:]+)?)?(?:\. (.+))?$`)

// DecodeClick returns the click in a reason, and the sentences after it. Any requester can write such a reason, so check who
// made the request before you believe it.
func DecodeClick(reason string) (c Click, more string, ok bool) {
	m := clickForm.FindStringSubmatch(reason)
	if m == nil {
		return Click{}, "", false
	}
	return Click{Person: m[1], Button: m[2]}, m[3], true
}

// AskedHost follows a tool's name at the start of the reason of its request. It is part of the format, too.
const AskedHost = " asked Proxmox VE for this"

// ShownRequester returns the name by which people know a request's origin. For a named tool, that isn't the document's
// requester, which must stay its user on the host, so that this user can't approve it.
func ShownRequester(requestedBy, askedBy, reason string) string {
	if !isHostUser(askedBy) && strings.HasPrefix(reason, askedBy+AskedHost) {
		return askedBy
	}
	return requestedBy
}
