package op

import "strings"

// Some facts are on record, and in the API's answers, only as a phrase in a text. These phrases are part of the format, so
// never reword them. Writers use the constants and functions of this file, and only this file and the page's phrases.js
// read them. They only choose how a record is shown, never what happens to a guest. The text around a phrase is free. Give a
// new fact a member of its own.

// The phrases in plans.
const (
	// NoteOwnerUnknown and NoteOwnerUnchecked mark a backup that may be of an earlier guest with the same VMID.
	NoteOwnerUnknown   = "can't tell whose it is"
	NoteOwnerUnchecked = "not checked whose it is"
	// NoteOtherGuest precedes the type and name of the guest that is in a backup.
	NoteOtherGuest = "of another guest, "
	// NoteWithout precedes the disks that a backup lacks.
	NoteWithout = "WITHOUT "
	// NoteRestored marks the backup that a restore uses.
	NoteRestored = "this one is restored"
	// NoteDamaged marks a backup that has failed its verification.
	NoteDamaged = "DAMAGED: its verification failed"
	// NoteUnread marks a restored backup whose configuration couldn't be read.
	NoteUnread = "its settings are unknown"
	// NoteDrops precedes the settings that a restore leaves out.
	NoteDrops = "DROPS "
	// NoteUncheckedStorages precedes the storages that must take a restore's disks, and may be off.
	NoteUncheckedStorages = "can't tell the state of storage "
	// NoteUnproven precedes the reason why a restore's destinations aren't proven to work.
	NoteUnproven = "destination unproven: "
	// NoteNameReused precedes a container's missing volumes, whose names a restore may give to new ones.
	NoteNameReused = "may reuse the name of the missing "
	// NoteCloudInitOnChain precedes an LVM storage with volume chains, on which a restore creates a qcow2 cloud-init image.
	NoteCloudInitOnChain = "may fail at its cloud-init drive on storage "
	// NoteTooLarge is NoteNoRoom for thick storages, where the restore is bound to fail.
	NoteTooLarge = "doesn't fit on storage "
	// NoteNoRoom precedes the storages that have less room than a restore's disks.
	NoteNoRoom = "may not fit on storage "
)

// OwnerUnknown reports whether a backup may be of an earlier guest with the same VMID.
func (i PlanItem) OwnerUnknown() bool {
	return strings.Contains(i.Note, NoteOwnerUnknown) || strings.Contains(i.Note, NoteOwnerUnchecked)
}

// guestInside returns the type and name of the guest in a backup that is, or may be, of another guest; empty if it is unknown.
func (i PlanItem) guestInside() string {
	for note := range strings.SplitSeq(i.Note, "; ") {
		for _, phrase := range []string{NoteOtherGuest, NoteOwnerUnknown + ": of "} {
			if guest, found := strings.CutPrefix(note, phrase); found {
				guest, _, _ = strings.Cut(guest, " (")
				return guest
			}
		}
	}
	return ""
}

// Incomplete reports whether a backup lacks disks of its guest.
func (i PlanItem) Incomplete() bool { return strings.Contains(i.Note, NoteWithout) }

// Damaged reports whether a backup has failed its verification.
func (i PlanItem) Damaged() bool {
	return i.Verification == "failed" || strings.Contains(i.Note, NoteDamaged)
}

func (i PlanItem) isUnread() bool { return strings.Contains(i.Note, NoteUnread) }

// noteAfter returns what follows a phrase in the item's note; empty if the note lacks the phrase.
func (i PlanItem) noteAfter(phrase string) string {
	_, rest, _ := strings.Cut(i.Note, phrase)
	note, _, _ := strings.Cut(rest, ";")
	return note
}

// IsRestored reports whether a restore uses this backup.
func (i PlanItem) IsRestored() bool { return strings.Contains(i.Note, NoteRestored) }

// The forms of two obstacles, which the page puts into its own words.
const (
	// GuestIs begins an obstacle about FieldStatus. The guest's status follows.
	GuestIs = "the guest is "
	// signedFor is the format of an obstacle about a member of FieldExpect.
	signedFor = "signed for %s, the host has %s"
)

// Unexpected returns the obstacle for a member of FieldExpect that has another value on the host.
func Unexpected(member, signed, found string) Obstacle {
	return Obstaclef(FieldExpect+"."+member, signedFor, signed, found)
}

// DidNotRestore begins the reason that names the settings which a successful restore has left out.
const DidNotRestore = "the host did not restore "

// KeptAsUnused begins the reason that names the old disks which have survived a successful restore.
const KeptAsUnused = "the host has kept old disks as unused ones: "

// DroppedNote returns those two reasons as a suffix for a message; empty if there is neither.
func (e *Succeeded) DroppedNote() (note string) {
	for _, reason := range e.Evidence.Reasons {
		if strings.HasPrefix(reason, DidNotRestore) || strings.HasPrefix(reason, KeptAsUnused) {
			note += "; " + reason
		}
	}
	return note
}

// NothingSent follows the cause in the message of an op that failed before its launch. Advice may follow it.
const NothingSent = "; nothing was sent"

// The advice that ends the message of an attempt without an effect. It is wrong while the service itself tries the order again.
const (
	AdviceOrderAgain   = "Order it again if you still want it"
	AdviceDeliverAgain = "Deliver the writ again"
)

// Cause returns the message without NothingSent and without advice.
func (e *Failed) Cause() string {
	cause, _, _ := strings.Cut(e.Message, NothingSent)
	return strings.TrimSuffix(strings.TrimSuffix(cause, ". "+AdviceOrderAgain), ". "+AdviceDeliverAgain)
}

// SoItWasKept is in the reason with which the service voids the order of a guest that is in use again.
const SoItWasKept = "so it was kept"

// SaysKept reports whether the service voided an order with this reason because it kept the guest.
func SaysKept(reason string) bool { return strings.Contains(reason, SoItWasKept) }
