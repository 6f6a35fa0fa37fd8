package proxmox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// Storages list backups by VMID, which earlier guests may have had. Only the archive shows which guest was backed up.

const (
	archivesInARow       = 3                // read before checking whether one is the guest's
	archivesRead         = 12               // at most, beside the one that is restored or deleted
	parallelArchiveReads = 2                // a node's daemon handles three such calls at a time
	archivesTime         = 15 * time.Second // for all of them
)

// A backup is one that a plan lists.
type backup struct {
	op.PlanItem

	node    string // can read it
	read    bool
	archive inventory.Archive
	err     error // of reading the archive
}

var errHidden = errors.New("its content is hidden")

// describeBackups lists the backups, newest first, and checks their owners until it finds one of this guest.
func (x *planner) describeBackups(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, archivesTime)
	defer cancel()

	guest, subject := x.seen, x.targetBackup()
	var owner op.Observed // the existing guest that a deleted backup is of
	switch {
	case subject == nil:
	case x.in.Class == op.BackupDelete:
		x.readArchives(ctx, []*backup{subject})
		var note string
		note, owner = x.compareWithGuest(ctx, subject)
		addNote(&x.plan.TakesAway[0], note)
		x.plan.TakesAway[0].PresentGuest = nameIfOf(subject, owner)
		guest = subject.archive.Guest
	default:
		x.readArchives(ctx, []*backup{subject})
		addNote(&subject.PlanItem, op.NoteRestored)
		if defaults := subject.archive.DefaultStorages; x.in.Params.Storage == "" && len(defaults) > 0 {
			var disks []string
			for _, drive := range slices.Sorted(maps.Keys(defaults)) {
				disks = append(disks, drive+" on "+defaults[drive])
			}
			addNote(&subject.PlanItem, "makes "+strings.Join(disks, ", "))
		}

		x.describeBackup(subject, guest)
		if a := subject.archive; a.Guest.Type == op.LXC && len(a.Omits) > 0 {
			// pve-container API2/LXC.pm#create_vm makes new volumes for all of them.
			addNote(&subject.PlanItem, "comes back EMPTY: "+strings.Join(a.Omits, ", "))
		}
		if keys := subject.archive.Drops(); len(keys) > 0 {
			addNote(&subject.PlanItem, op.NoteDrops+strings.Join(keys, ", "))
		}
		if storages := x.seen.Archive.StoragesUnchecked; len(storages) > 0 {
			addNote(&subject.PlanItem, op.NoteUncheckedStorages+strings.Join(storages, ", "))
		}
		if why := x.seen.Archive.Unproven; why != "" {
			addNote(&subject.PlanItem, op.NoteUnproven+strings.ReplaceAll(why, ";", ",")) // a semicolon ends a note
		}
		x.noteMissingVolumes(subject)
		x.noteCloudInitOnChain(ctx, subject)
		x.noteShortages(ctx, subject)
		if subject.err != nil {
			addNote(&subject.PlanItem, op.NoteUnread)
		}

		x.markNotRestored(subject)
		x.addRemaining(subject.PlanItem)
	}

	rest := slices.DeleteFunc(x.found, func(b *backup) bool { return b == subject })
	slices.SortFunc(rest, func(a, b *backup) int { return cmp.Or(cmp.Compare(b.Time, a.Time), strings.Compare(a.Name, b.Name)) })
	known := false
	givenUp := false // a restore or deletion doesn't keep asking a busy backup server about other backups
	for i, b := range rest {
		if i%archivesInARow == 0 && !known && !givenUp && i < archivesRead {
			x.readArchives(ctx, rest[i:min(len(rest), i+archivesInARow)])
		}
		if b.read {
			known = x.describeBackup(b, guest) || known
			b.PresentGuest = nameIfOf(b, owner)
			givenUp = givenUp || (subject != nil && op.OnBackupServer(b.Name) && api.Unavailable(b.err))
		} else {
			addNote(&b.PlanItem, op.NoteOwnerUnchecked+", as newer ones were")
		}
		x.addRemaining(b.PlanItem)
	}
}

// noteMissingVolumes notes the missing volumes whose names the restore may reuse.
func (x *planner) noteMissingVolumes(b *backup) {
	if missing := inventory.ReusableNames(x.seen, x.in.Params); len(missing) > 0 {
		addNote(&b.PlanItem, op.NoteNameReused+strings.Join(missing, ", "))
	}
}

// noteCloudInitOnChain notes a destination on which the host may fail to create the cloud-init image.
func (x *planner) noteCloudInitOnChain(ctx context.Context, b *backup) {
	switch storage, err := x.host.CloudInitOnVolumeChain(ctx, x.seen.Node, b.archive, x.in.Params); {
	case err != nil:
		x.unread("whether its storage can take the backup's cloud-init drive", err)
	case storage != "":
		addNote(&b.PlanItem, op.NoteCloudInitOnChain+storage)
	}
}

// markNotRestored marks the guest's volumes that the restored backup lacks.
func (x *planner) markNotRestored(b *backup) {
	if b.err != nil {
		return
	}
	for _, key := range slices.Sorted(slices.Values(x.drivesNotIn(b.archive))) {
		_, replaced := b.archive.Holds[key]
		fate := op.FateGone
		switch {
		case replaced && b.Kind == op.PlanOtherBackup:
			continue // all of its disks are others
		case x.seen.Type == op.QEMU && strings.HasPrefix(key, "unused"):
			continue // it stays as it is
		case x.seen.Type == op.QEMU && !replaced:
			fate = op.FateDetached
		case slices.Contains(b.archive.Omits, key):
			fate = op.FateEmpty
		}
		volid := x.drives[key]
		if at := slices.IndexFunc(x.plan.TakesAway, func(i op.PlanItem) bool { return i.Name == volid }); at >= 0 {
			x.plan.TakesAway[at].NotRestored = &op.NotRestored{Drive: key, Path: x.mountPaths[volid], Fate: fate}
		}
	}
}

// targetBackup returns the backup that is restored or deleted; nil if there is none.
func (x *planner) targetBackup() *backup {
	v := x.seen.Archive
	if x.in.Class == op.BackupDelete {
		v = x.seen.Volume
	}
	if v == nil || v.Content != "backup" {
		return nil
	}
	for _, b := range x.found {
		if b.Name == v.ID && b.node == x.seen.Node {
			return b
		}
	}
	b := &backup{PlanItem: op.PlanItem{Kind: op.PlanBackup, Name: v.ID, Size: &v.Size, Time: v.CTime}, node: x.seen.Node}
	if v.Damaged {
		b.Note = op.NoteDamaged
	}
	return b
}

// readArchives reads the configurations in backups.
func (x *planner) readArchives(ctx context.Context, all []*backup) {
	if len(all) > 1 {
		ctx = x.host.ChooseLister(ctx)
	}

	var readers errgroup.Group
	readers.SetLimit(parallelArchiveReads)
	for _, b := range all {
		if b.read {
			continue
		}
		readers.Go(func() error {
			b.read = true
			b.archive, b.err = x.host.ReadArchiveAs(ctx, b.node, b.Name, x.needOf(b))
			switch refused := api.AsStatus(b.err); {
			case refused != nil && refused.Status == http.StatusForbidden:
				b.err = fmt.Errorf("%s for %s", refused.Text(), x.host.Lister())
			case refused != nil:
				b.err = errors.New(refused.Text())
			case b.err != nil && ctx.Err() != nil:
				b.err = fmt.Errorf("node %s did not read it within %s", b.node, archivesTime)
			}
			return nil
		})
	}
	_ = readers.Wait()
}

// needOf returns the need for a backup's configuration.
func (x *planner) needOf(b *backup) inventory.Need {
	switch x.in.Params.Archive {
	case "":
		return inventory.Optional
	case b.Name:
		return inventory.ForRestore
	}
	return inventory.BesideRestore
}

// describeBackup notes whose backup it is and what it lacks. It reports whether it is the guest's.
func (x *planner) describeBackup(b *backup, guest op.Observed) bool {
	if b.err != nil {
		addNote(&b.PlanItem, op.NoteOwnerUnknown+": "+api.Clip(b.err.Error()))
		return false
	}

	a := b.archive
	if guest.Type == "" { // the op is about a volume
		addNote(&b.PlanItem, "of "+describeGuest(a.Guest))
		if x.in.Class == op.VolumeDelete {
			addNote(&b.PlanItem, holdsVolume(a, x.in.Target.Volume))
		}
		return false
	}

	lacks := slices.Clone(a.Omits)
	verdict, marks := op.CompareGuests(a.Guest.Identity(), guest.Identity()).BackupInPlan()
	switch verdict {
	case op.SameGuest:
		which := "this guest"
		if x.in.Class == op.BackupDelete {
			which = "the same guest"
		} else if x.isList {
			which = "the present guest"
		}
		addNote(&b.PlanItem, "of "+which+" ("+marks+")")
		lacks = append(lacks, x.drivesNotIn(a)...)
	case op.OtherGuest:
		b.Kind = op.PlanOtherBackup
		addNote(&b.PlanItem, op.NoteOtherGuest+describeGuest(a.Guest))
	case op.Undecided:
		addNote(&b.PlanItem, fmt.Sprintf("%s: of %s (%s)", op.NoteOwnerUnknown, describeGuest(a.Guest), marks))
		lacks = append(lacks, x.drivesNotIn(a)...)
	}

	if len(lacks) > 0 {
		slices.Sort(lacks)
		addNote(&b.PlanItem, op.NoteWithout+strings.Join(slices.Compact(lacks), ", "))
	}
	return verdict == op.SameGuest
}

// compareWithGuest compares a backup with the guest that has its VMID now. It also returns that guest if the backup is proven to be its.
func (x *planner) compareWithGuest(ctx context.Context, b *backup) (note string, owner op.Observed) {
	if b.err != nil {
		return op.NoteOwnerUnknown + ": " + api.Clip(b.err.Error()), owner
	}

	of := "of " + describeGuest(b.archive.Guest)
	vmid := x.seen.Volume.VMID
	if vmid == 0 {
		return of, owner
	}

	at, found, err := x.host.FindGuest(ctx, vmid)
	if err == nil && !found {
		return fmt.Sprintf("%s; token %s sees no guest %d now", of, x.host.TokenID, vmid), owner
	}
	var now inventory.GuestConfig
	if err == nil {
		now, err = x.host.ReadConfig(ctx, at.Node, *at.Guest)
	}
	if err != nil {
		return fmt.Sprintf("%s; can't tell whether that is guest %d now: %s", of, vmid, api.Clip(err.Error())), owner
	}

	switch verdict, marks := op.CompareGuests(b.archive.Guest.Identity(), now.Seen.Identity()).BackupInPlan(); verdict {
	case op.SameGuest:
		return fmt.Sprintf("%s, which is guest %d now (%s)", of, vmid, marks), now.Seen
	case op.OtherGuest:
		of += fmt.Sprintf(", and guest %d is another one now: %s", vmid, describeGuest(now.Seen))
	case op.Undecided:
		of += fmt.Sprintf("; can't tell whether that is guest %d now (%s)", vmid, marks)
	}
	return of, owner
}

// nameIfOf returns a guest's name and VMID if a backup that was read is proven to be its; otherwise "". The guest may be zero.
func nameIfOf(b *backup, guest op.Observed) string {
	if b.err != nil || guest.Type == "" {
		return ""
	}
	if verdict, _ := op.CompareGuests(b.archive.Guest.Identity(), guest.Identity()).BackupInPlan(); verdict != op.SameGuest {
		return ""
	}
	return fmt.Sprintf("%s (%s %d)", cmp.Or(api.ClipTo(guest.Name, 64), "a guest without a name"), guest.Type, guest.VMID)
}

// drivesNotIn returns the guest's drives and mount points that a backup lacks. A drive that was moved to another
// storage has another volume, but the same size.
func (x *planner) drivesNotIn(a inventory.Archive) []string {
	held := make(map[string]bool)
	for _, value := range a.Holds {
		held[inventory.DriveVolume(value)] = true
	}
	var lacks []string
	for key, volid := range x.drives {
		value, there := a.Holds[key]
		text, _ := inventory.Property(value, "size")
		size, known := inventory.ParseSize(text)
		sizeDiffers := known && size != x.sizes[volid]
		hasSameDrive := there && !sizeDiffers
		if !held[volid] && !hasSameDrive {
			lacks = append(lacks, key)
		}
	}
	return lacks
}

// holdsVolume says whether a backup has a volume of that name. The host reuses names.
func holdsVolume(a inventory.Archive, volid string) string {
	for _, key := range slices.Sorted(maps.Keys(a.Holds)) {
		if inventory.DriveVolume(a.Holds[key]) == volid {
			return "holds a volume of this name (" + key + ")"
		}
	}
	return "holds no volume of this name"
}

func describeGuest(g op.Observed) string {
	kind := map[op.GuestType]string{op.QEMU: "virtual machine", op.LXC: "container"}[g.Type]
	if g.Name == "" {
		return "a " + kind + " without a name"
	}
	return fmt.Sprintf("%s %q", kind, api.ClipTo(g.Name, 64))
}

func addNote(i *op.PlanItem, note string) { i.Note = strings.TrimPrefix(i.Note+"; "+note, "; ") }
