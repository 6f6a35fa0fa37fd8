package proxmox

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// ReadDisk reads a guest and one disk in its configuration, such as scsi0 or unused0. The disk's users include
// snapshots, clones, other guests, and the guest itself under another key or storage name.
func (h *Host) ReadDisk(ctx context.Context, target op.Target, key string) (op.Observed, error) {
	seen, config, err := h.ReadGuestConfig(ctx, target)
	if err != nil || !seen.Found || config.Drives[key] == "" {
		return seen, err
	}
	if seen.Volume, err = h.ReadVolumeUsers(ctx, seen.Node, config.Drives[key]); err != nil || seen.Volume == nil {
		return seen, err
	}
	itself := inventory.UseText(op.Guest{Type: seen.Type, VMID: seen.VMID}, key)
	seen.Volume.Users = slices.DeleteFunc(seen.Volume.Users, func(user string) bool { return user == itself })
	return seen, nil
}

// ReadVolumeUsers reads a volume and everything that uses it. It returns nil if there is no such volume.
func (h *Host) ReadVolumeUsers(ctx context.Context, node, volid string) (*op.VolumeSeen, error) {
	in := op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: node, Volume: volid}}
	if err := in.Check(); err != nil {
		return nil, err
	}
	seen, err := h.Executors()[op.VolumeDelete].Observe(ctx, host.Attempt{Intent: in})
	return seen.Volume, err
}

// DisksOf lists the disks with a guest's VMID on a storage.
func (h *Host) DisksOf(ctx context.Context, node, storage string, vmid int) ([]string, error) {
	if err := h.WouldListDisks(ctx, storage, vmid, fmt.Sprintf("which disks of guest %d storage %s has", vmid, storage)); err != nil {
		return nil, err
	}
	rows, err := h.VolumesOf(ctx, node, storage, vmid)
	var all []string
	for _, row := range rows {
		all = append(all, row.VolID)
	}
	return all, err
}

// ArchiveStorages lists the storages to which a restore brings the disks in a backup by default, and those of them that
// the node lacks.
func (h *Host) ArchiveStorages(ctx context.Context, node, archive string) (all, lacking []string, _ error) {
	in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: node, Volume: archive}} // for the check of the names alone
	if err := in.Check(); err != nil {
		return nil, nil, err
	}
	a, err := h.ReadArchive(ctx, node, archive)
	if err != nil {
		return nil, nil, err
	}
	defined, err := h.Storages(ctx)
	for _, storage := range a.Storages() {
		all = append(all, storage)
		if !slices.ContainsFunc(defined, func(s inventory.Storage) bool { return s.Name == storage && s.On(node) && !bool(s.Disabled) }) {
			lacking = append(lacking, storage)
		}
	}
	return all, lacking, err
}

// nonStartingTasks are tasks of a guest that don't start it. Restores aren't included: they may start the guest, and they
// restore data.
var nonStartingTasks = []string{"qmcreate", "qmclone", "qmconfig", "qmmove", "resize", "vzclone", "vzcreate", "move_volume"}

// NeverStarted reports whether a guest that a task made has never run since and got no disk from another guest. It
// returns false if it can't tell, for example because the node's task list doesn't go back far enough.
func (h *Host) NeverStarted(ctx context.Context, seen op.Observed, madeBy string) (bool, error) {
	made, err := api.ParseUPID(madeBy)
	if err != nil || made.Node != seen.Node || !slices.Contains(nonStartingTasks, made.Type) || seen.Status != "stopped" ||
		seen.Volume == nil || seen.Volume.CTime != 0 && seen.Volume.CTime < int64(made.Start) {
		return false, err
	}
	id, never := strconv.Itoa(seen.VMID), true
	reaches, err := h.EachTask(ctx, seen.Node, int64(made.Start), func(_ inventory.TaskRow, u api.UPID) {
		if u.Start < made.Start {
			return
		}
		// A disk that another guest hands over has the id "107-scsi1>114-unused0".
		if u.ID == id && !slices.Contains(nonStartingTasks, u.Type) || strings.Contains(u.ID, ">"+id+"-") {
			never = false
		}
	})
	return never && reaches, err
}
