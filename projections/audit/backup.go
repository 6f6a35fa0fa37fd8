package audit

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// unbacked returns why a guest from the recycle bin was not backed up as its policy demands; empty if it was. It shares no
// code with the gate, and doesn't know which rule granted the guest. So it only finds what no rule for the recycle bin
// allows.
func unbacked(rules []gate.Rule, record *op.SetAside, seen op.Observed, b *op.BackupSeen) op.Obstacle {
	wanted, verified := false, true
	for _, r := range rules {
		if r.Undo == "" || !slices.Contains(r.Classes, op.GuestDestroy) {
			continue
		}
		if r.Backup == "" {
			return op.Obstacle{}
		}
		wanted, verified = true, verified && r.Backup != "exists"
	}

	switch {
	case !wanted:
		return op.Obstacle{}
	case b == nil:
		return op.Because("there was none")
	case record == nil || b.Began <= record.At.Unix():
		return op.Because(b.ID + " began at " + stamp(time.Unix(b.Began, 0)) + ", before the guest was there")
	case verified && !b.Verified:
		return op.Because(b.ID + " was not verified")
	}

	for _, volume := range seen.Volumes {
		if !slices.Contains(b.Volumes, volume) {
			return op.Because(b.ID + " lacks " + volume)
		}
	}
	return op.Obstacle{}
}
