package proxmox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// FindBackup answers a [host.BackupQuery]. It reads the guest in each backup, the newest first, until one fits: clusters
// that share a datastore have backups of different guests under one VMID.
func (h *Host) FindBackup(ctx context.Context, q host.BackupQuery) (host.Backup, error) {
	seen, config, err := h.ReadGuestConfig(ctx, q.Target)
	if err != nil {
		return host.Backup{}, err
	}
	if !seen.Found {
		return host.Backup{}, errors.New("there is no such guest any more")
	}

	storages, err := h.Storages(ctx)
	if err != nil {
		return host.Backup{}, err
	}
	// Storages are disabled on purpose, so a disabled one doesn't count as unreadable.
	storages = slices.DeleteFunc(storages, func(s inventory.Storage) bool { return bool(s.Disabled) })
	all, unseen, err := h.BackupsOf(ctx, seen.Node, seen.VMID, storages)
	if err != nil {
		return host.Backup{}, err
	}

	lacks, unreadable := "", []string(nil)
	for _, u := range unseen {
		unreadable = append(unreadable, "the backups "+u.Where+" can't be listed: "+u.Why)
	}

	for _, b := range candidates(all, q) {
		if b.NameOnly != "" {
			unreadable = append(unreadable, api.Clip(b.VolID)+" can't be read: "+b.NameOnly)
			continue
		}
		archive, err := h.ReadArchive(ctx, b.Node, b.VolID)
		if err != nil {
			unreadable = append(unreadable, api.Clip(b.VolID)+" can't be read: "+api.Clip(err.Error()))
			continue
		}
		if !isBackupOf(seen, archive) {
			continue
		}

		found := &op.BackupSeen{
			ID: b.VolID, Began: startTimeOf(b), Verified: b.Verification.State == "ok", Protected: q.Protect && bool(b.Protected),
			Volumes: restorable(config, archive),
		}

		var fault op.Obstacle
		switch missing := missingIn(found, q.Volumes, config); {
		case b.Verification.State != "" && !found.Verified:
			fault = op.Because("is damaged: its verification failed")
		case missing != "":
			fault = op.Because("lacks " + missing)
		case q.Verified && !found.Verified:
			fault = op.Because("is not verified yet: only a Proxmox Backup Server does that, for example in a verify job")
		case q.Protect && !found.Protected:
			fault = h.noRoomToProtect(ctx, b, all, storages)
		}
		if !fault.Exists() {
			return host.Backup{Seen: found, Node: b.Node}, nil
		}
		lacks = cmp.Or(lacks, api.Clip(b.VolID)+" "+fault.Text)
	}

	if len(unreadable) > 0 {
		return host.Backup{}, errors.New(strings.Join(unreadable, "; "))
	}
	none := fmt.Sprintf("none was made since %s. Make one in Proxmox VE, or wait for its backup job",
		q.Since.UTC().Format(time.RFC3339))
	return host.Backup{Lacks: cmp.Or(lacks, none)}, nil
}

// candidates returns the backups that are new enough, the newest first. If one is to be protected, those that are come first.
func candidates(all []inventory.ListedBackup, q host.BackupQuery) []inventory.ListedBackup {
	var first, rest []inventory.ListedBackup
	for _, b := range slices.SortedFunc(slices.Values(all), func(a, b inventory.ListedBackup) int {
		return cmp.Or(cmp.Compare(startTimeOf(b), startTimeOf(a)), strings.Compare(a.VolID, b.VolID))
	}) {
		switch {
		case !time.Unix(startTimeOf(b), 0).After(q.Since):
		case q.Protect && bool(b.Protected):
			first = append(first, b)
		default:
			rest = append(rest, b)
		}
	}
	return append(first, rest...)
}

// noRoomToProtect returns why the host would refuse to protect one of a VMID's backups. The host changes a backup's notes
// before it checks its limit, so writ checks first.
func (h *Host) noRoomToProtect(
	ctx context.Context, b inventory.ListedBackup, all []inventory.ListedBackup, storages []inventory.Storage,
) op.Obstacle {
	name, _, _ := strings.Cut(b.VolID, ":")
	limit, isDefault := inventory.DefaultMaxProtected, true
	for _, s := range storages {
		if s.Name == name && s.MaxProtected != nil {
			limit, isDefault = int(*s.MaxProtected), false
		}
	}

	var volids []string
	for _, other := range all {
		sameStorage := other.Node == b.Node && strings.HasPrefix(other.VolID, name+":")
		if bool(other.Protected) && sameStorage && other.Subtype == b.Subtype {
			volids = append(volids, other.VolID)
		}
	}

	protected := len(volids)
	if isDefault && protected >= limit { // the attempt's token then gets the right to exceed it
		protected -= h.CountPins(ctx, b.Node, volids)
	}
	if limit < 0 || protected < limit {
		return op.Obstacle{}
	}
	return op.Becausef("can't be protected: storage %s allows %d protected backups for each VMID, and this one has %d. "+
		"Remove the protection of one, or raise the storage's max-protected-backups", name, limit, protected)
}

func startTimeOf(b inventory.ListedBackup) int64 {
	if b.CTime == nil {
		return 0
	}
	return int64(*b.CTime)
}

// isBackupOf reports whether a backup was made of this very guest while it was in the recycle bin. Only guests in the recycle bin
// are protected, so a wrong clock can't make an older backup count.
func isBackupOf(guest op.Observed, a inventory.Archive) bool {
	return a.Guest.Protection && op.CompareGuests(guest.Identity(), a.Guest.Identity()).BackupBeforeDestroy()
}

// restorable returns the guest's present volumes that a backup can restore. A resized disk isn't among them, unless
// a migration has only corrected its size. The host recreates the disk for cloud-init.
func restorable(config inventory.GuestConfig, a inventory.Archive) []string {
	sizes, resizable := config.Sizes(), config.ExpectedSizes()
	saved := make(map[string]bool)
	for _, value := range a.Holds {
		volid := inventory.DriveVolume(value)
		text, _ := inventory.Property(value, "size")
		size, known := inventory.ParseSize(text)
		now, stated := sizes[volid]
		_, canGrow := resizable[volid]
		sameSize := size == now || op.IsRoundedUp(size, now) || !canGrow
		saved[volid] = saved[volid] || (known == stated && sameSize) // a volume can be attached twice, with an outdated size
	}
	for key, volid := range config.Drives {
		if config.DriveOption(key, "media") == "cdrom" {
			saved[volid] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(config.Seen.Volumes), func(volid string) bool { return !saved[volid] })
}

// missingIn names the volumes that a backup should hold and can't restore; empty if there are none.
func missingIn(b *op.BackupSeen, volumes []string, config inventory.GuestConfig) string {
	var missing []string
	for _, volid := range volumes {
		if slices.Contains(b.Volumes, volid) {
			continue
		}
		name := volid
		for _, key := range slices.Sorted(maps.Keys(config.Drives)) {
			if config.Drives[key] == volid {
				name = fmt.Sprintf("%s (%s)", key, volid)
				break
			}
		}
		missing = append(missing, name)
	}
	return strings.Join(missing, ", ")
}
