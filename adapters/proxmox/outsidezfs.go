package proxmox

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// On ZFS, deleting a volume that doesn't exist leaves the same log as a real deletion (pve-storage
// ZFSPoolPlugin.pm#zfs_delete_zvol). Only a list from before the task shows the difference.

const (
	listZFSEvery = 10 * time.Minute
	// maxZFSListAge is also how long a new volume that no guest uses can be deleted without an alarm.
	maxZFSListAge = 15 * time.Minute
)

// zfsLists has the last two lists of each node. The newer one may be from after a deletion.
type zfsLists struct {
	mu     sync.Mutex
	ofNode map[string][2]zfsList
}

type zfsList struct {
	at      time.Time
	volumes map[string][]string // by storage, without those that couldn't be listed
}

func (z *zfsLists) of(node string) [2]zfsList {
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.ofNode[node]
}

// listZFS remembers the volumes on a node's ZFS storages, unless it has done that recently.
func (h *Host) listZFS(ctx context.Context, node string) {
	last := h.zfs.of(node)[0]
	if time.Since(last.at) < listZFSEvery {
		return
	}

	list := zfsList{volumes: make(map[string][]string)}
	storages, _ := h.Storages(ctx) // without a list, every deletion counts as a loss
	for _, s := range storages {
		if s.Type != "zfspool" || bool(s.Disabled) || !s.On(node) {
			continue
		}
		if rows, err := h.ListVolumes(ctx, node, s.Name); err == nil {
			list.volumes[s.Name] = []string{}
			for _, row := range rows {
				list.volumes[s.Name] = append(list.volumes[s.Name], datasetOf(row.VolID))
			}
		}
	}
	list.at = time.Now()

	h.zfs.mu.Lock()
	defer h.zfs.mu.Unlock()
	if h.zfs.ofNode == nil {
		h.zfs.ofNode = make(map[string][2]zfsList)
	}
	h.zfs.ofNode[node] = [2]zfsList{list, last}
}

// datasetOf returns a volume's name without its storage and, for a linked clone, its base.
func datasetOf(volid string) string { return volid[strings.LastIndexAny(volid, ":/")+1:] }

// wasNoDataset reports whether a volume on ZFS didn't exist shortly before its deletion, and its guest doesn't miss it.
func (h *Host) wasNoDataset(ctx context.Context, deletion api.UPID, volid string) bool {
	storage, name, _ := strings.Cut(volid, ":")
	listed := false
	for _, list := range h.zfs.of(deletion.Node) {
		volumes, known := list.volumes[storage]
		if slices.Contains(volumes, datasetOf(volid)) {
			return false
		}

		age := deletion.StartTime().Sub(list.at)
		isShortlyBefore := age > maxNodeClockSkew*time.Second && age < maxZFSListAge
		if known && isShortlyBefore {
			listed = true
		}
	}
	if !listed || h.WouldList(ctx, deletion.Node, storage, name) != nil {
		return false
	}

	// The volume may have been added to the guest after the list was read.
	at, found, err := h.FindVMID(ctx, op.Target{Volume: volid}.Owner())
	if err != nil || !found {
		return err == nil
	}
	seen, err := h.ReadGuest(ctx, op.Target{Node: at.Node, Guest: &at.Guest})
	return err == nil && !slices.ContainsFunc(seen.Volumes, func(v string) bool { return datasetOf(v) == datasetOf(volid) })
}
