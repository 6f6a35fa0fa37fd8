package checkup

import "github.com/writ-pve/writ/domain/gate"

// The warning about a policy for which [LacksSettling] is true, and its remedy.
const (
	NoSettling  = "no role can settle an op, so one whose outcome is unknown after a crash can block its target for good"
	AddSettling = "add resolve: true to a role"
)

// LacksSettling reports whether a policy lets ops run, but lets no role settle them.
func LacksSettling(doc gate.PolicyDocument) bool {
	for _, role := range doc.Roles {
		if role.Resolve {
			return false
		}
	}
	return len(ReachOf(doc)) > 0
}
