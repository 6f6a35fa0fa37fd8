package op

import "slices"

// UnknownPruning is the What of a plan's gap if the backup jobs couldn't be read. It is part of the stored format, so never reword it.
const UnknownPruning = "whether a backup job prunes its backups while it waits"

// MayLoseBackups reports whether a job may prune the backups of the plan's guest while it waits.
func (p Plan) MayLoseBackups() bool {
	isUnknown := slices.ContainsFunc(p.Unknown, func(gap PlanGap) bool { return gap.What == UnknownPruning })
	return isUnknown || len(p.PruneWarnings()) > 0
}
