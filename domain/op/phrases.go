package op

import (
	"fmt"
	"strconv"
	"strings"
)

// Some facts are on record, and in the API's answers, only as a phrase in a text. These phrases are part of the format, so
// never reword them. Writers use the constants and functions of this file, and only this file and the page's phrases.js
// read them. The text around a phrase is free. Give a new fact a member of its own.

// The phrases in plans.
const (
	// NoteOwnerUnknown and NoteOwnerUnchecked mark a backup that may be of an earlier guest with the same VMID.
	NoteOwnerUnknown   = "can't tell whose it is"
	NoteOwnerUnchecked = "not checked whose it is"
	// NoteWithout precedes the disks that a backup lacks.
	NoteWithout = "WITHOUT "
	// GapBackups begins PlanGap.What if backups could not be listed.
	GapBackups = "backups "
)

// OwnerUnknown reports whether a backup may be of an earlier guest with the same VMID.
func (i PlanItem) OwnerUnknown() bool {
	return strings.Contains(i.Note, NoteOwnerUnknown) || strings.Contains(i.Note, NoteOwnerUnchecked)
}

// Incomplete reports whether a backup lacks disks of its guest.
func (i PlanItem) Incomplete() bool { return strings.Contains(i.Note, NoteWithout) }

// AboutBackups reports whether the gap may hide backups.
func (g PlanGap) AboutBackups() bool { return strings.HasPrefix(g.What, GapBackups) }

// NothingSent follows the cause in the message of an op that failed before its launch. Advice may follow it.
const NothingSent = "; nothing was sent"

// Cause returns the message without NothingSent and the advice after it.
func (e *Failed) Cause() string {
	cause, _, _ := strings.Cut(e.Message, NothingSent)
	return cause
}

// SoItWasKept is in the reason with which the service voids the order of a guest that is in use again.
const SoItWasKept = "so it was kept"

// SaysKept reports whether the service voided an order with this reason because it kept the guest.
func SaysKept(reason string) bool { return strings.Contains(reason, SoItWasKept) }

// StayText returns an entry of Observed.Stays.
func StayText(volid, why string) string { return volid + ": " + why }

// WhyStays returns why the host can't remove a volume with its guest; empty if it can.
func (o Observed) WhyStays(volid string) string {
	for _, text := range o.Stays {
		if why, ok := strings.CutPrefix(text, StayText(volid, "")); ok {
			return why
		}
	}
	return ""
}

// A VolumeUser is a guest in VolumeSeen.Users.
type VolumeUser struct {
	Guest Guest
	Where string // in its configuration, such as "scsi1" or "snapshot before scsi0"; remarks may follow
}

// String returns the entry of VolumeSeen.Users, such as "qemu/106 scsi1".
func (u VolumeUser) String() string {
	return fmt.Sprintf("%s/%d %s", u.Guest.Type, u.Guest.VMID, u.Where)
}

// IsCloudInit reports whether the guest uses the volume as a cloud-init file.
func (u VolumeUser) IsCloudInit() bool { return strings.Contains(" "+u.Where, " cicustom") }

// GuestUsers returns the guests among a volume's users. Others reports whether anything else uses it, such as a linked
// clone or a replication job.
func (v VolumeSeen) GuestUsers() (guests []VolumeUser, others bool) {
	for _, text := range v.Users {
		name, where, _ := strings.Cut(text, " ")
		kind, number, _ := strings.Cut(name, "/")
		vmid, _ := strconv.Atoi(number)
		if u := (VolumeUser{Guest{Type: GuestType(kind), VMID: vmid}, where}); u.Guest.check() == nil && u.String() == text {
			guests = append(guests, u)
		} else {
			others = true
		}
	}
	return guests, others
}
