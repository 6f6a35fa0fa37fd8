package op

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/internal/text"
)

// NotRestored describes how a restore affects a volume that its backup lacks.
type NotRestored struct {
	Drive string `json:"drive"`          // such as mp0
	Path  string `json:"path,omitempty"` // of a mount point
	Fate  Fate   `json:"fate"`
}

// A Fate is the state of such a volume after the restore.
type Fate string

// The fates. The host deletes all volumes of a container, but only those disks of a virtual machine that the backup replaces
// (pve-container API2/LXC.pm#create_vm, qemu-server QemuServer.pm#restore_vma_archive).
const (
	FateEmpty    Fate = "empty"
	FateGone     Fate = "gone"
	FateDetached Fate = "detached"
)

// A Warning is a consequence of an op that requesters and approvers read first. The terminal, notices and the page show the same words.
type Warning struct {
	Title string // a sentence without its full stop
	Text  string
	// Advice means that nothing is known to be wrong.
	Advice bool
}

func (w Warning) String() string { return w.Title + ". " + w.Text }

// Warnings returns what an op does that people may not expect, the worst first.
func (p Plan) Warnings() []Warning {
	switch {
	case p.RemovesProtection:
		return []Warning{{
			Title: "The rollback removes the guest's protection",
			Text:  "The guest wasn't protected when the snapshot was made. Protect it again afterwards.",
		}}
	case p.Template:
		return []Warning{{
			Title: "The guest is a template", Advice: true,
			Text: "New guests can't be cloned from it any more. Make sure that none of its clones was meant instead.",
		}}
	case p.onlyUnmounts():
		return []Warning{{
			Title: "The files aren't erased", Advice: true,
			Text: "Without cleanup_disks, the directory is only unmounted, and its files stay on the disk.",
		}}
	case p.Class != RestoreOverwrite || len(p.TakesAway) == 0:
		return nil
	}

	lost, losesData := p.volumeWarning(FateEmpty, FateGone)
	detached, detaches := p.volumeWarning(FateDetached)

	var all []Warning
	if losesData {
		lost.Text += " " + stepsToKeepData(p.Target)
		all = append(all, lost)
	}
	all = append(all, p.archiveWarnings()...)
	if detaches {
		detached.Text += " The data stays on the storage, as an unused disk."
		all = append(all, detached)
	}

	if losesData {
		return all
	}
	return append(all, Warning{
		Title: "A restore to a free VMID is safer", Advice: true,
		Text: "If this restore fails half-way, the guest is lost. In Proxmox VE, a restore to a free VMID needs no approval, " +
			"and leaves this guest as it is. " + dontRunBoth,
	})
}

func (p Plan) onlyUnmounts() bool {
	wipesDisks := slices.ContainsFunc(p.TakesAway, func(i PlanItem) bool { return i.Kind == PlanDevice })
	return p.Target.Pool != nil && p.Target.Pool.Kind == Directory && len(p.TakesAway) > 0 && !wipesDisks
}

const dontRunBoth = "Don't run both guests: they may have the same addresses."

func stepsToKeepData(t Target) string {
	steps := "To keep the data, restore to a free VMID in Proxmox VE instead, which needs no approval. "
	if t.Guest != nil && t.Guest.Type == LXC {
		steps += "Detach any empty mount point from the new container, and reassign the old volumes to it. " +
			"Remove the old container last. "
	}
	return steps + dontRunBoth
}

// volumeWarning names the volumes with some fates, if there are any.
func (p Plan) volumeWarning(fates ...Fate) (w Warning, found bool) {
	var parts []string
	for _, i := range p.TakesAway {
		if i.NotRestored != nil && slices.Contains(fates, i.NotRestored.Fate) {
			parts = append(parts, fmt.Sprintf("%s will be %s", i.driveText(), i.NotRestored.Fate))
		}
	}
	slices.Sort(parts)

	w = Warning{Title: strings.Join(parts, ", and "), Text: "The backup doesn't contain them."}
	if len(parts) == 1 {
		w.Text = "The backup doesn't contain it."
	}
	return w, len(parts) > 0
}

// driveText describes a volume that isn't restored, such as "mp0 (/photos, 500 GiB)".
func (i PlanItem) driveText() string {
	var about []string
	if path := i.NotRestored.Path; path != "" {
		about = append(about, path)
	}
	if i.Size != nil && *i.Size > 0 {
		about = append(about, text.Bytes(*i.Size))
	}

	if len(about) == 0 {
		return i.NotRestored.Drive
	}
	return i.NotRestored.Drive + " (" + strings.Join(about, ", ") + ")"
}

// AdviceUnproven follows the reason why a restore's destination isn't proven to work.
const AdviceUnproven = "A restore is only sent once its destination is proven to work. " +
	"If you can't wait for that, choose another storage, or restore to a free VMID"

// AdviceUnread follows the reason why the configuration in a container's backup can't be read.
const AdviceUnread = "A restore over a container's data waits until writ can read that configuration. " +
	"If you can't wait, restore to a free VMID"

// destinationWarnings judges the storages that must take the disks of the restored backup.
func (p Plan) destinationWarnings(archive PlanItem) (all []Warning) {
	unchecked := archive.noteAfter(NoteUncheckedStorages)
	cause := archive.noteAfter(NoteUnproven)
	if unchecked != "" || cause != "" {
		all = append(all, unprovenWarning(unchecked, cause))
	}

	if storage := archive.noteAfter(NoteCloudInitOnChain); storage != "" {
		all = append(all, Warning{
			Title: "The cloud-init drive may lose the machine on storage " + storage,
			Text: "On LVM with snapshot-as-volume-chain, qemu-server 9.2.6 deletes the disks, and then fails to create a qcow2 " +
				"cloud-init image. Choose another storage.",
		})
	}

	if volumes := archive.noteAfter(NoteNameReused); volumes != "" {
		all = append(all, Warning{
			Title: "The container is missing " + volumes,
			Text: "If a new volume gets the same name, the restore fails, and Proxmox VE deletes the container. " +
				"Restore to a free VMID instead.",
		})
	}

	if storages := archive.noteAfter(NoteTooLarge); storages != "" {
		loss := "the machine is then lost"
		if p.Target.Guest != nil && p.Target.Guest.Type == LXC {
			loss = "the container then loses its configuration"
		}
		all = append(all, Warning{
			Title: "The disks don't fit on storage " + storages,
			Text:  "Thick LVM needs room for whole disks. The restore fails unless room is freed first, and " + loss + ".",
		})
	}

	if storages := archive.noteAfter(NoteNoRoom); storages != "" {
		all = append(all, Warning{
			Title: "The disks may not fit on storage " + storages,
			Text:  "If space runs out, the restore fails, and the guest is lost. A thin storage only needs room for the data.",
		})
	}
	return all
}

// unprovenWarning needs the storages or the cause. The plans of earlier versions have no cause.
func unprovenWarning(storages, cause string) Warning {
	w := Warning{Title: "The destination couldn't be checked", Text: AdviceUnproven + "."}
	if storages != "" {
		w.Title = "Storage " + storages + " couldn't be checked"
	}
	if cause != "" {
		w.Text = text.Capitalize(cause) + ". " + w.Text
	}
	return w
}

// archiveWarnings judges the backup that is restored, whatever newer ones contain.
func (p Plan) archiveWarnings() (all []Warning) {
	at := slices.IndexFunc(p.Remains, PlanItem.IsRestored)
	if at < 0 {
		return nil // which is an obstacle
	}

	archive := p.Remains[at]
	if archive.Damaged() {
		all = append(all, Warning{Title: "The backup is damaged", Text: "Its last verification failed."})
	}
	all = append(all, p.destinationWarnings(archive)...)
	if settings := archive.noteAfter(NoteDrops); settings != "" {
		all = append(all, Warning{
			Title: "The container will lose " + settings,
			Text:  "Only root@pam can restore such settings. Add them again on the node, or restore to a free VMID as root@pam.",
		})
	}
	if archive.isUnread() {
		risk := "If the backup is damaged, or has settings that only root@pam can restore, the guest may be lost."
		if p.Target.Guest != nil && p.Target.Guest.Type == LXC {
			risk = AdviceUnread + "."
		}
		all = append(all, Warning{Title: "The backup's configuration can't be read", Text: risk})
	}

	recordsVolumes := slices.ContainsFunc(p.TakesAway, func(i PlanItem) bool { return i.NotRestored != nil })
	contains := ""
	if guest := archive.guestInside(); guest != "" {
		contains = "It contains " + guest + ". "
	}
	switch {
	case archive.Kind == PlanOtherBackup:
		all = append(all, Warning{Title: "The backup is of another guest", Text: contains + "That guest takes this one's place."})
	case archive.OwnerUnknown():
		all = append(all, Warning{Title: "The backup may be of another guest", Text: contains + "writ can't tell whose it is."})
	case archive.Incomplete() && !recordsVolumes: // such as in the request of an earlier version
		all = append(all, Warning{Title: "The backup is incomplete", Text: "It lacks a disk that the guest has, or had back then."})
	}
	return all
}
