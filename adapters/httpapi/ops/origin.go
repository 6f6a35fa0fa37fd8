package ops

import "github.com/writ-pve/writ/domain/request"

// A RequestOrigin says where a request comes from.
type RequestOrigin struct {
	Kind   string `json:"kind" enum:"click,tool,other" doc:"click: a call of Proxmox VE's own page, at the gateway. tool: a program's call at the gateway. other: any other way, such as a command or an AI agent. For a request from before format 2, it is inferred from the reason."`
	Person string `json:"person,omitempty" doc:"Who clicked."`
	Button string `json:"button,omitempty" doc:"What they clicked, such as Remove. Omitted for a host-call."`
}

// OriginOf returns the JSON form of an origin.
func OriginOf(o request.Origin) RequestOrigin {
	return RequestOrigin{Kind: string(o.Kind), Person: o.Person, Button: o.Button}
}

// ShownRequester returns the name by which people know a request's origin. It also works if the answer lacks the origin.
func ShownRequester(o RequestOrigin, requestedBy, askedBy, reason string) string {
	origin := request.Origin{Kind: request.OriginKind(o.Kind)}.Decoded(askedBy, reason)
	return origin.ShownRequester(requestedBy, askedBy)
}
