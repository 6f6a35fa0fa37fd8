package proxmox

import (
	"context"
	"fmt"
	"maps"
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
	seen.Volume, err = h.ReadVolumeUsers(ctx, seen.Node, config.Drives[key])
	if err == nil && seen.Volume == nil {
		seen.Volume, err = h.readUnderListedName(ctx, seen.Node, config.Drives[key])
	}
	if err != nil || seen.Volume == nil {
		return seen, err
	}
	itself := inventory.UseText(op.Guest{Type: seen.Type, VMID: seen.VMID}, key)
	seen.Volume.Users = slices.DeleteFunc(seen.Volume.Users, func(user string) bool { return user == itself })
	return seen, nil
}

// readUnderListedName is ReadVolumeUsers for a volume that its storage lists under another name than the configuration's.
func (h *Host) readUnderListedName(ctx context.Context, node, volid string) (*op.VolumeSeen, error) {
	storage, name, _ := strings.Cut(volid, ":")
	rows, err := h.VolumesLike(ctx, node, storage, name)
	if inventory.IsNoStorage(err, storage) {
		err = nil // the host can't delete anything there
	}
	listed := inventory.ListedName(rows, volid)
	if err != nil || listed == volid {
		return nil, err
	}
	return h.ReadVolumeUsers(ctx, node, listed)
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

// HasNoGuest reports whether a VMID is free, even of guests that the token may not see.
func (h *Host) HasNoGuest(ctx context.Context, vmid int) (bool, error) {
	return h.VMIDFree(ctx, h.ActiveFront(ctx), vmid)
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
// the node lacks. A disabled storage isn't lacking: the restore's survey reports it.
func (h *Host) ArchiveStorages(ctx context.Context, node, archive string) (all, lacking []string, _ error) {
	in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: node, Volume: archive}} // for the check of the names alone
	if err := in.Check(); err != nil {
		return nil, nil, err
	}
	a, err := h.ReadArchiveAs(ctx, node, archive, inventory.ForRestore)
	if err != nil {
		return nil, nil, err
	}
	defined, err := h.Storages(ctx)
	for _, storage := range a.Storages() {
		all = append(all, storage)
		if !slices.ContainsFunc(defined, func(s inventory.Storage) bool { return s.Name == storage && s.On(node) }) {
			lacking = append(lacking, storage)
		}
	}
	return all, lacking, err
}

// nonStartingTasks are tasks of a guest that don't start it. Restores aren't included: they may start the guest, and they
// restore data.
var nonStartingTasks = []string{"qmcreate", "qmclone", "qmconfig", "qmmove", "resize", "vzclone", "vzcreate", "move_volume"}

// startingTasks may start a guest with the disks that it has then.
var startingTasks = []string{
	"qmstart", "qmreboot", "qmrestore", "qmrollback",
	"vzstart", "vzreboot", "vzrestore", "vzrollback", "vzmount",
	"hastart",
}

// NeverStarted reports whether a guest that a task made has never run since and got no disk from another guest. It
// returns false if it can't tell, for example because the node's task list doesn't go back far enough.
//
// Others are the guests that were started since, on nodes that reach seen.Volume.
func (h *Host) NeverStarted(ctx context.Context, seen op.Observed, madeBy string) (never bool, others []int, err error) {
	made, err := api.ParseUPID(madeBy)
	if err != nil || !isAsMade(seen, made) {
		return false, nil, err
	}
	nodes, err := h.nodesWith(ctx, seen.Node, seen.Volume.ID)
	if err != nil {
		return false, nil, err
	}

	id := strconv.Itoa(seen.VMID)
	never = true
	for node, online := range nodes {
		if !online {
			return false, nil, nil
		}

		rows := 0
		reaches, err := h.EachTask(ctx, node, int64(made.Start), func(_ inventory.TaskRow, u api.UPID) {
			rows++
			vmid, _ := strconv.Atoi(u.ID)
			handsOver := strings.Contains(u.ID, ">"+id+"-") // a disk from another guest has the id "107-scsi1>114-unused0"
			switch {
			case u.Start < made.Start:
			case handsOver, u.ID == id && !slices.Contains(nonStartingTasks, u.Type):
				never = false
			case vmid != 0 && slices.Contains(startingTasks, u.Type):
				others = append(others, vmid)
			}
		})
		isWhole := node != seen.Node && inventory.IsWholeHistory(rows)
		if err != nil || (!reaches && !isWhole) {
			return false, nil, err
		}
	}

	slices.Sort(others)
	return never, slices.Compact(others), nil
}

// isAsMade reports whether a guest is stopped on the node where a task made it, and its volume isn't older than that task.
func isAsMade(seen op.Observed, made api.UPID) bool {
	if seen.Volume == nil || !slices.Contains(nonStartingTasks, made.Type) {
		return false
	}
	isOlder := seen.Volume.CTime != 0 && seen.Volume.CTime < int64(made.Start)
	return made.Node == seen.Node && seen.Status == "stopped" && !isOlder
}

// nodesWith maps the nodes whose guests can use a volume of a node to whether they are online.
func (h *Host) nodesWith(ctx context.Context, node, volid string) (map[string]bool, error) {
	name, _, _ := strings.Cut(volid, ":")
	storages, err := h.Storages(ctx)
	i := slices.IndexFunc(storages, func(s inventory.Storage) bool { return s.Name == name })
	if err != nil || i < 0 || !bool(storages[i].Shared) {
		return map[string]bool{node: true}, err
	}
	state, err := h.State(ctx, h.ActiveFront(ctx))
	maps.DeleteFunc(state.Online, func(other string, _ bool) bool { return !storages[i].On(other) })
	return state.Online, err
}

// RollbackNeedsPower reports whether a guest's node is known to demand VM.PowerMgmt for a rollback without start. Since 9.3 it does if
// the rollback stops the guest, or starts it from a snapshot with RAM (qemu-server API2/Qemu.pm#rollback).
func (h *Host) RollbackNeedsPower(ctx context.Context, in op.Intent) (bool, error) {
	seen, err := h.ReadGuest(ctx, in.Target)
	if err != nil || !seen.Found {
		return false, err
	}

	snapshot, err := h.ReadSnapshot(ctx, seen.Node, *in.Target.Guest, in.Params.Snapshot)
	if err != nil || snapshot == nil {
		return false, err
	}

	if runs := seen.Status == "running"; runs == snapshot.Memory {
		return false, nil
	}
	return h.Has93(ctx, seen.Node)
}
