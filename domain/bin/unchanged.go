package bin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// writ doesn't list signs of use. It records how a guest is when its wait begins, and any difference strands the guest.

// A Fingerprint records a guest's configuration at one time. A missing guest has an empty fingerprint.
type Fingerprint struct {
	Config     string `json:"config,omitempty"` // see op.ConfigSeen
	Protection bool   `json:"protection,omitzero"`
	Autostart  bool   `json:"autostart,omitzero"`
	Line       bool   `json:"line,omitzero"` // its notes have writ's line
}

// matches reports whether a guest is still as it was.
func (f Fingerprint) matches(seen op.Observed) bool {
	now := fingerprintOf(seen)
	now.Config = f.Config // which has its own comparison
	return now == f && seen.Config.Matches(f.Config)
}

func fingerprintOf(seen op.Observed) Fingerprint {
	return Fingerprint{
		Config:     seen.Config.Fingerprint,
		Protection: seen.Protection,
		Autostart:  seen.Config.Autostart,
		Line:       seen.InBin != "",
	}
}

// A Disk is a volume of a guest.
type Disk struct {
	ID   string `json:"id"`
	Size int64  `json:"size,omitzero"` // bytes; 0: unknown
}

// DisksOf returns the volumes that a document expects, with their sizes in the plan that its approvers see.
func DisksOf(doc signedop.Document, plan op.Plan) []Disk {
	var disks []Disk
	for _, id := range doc.Expect.Volumes {
		d := Disk{ID: id}
		for _, item := range plan.TakesAway {
			if item.Kind == op.PlanVolume && item.Name == id && item.Size != nil {
				d.Size = *item.Size
			}
		}
		disks = append(disks, d)
	}
	return disks
}

// SizesOf returns the sizes of disks by their ids.
func SizesOf(disks []Disk) map[string]int64 {
	sizes := make(map[string]int64, len(disks))
	for _, d := range disks {
		sizes[d.ID] = d.Size
	}
	return sizes
}

// SignedSizes returns host.Attempt.SignedSizes for a document whose guest has these disks on record.
func SignedSizes(doc signedop.Document, disks []Disk) map[string]int64 {
	if x := doc.Expect.Volume; x != nil && op.OnBackupServer(doc.Target.Volume) {
		return map[string]int64{doc.Target.Volume: x.Size}
	}
	if len(disks) == 0 {
		return nil
	}
	return SizesOf(disks)
}

// Changed returns how a guest differs from the one whose wait began; empty if it doesn't. For a volume, seen is its owner.
// Disks are only compared if the storages were asked. CompareDisks finds the changes that need an earlier list of them.
func (g Guest) Changed(seen op.Observed) string {
	was, now := g.Began.Fingerprint, fingerprintOf(seen)
	isGuest := g.Order.Target.Guest != nil && seen.Found
	switch {
	case isGuest && seen.Name != g.Order.Identity.Name:
		return fmt.Sprintf("it was renamed to %q", seen.Name)
	case !g.hasConfig(was.Config, seen):
		return g.configChange(seen)
	case now.Protection != was.Protection:
		return "its protection has changed"
	case now.Autostart != was.Autostart:
		return "its autostart has changed"
	case now.Line != was.Line:
		return "writ's line in its notes has changed"
	case seen.Disks == nil:
		return ""
	}
	for _, d := range g.Order.Disks {
		if change := d.changeIn(seen.Disks); change != "" {
			return change
		}
	}
	return ""
}

// hasConfig reports whether a guest's configuration has a fingerprint. A migration or a rescan replaces each size in it with the
// one that the storage has rounded up, which isn't a change.
func (g Guest) hasConfig(fingerprint string, seen op.Observed) bool {
	drives := seen.Config.Drives
	if seen.Config.Matches(fingerprint) {
		return true
	}
	if drives == nil {
		return false
	}
	beforeRounding := make(map[string]int64)
	for _, d := range g.Order.Disks {
		if op.IsRoundedUp(d.Size, drives.SizeOf(d.ID)) {
			beforeRounding[d.ID] = d.Size
		}
	}
	return len(beforeRounding) > 0 && drives.MatchesWith(beforeRounding, fingerprint)
}

// configChange describes a changed configuration. The record has its digest, and only a few of its values.
func (g Guest) configChange(seen op.Observed) string {
	const changed = "its configuration has changed"
	if g.Order.Target.Guest == nil { // the record doesn't describe a volume's owner
		return changed
	}

	changes := g.diskChanges(seen)
	compare := func(what string, was, now []string) {
		list := func(all []string) string {
			return cmp.Or(strings.Join(slices.Sorted(slices.Values(all)), ", "), "none")
		}
		if list(was) != list(now) {
			changes = append(changes, fmt.Sprintf("its %s went from %s to %s", what, list(was), list(now)))
		}
	}

	if g.State != StateEntering && g.Began.Facts.Found {
		compare("tags", g.Began.Facts.Tags, seen.Config.Tags)
	}
	was, now := g.Order.Identity, IdentityOf(seen)
	compare("MAC addresses", was.MACs, now.MACs)
	compare("SMBIOS UUID", []string{was.SMBIOSUUID}, []string{now.SMBIOSUUID})
	if was.VMGenID != "" { // older versions didn't record it
		compare("vmgenid", []string{was.VMGenID}, []string{now.VMGenID})
	}

	if len(changes) == 0 {
		return changed
	}
	return text.Shorten(changed+": "+strings.Join(changes, "; "), maxChangeText)
}

const maxChangeText = 600

// diskChanges compares the disks in a guest's configuration with those of its order.
func (g Guest) diskChanges(seen op.Observed) (changes []string) {
	for _, d := range g.Order.Disks {
		switch drives := seen.Config.Drives; {
		case !slices.Contains(seen.Volumes, d.ID):
			return []string{"its disk " + d.ID + " was moved or removed"} // people may not expect that a move counts
		case drives != nil && differ(d.Size, drives.SizeOf(d.ID)) && !op.IsSimilarSize(d.Size, drives.SizeOf(d.ID)):
			changes = append(changes, anotherSize(d.ID))
		}
	}
	for _, id := range seen.Volumes {
		if _, known := SizesOf(g.Order.Disks)[id]; !known {
			changes = append(changes, "it has a new disk, "+id)
		}
	}
	return changes
}

// changeIn returns how a list of volumes differs from what approvers saw of a disk; empty if it doesn't.
func (d Disk) changeIn(listed *op.DisksSeen) string {
	if d.Size == 0 || isCloudInit(d.ID) {
		return ""
	}
	allNodesAsked := len(listed.NotAsked) == 0
	if allNodesAsked && slices.Contains(listed.Missing, d.ID) {
		return fmt.Sprintf("its disk %s is missing", d.ID)
	}
	for _, v := range listed.Volumes {
		// A plan only has the listed size if the configuration states none. EFI and TPM disks state a tiny, fixed one.
		planHasListedSize := v.Expected == 0 && d.Size > op.SizeStep
		resized := v.Size != 0 && !op.IsSimilarSize(d.Size, v.Size)
		if v.ID == d.ID && planHasListedSize && resized {
			return anotherSize(d.ID)
		}
	}
	return ""
}

// ChangedSinceRequest is like Changed, but for a guest whose wait hasn't begun. Less is known about the guest at that point.
func (g Guest) ChangedSinceRequest(seen op.Observed) string {
	o := g.Order
	switch {
	case o.Target.Guest == nil:
		return ""
	case o.Identity.Name != seen.Name:
		return fmt.Sprintf("it was renamed to %q", seen.Name)
	case o.Config != "" && !g.hasConfig(o.Config, seen):
		return g.configChange(seen)
	}
	for _, id := range seen.Volumes {
		if !slices.ContainsFunc(o.Disks, func(d Disk) bool { return d.ID == id }) {
			return "it has a new disk, " + id
		}
	}
	return ""
}

// hasBinNote reports whether a guest's notes say that it is in the recycle bin for this stay.
func (g Guest) hasBinNote(seen op.Observed) bool {
	return seen.InBin != "" && g.Order.SetAside != "" && strings.HasPrefix(string(g.Order.SetAside), seen.InBin)
}

// isGone reports whether the guest that waits no longer exists.
func (g Guest) isGone(seen op.Observed) bool {
	if g.Order.Target.Guest == nil {
		return false
	}
	isAnother := g.Order.Identity.Other(IdentityOf(seen)) && !g.hasBinNote(seen)
	return !seen.Found || isAnother
}
