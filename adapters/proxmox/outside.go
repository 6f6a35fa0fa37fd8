package proxmox

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/executor"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
)

// The following methods implement outside.Host.

// NodesOn implements outside.Host.
func (h *Host) NodesOn(ctx context.Context) (map[string]bool, error) {
	if err := h.SeesAllTasks(ctx); err != nil {
		return nil, err
	}
	state, err := h.QuorateState(ctx)
	return state.Online, err
}

// PresentGuests implements outside.Host.
func (h *Host) PresentGuests(ctx context.Context) ([]outside.Guest, error) {
	named, err := h.NamedGuests(ctx)
	all := make([]outside.Guest, 0, len(named))
	for _, g := range named {
		all = append(all, outside.Guest{
			Guest: g.Guest, Node: g.Node, Name: g.Name, Unfinished: g.Lock == "create" || g.Lock == "clone",
		})
	}
	return all, err
}

// IsVMIDTaken implements outside.Host.
func (h *Host) IsVMIDTaken(ctx context.Context, vmid int) (bool, error) {
	status, err := h.VMIDStatus(ctx, "", vmid)
	if err == nil && !status.Quorate {
		err = errors.New("no node that has a quorum can say whether a guest still exists")
	}
	return !status.Free, err
}

// TasksAfter implements outside.Host.
func (h *Host) TasksAfter(ctx context.Context, node string, after *outside.Mark) (outside.Tasks, error) {
	defer h.listZFS(ctx, node)
	if after == nil {
		rows, err := h.ListTasks(ctx, node, map[string][]string{"limit": {"1"}})
		if err != nil || len(rows) == 0 {
			return outside.Tasks{}, err
		}
		return outside.Tasks{Last: markOf(rows[0])}, nil
	}

	rows, complete, err := h.EndedAfter(ctx, node, after.UPID)
	if err != nil {
		return outside.Tasks{}, err
	}

	t := outside.Tasks{Read: len(rows), Forgot: !complete}
	if len(rows) > 0 {
		t.Last, t.From = markOf(rows[0]), markOf(rows[len(rows)-1]).Ended
	} else if complete {
		t.Last = *after
	}

	for _, row := range slices.Backward(rows) {
		task, matters, err := h.destroyedBy(ctx, row)
		if err != nil {
			return outside.Tasks{}, err
		}
		if matters {
			t.List = append(t.List, task)
		}
		if own, mayHaveActed := taskOfAttempt(row); mayHaveActed {
			t.OfAttempts = append(t.OfAttempts, own)
		}
	}
	return t, nil
}

func markOf(row inventory.TaskRow) outside.Mark {
	m := outside.Mark{UPID: row.UPID}
	if row.End != nil {
		m.Ended = time.Unix(int64(*row.End), 0).UTC()
	}
	return m
}

// A destroyer is a type of task that destroys something.
type destroyer struct {
	class op.Class
	kind  class.Kind // of what it destroys
}

// destroyers are the types of tasks of all classes that destroy more than snapshots. Proxmox VE starts no task when a disk
// is deleted through a guest's configuration, and prunes backups in tasks of another type.
var destroyers = sync.OnceValue(func() map[string]destroyer {
	all := make(map[string]destroyer)
	for _, d := range class.All() {
		switch d.Takes {
		case class.TakesGuest, class.TakesGuestByRestore, class.TakesVolume, class.TakesPool, class.TakesContent:
			for kind, r := range d.Requests {
				all[r.Task] = destroyer{op.Class(d.Name), kind}
			}
		case class.TakesNothing, class.TakesSince, class.TakesSnapshot:
		}
	}
	return all
})

// cephPools are the types of tasks that destroy Ceph pools, for which there is no class (pve-manager API2/Ceph/*.pm).
var cephPools = map[string]op.PoolKind{"cephdestroypool": "Ceph", "cephdestroyfs": "CephFS"}

// movers are the types of tasks that move guests, perhaps to another cluster.
var movers = map[string]op.GuestType{"qmigrate": op.QEMU, "vzmigrate": op.LXC}

func taskOf(row inventory.TaskRow, u api.UPID) outside.Task {
	t := outside.Task{UPID: row.UPID, User: u.User, Target: op.Target{Node: u.Node}, Began: u.StartTime(), Ended: markOf(row).Ended}
	if row.Status != "OK" && !strings.HasPrefix(row.Status, "WARNINGS: ") {
		t.Failed = api.Clip(row.Status)
	}
	return t
}

// taskOfAttempt returns a task that belongs into [outside.Tasks.OfAttempts].
func taskOfAttempt(row inventory.TaskRow) (t outside.Task, mayHaveActed bool) {
	u, err := api.ParseUPID(row.UPID)
	if err != nil || op.TokenPrefixIn(u.User) == "" {
		return t, false
	}

	// On LVM with saferemove, a task that frees a volume starts this one to overwrite it (pve-storage Storage.pm#vdisk_free). The
	// deletion of a volume through the API always has an id.
	if u.Type == "imgdel" && u.ID == "" {
		return t, false
	}

	t = taskOf(row, u)
	t.Starts = u.Type == "qmstart" || u.Type == "vzstart" || u.Type == "hastart"
	return t, t.Failed == "" || !wasStopped(u.Type, row.Status)
}

// wasStopped reports whether a task's error proves that it has changed nothing, as when it meets a fence.
func wasStopped(taskType, status string) bool {
	for _, d := range class.All() {
		for kind, r := range d.Requests {
			if r.Task == taskType && (destroyer{op.Class(d.Name), kind}).changedNothing(status) {
				return true
			}
		}
	}
	return false
}

// destroyedBy returns what a task has destroyed or moved. False means nothing that matters.
func (h *Host) destroyedBy(ctx context.Context, row inventory.TaskRow) (t outside.Task, matters bool, err error) {
	u, err := api.ParseUPID(row.UPID)
	if err != nil {
		return t, false, nil //nolint:nilerr // a line of the list that was cut off
	}

	t = taskOf(row, u)
	guest := func(typ op.GuestType) (outside.Task, bool, error) {
		vmid, err := strconv.Atoi(u.ID)
		t.Target.Guest = &op.Guest{Type: typ, VMID: vmid}
		return t, err == nil, nil
	}

	if kind := cephPools[u.Type]; kind != "" {
		t.Target.Pool = &op.Pool{Kind: kind, Name: u.ID}
		return t, true, nil
	}
	if typ := movers[u.Type]; typ != "" {
		t.Moves = true
		return guest(typ)
	}

	d, known := destroyers()[u.Type]
	if !known {
		return t, false, nil
	}
	if t.Failed != "" && d.changedNothing(row.Status) {
		return t, false, nil
	}

	t.Restores = d.class == op.RestoreOverwrite
	switch d.kind {
	case class.VM:
		return guest(op.QEMU)
	case class.Container:
		return guest(op.LXC)
	case class.Volume:
		t.Target.Volume, err = h.deletedVolume(ctx, u, row.Status)
		return t, t.Target.Volume != "", err
	case class.ZFSPool, class.VolumeGroup, class.ThinPool, class.Directory:
		t.Target.Pool = &op.Pool{Kind: op.PoolKindOf(d.kind), Name: u.ID}
	case class.Disk:
		t.Target.Disk = "/dev/" + u.ID
	}
	return t, true, nil
}

// restoreTexts come before a restore changes the guest (qemu-server API2/Qemu.pm#create_vm). A storage's lock can time out
// when the old disks are already gone.
var restoreTexts = api.WholeTexts(
	`unable to restore (?:VM|CT) [0-9]+ - (?:- )?(?:protection mode enabled|vm is running|can't overwrite running container)`,
	`can't lock file '(?:/var/lock/qemu-server/lock-[0-9]+\.conf|/run/lock/lxc/pve-config-[0-9]+\.lock)' - got timeout`,
)

// changedNothing reports whether a task's error proves that it has destroyed nothing.
func (d destroyer) changedNothing(status string) bool {
	if d.class == op.RestoreOverwrite {
		return api.MatchAny(restoreTexts, status)
	}
	var t op.Target
	if kind := op.PoolKindOf(d.kind); kind != "" {
		t.Pool = &op.Pool{Kind: kind}
	}
	driver := executor.DriverOf(d.class)
	return driver != nil && api.MatchAny(driver.On(t).NoEffect, status)
}
