package retention

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// An Erasure finds the backups of a destroyed guest. People delete what it lists, and the next guest gets the same VMID, so a backup
// only counts if its configuration proves whose it is. A date proves nothing: an earlier guest may have had the VMID, too.
type Erasure struct {
	Guest       op.Identity // as it was read right before its destroy
	DestroyedAt time.Time   // when that was launched
	FreedAt     time.Time   // when writ had destroyed the VMID's previous guest; zero if that isn't on record
}

// Owner says whether the guest inside a backup is the destroyed one, and which values show that.
func (e Erasure) Owner(inside op.Identity) (op.GuestVerdict, string) {
	return compareOwners(inside, e.Guest)
}

// MayBeBack reports whether the guest that has the VMID now may be the destroyed one, as after a restore. The backups are then that
// guest's, too.
func (e Erasure) MayBeBack(present op.Identity) bool {
	verdict, _ := compareOwners(e.Guest, present)
	return verdict != op.OtherGuest
}

// compareOwners is BackupInPlan, except that it only finds another guest if no value is equal. A guest that is restored to a free VMID
// can get a new uid, and still has the same customer's data.
func compareOwners(before, now op.Identity) (op.GuestVerdict, string) {
	c := op.CompareGuests(before, now)
	verdict, marks := c.BackupInPlan()
	if verdict == op.OtherGuest && before.Type == now.Type && len(c.Evidence().Equal) > 0 {
		verdict = op.Undecided
	}
	return verdict, marks
}

// Precedes reports whether a backup is dated before the destroy. A later one with the same identity is of a restored or copied guest.
func (e Erasure) Precedes(backup op.PlanItem) bool {
	return backup.Time > 0 && time.Unix(backup.Time, 0).Before(e.DestroyedAt)
}

// MayBePredecessors reports whether a backup is dated before the destroy of the VMID's previous guest. Its identity then proves nothing:
// without a uid, the next customer's container can have the same name and MAC address.
func (e Erasure) MayBePredecessors(backup op.PlanItem) bool {
	return time.Unix(backup.Time, 0).Before(e.FreedAt)
}

// ErasureList has the backups under the VMID of a destroyed guest.
type ErasureList struct {
	// Own has those that are proven to be of that guest, and what couldn't be read. Its target and name are those of the present guest.
	Own op.Plan
	// Others has the rest, each with the reason in its note.
	Others []op.PlanItem
}
