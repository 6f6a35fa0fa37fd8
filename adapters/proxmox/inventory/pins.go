package inventory

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// DefaultMaxProtected is how many backups of a guest the host protects on a storage without max-protected-backups. A caller with
// Datastore.Allocate has no limit there (pve-storage Storage.pm#get_max_protected_backups).
const DefaultMaxProtected = 5

// IsOwnPin reports whether a backup's notes have the line of this installation's pin. A signer doesn't know the service user, and
// leaves that check to the service.
func (cl *Cluster) IsOwnPin(notes string) bool {
	user, found := retention.PinnedBy(notes)
	return found && (user == cl.ServiceUser || cl.Signer != nil)
}

// ReadPinNotes implements host.PinReader.
func (cl *Cluster) ReadPinNotes(ctx context.Context, backup op.Target) (host.PinNotes, error) {
	text, err := cl.BackupNotes(ctx, backup.Node, backup.Volume)
	notes := host.PinNotes{HasLine: cl.IsOwnPin(text)}

	// The host passes notes to the backup server's client as an argument (pve-storage PBSPlugin.pm#update_volume_notes).
	if op.OnBackupServer(backup.Volume) && strings.HasPrefix(text, "-") {
		notes.Unwritable = errors.New("its notes begin with a hyphen, so Proxmox VE can't write them back: remove the hyphen")
	}
	return notes, err
}

// IsPinned reports whether a backup's protection is known to be a pin. That takes both the line and the ledger's record. A signer has no
// ledger, and leaves that check to the service.
func (cl *Cluster) IsPinned(ctx context.Context, backup op.Target) bool {
	if cl.Signer == nil {
		if cl.HasPinRecord == nil {
			return false
		}
		if isRecorded, err := cl.HasPinRecord(ctx, backup); err != nil || !isRecorded {
			return false
		}
	}

	notes, _ := cl.ReadPinNotes(ctx, backup) // unreadable notes have no line
	return notes.HasLine
}

// CountPins returns how many of some protected backups are pinned. One whose notes can't be read doesn't count.
func (cl *Cluster) CountPins(ctx context.Context, node string, volids []string) (pins int) {
	for _, volid := range volids {
		if notes, _ := cl.ReadPinNotes(ctx, op.Target{Node: node, Volume: volid}); notes.HasLine {
			pins++
		}
	}
	return pins
}

// BackupPlaces implements host.PinReader.
func (cl *Cluster) BackupPlaces(ctx context.Context) (places []host.BackupPlace, _ error) {
	storages, state, err := cl.backupStorages(ctx)
	for _, s := range storages {
		for _, node := range s.nodesToAsk("", state) {
			places = append(places, host.BackupPlace{Node: node, Storage: s.Name})
		}
	}
	return places, err
}

func (cl *Cluster) backupStorages(ctx context.Context) ([]Storage, State, error) {
	storages, err := cl.Storages(ctx)
	if err != nil {
		return nil, State{}, err
	}
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return nil, State{}, err
	}
	return slices.DeleteFunc(slices.Clone(storages), func(s Storage) bool { return !s.has("backup") }), state, nil
}

// ListBackups implements host.PinReader.
func (cl *Cluster) ListBackups(ctx context.Context, at host.BackupPlace, vmid int) (host.BackupList, error) {
	storages, state, err := cl.backupStorages(ctx)
	i := slices.IndexFunc(storages, func(s Storage) bool { return s.Name == at.Storage })
	if i < 0 {
		return host.BackupList{}, err
	}

	s, node := storages[i], at.Node
	nodes := s.nodesToAsk(node, state)
	if s.Shared && len(nodes) > 0 {
		node = nodes[0]
	}

	switch isOnline, isMember := state.Online[node]; {
	case !isMember || !slices.Contains(nodes, node):
		return host.BackupList{}, nil
	case !isOnline:
		return host.BackupList{}, errors.New("node " + node + " is not online")
	case bool(s.Disabled):
		return host.BackupList{}, errors.New("the storage is disabled")
	}

	// Without the right, the list would just be empty.
	if sees, err := cl.SeesBackups(ctx, s.Name, vmid); !sees {
		return host.BackupList{}, cmp.Or(err, errors.New("writ may not see the backups there: see writ doctor"))
	}
	rows, err := cl.finishedBackups(ctx, node, s, vmid, Optional)
	if s.provesSilence(err) {
		return host.BackupList{}, host.SilentStorageError{Cause: err}
	}
	if err != nil {
		return host.BackupList{}, err
	}

	list := host.BackupList{Backups: listedBackups(rows, node, vmid), MaxProtected: -1} // a pin's token has Datastore.Allocate
	if s.MaxProtected != nil {
		list.MaxProtected = int(*s.MaxProtected)
	}
	return list, nil
}

// listedBackups returns the backups whose names show their guest, the newest first.
func listedBackups(rows []Volume, node string, vmid int) (backups []host.ListedBackup) {
	for _, row := range rows {
		owner := op.ParseVolumeID(row.VolID).BackupOwner
		if owner == 0 || row.CTime == nil || (vmid != 0 && owner != vmid) {
			continue
		}

		isEmpty := row.Size != nil && *row.Size == 0 // the host refuses to describe such a file
		backups = append(backups, host.ListedBackup{
			Target: op.Target{Node: node, Volume: row.VolID}, Guest: op.Guest{Type: op.GuestType(row.Subtype), VMID: owner},
			Began: time.Unix(int64(*row.CTime), 0), Protected: bool(row.Protected), Pinnable: retention.IsPrunable(row.VolID) && !isEmpty,
		})
	}

	slices.SortFunc(backups, func(a, b host.ListedBackup) int {
		return cmp.Or(b.Began.Compare(a.Began), strings.Compare(b.Target.Volume, a.Target.Volume))
	})
	return backups
}
