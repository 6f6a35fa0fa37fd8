package request

import (
	"regexp"
	"strings"
)

// An OriginKind says how a request has reached the service.
type OriginKind string

// The kinds of origins.
const (
	FromClick OriginKind = "click" // a call of the host's own page, at the gateway
	FromTool  OriginKind = "tool"  // a program's call at the gateway
	FromOther OriginKind = "other" // such as a command, an AI agent, or the service's own page
)

// An Origin says where a request comes from.
type Origin struct {
	Kind OriginKind `json:"kind"`
	// Person and Button are only set for a click. A host-call has no Button.
	Person string `json:"person,omitzero"`
	Button string `json:"button,omitzero"` // such as Remove
}

// ClickText describes a click. The request's reason begins with this text.
func (o Origin) ClickText() string {
	if o.Button == "" {
		return o.Person + " asked for this in Proxmox VE"
	}
	return o.Person + " clicked " + o.Button + " in Proxmox VE"
}

// ShownRequester returns the name by which people know a request's origin. For a named tool, that isn't the document's
// requester, which must stay its user on the host, so that this user can't approve it.
func (o Origin) ShownRequester(requestedBy, askedBy string) string {
	if o.Kind == FromTool && !isHostUser(askedBy) {
		return askedBy
	}
	return requestedBy
}

var storedClick = regexp.MustCompile(`^(\S+) (?:clicked ([A-Za-z ]{1,24})|asked for this) in Proxmox VE` +
	`(?:, from [0-9a-f.:]+(?: via [0-9a-f.:]+)?)?(?:\. (.+))?$`)

// Decoded returns an origin that has its kind. The records of format 1, and the services that wrote them, only have it at the start
// of the signed reason. Never change the phrases here: they are what those records say. Any requester could write such a reason, so
// check who made the request before you show a click as a fact.
func (o Origin) Decoded(askedBy, reason string) Origin {
	if o.Kind != "" {
		return o
	}

	if m := storedClick.FindStringSubmatch(reason); m != nil {
		return Origin{Kind: FromClick, Person: m[1], Button: m[2]}
	}
	if strings.HasPrefix(reason, askedBy+" asked Proxmox VE for this") {
		return Origin{Kind: FromTool}
	}
	return Origin{Kind: FromOther}
}
