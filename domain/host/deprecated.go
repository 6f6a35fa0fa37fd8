package host

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// HasOfflineGuests reports whether a plan names guests whose node was off.
//
// Deprecated: Use [UnreadIn], which lists the guests that could not be read.
func HasOfflineGuests(plan op.Plan) bool {
	return slices.ContainsFunc(plan.Unknown, func(gap op.PlanGap) bool { return strings.HasPrefix(gap.Why, GapOffline) })
}
