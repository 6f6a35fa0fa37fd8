package orders

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// isMismatch reports whether an attempt found another target than people had approved. A lock or a protection doesn't count: it
// changes the configuration's digest, but the approval fits again once it is gone.
func isMismatch(f *op.Failed) bool {
	if f.Kind != op.KindPrecondition || f.Evidence == nil {
		return false
	}
	why := op.DecodeObstacles(f.Evidence.Reasons)
	return why.Has(op.FieldExpect) && !why.Has(op.FieldLock, op.FieldProtection)
}

// outdates reports whether an earlier order is still approved, but can't run any more because its target has changed.
func (call opCall) outdates(before Task, now time.Time) bool {
	if !now.Before(before.approved) || call.obstacle != nil {
		return false
	}
	x := before.expected
	edited := x.Digest != "" && !call.seen.HasDigest(x.Digest)
	hasNewDisk := slices.ContainsFunc(call.seen.Volumes, func(disk string) bool { return !slices.Contains(x.Volumes, disk) })
	return before.mismatched || (call.guest != nil && (edited || hasNewDisk))
}
