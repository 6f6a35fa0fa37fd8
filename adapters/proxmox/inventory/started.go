package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// GuestStates returns where each guest is, and whether it is running. A stopped machine that is being backed up runs paused,
// which doesn't count.
func (cl *Cluster) GuestStates(ctx context.Context) (map[int]host.ListedGuest, error) {
	rows, err := listGuests[struct {
		VMID   api.Number `json:"vmid"`
		Node   string     `json:"node"`
		Status string     `json:"status"` // can be ten seconds old
		Lock   string     `json:"lock"`
		Pool   string     `json:"pool"`

		// These are only compared, so any type will do.
		Name   any `json:"name"`
		Memory any `json:"maxmem"`
		CPUs   any `json:"maxcpu"`
		Disk   any `json:"maxdisk"`
		Tags   any `json:"tags"`
	}](ctx, cl)

	all := make(map[int]host.ListedGuest)
	for _, row := range rows {
		g := host.ListedGuest{Node: row.Node, Running: row.Status == "running" && row.Lock != "backup", Locked: row.Lock != "", Pool: row.Pool}
		if row.Status != "unknown" {
			g.Settings = fmt.Sprintln(row.Name, row.Memory, row.CPUs, row.Disk, row.Tags)
		}
		all[int(row.VMID)] = g
	}
	return all, err
}

// MemberNames returns the nodes of the cluster, sorted.
func (cl *Cluster) MemberNames(ctx context.Context) ([]string, error) {
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	return slices.Sorted(maps.Keys(state.Online)), err
}

// OfflineNodes returns the members of the cluster that are off.
func (cl *Cluster) OfflineNodes(ctx context.Context) (offline []string, err error) {
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		if !state.Online[node] {
			offline = append(offline, node)
		}
	}
	return offline, err
}

// Started returns a task since a time that can have started or replaced a guest; empty if there is none. The target names the
// node where the guest was then. It returns an error if it can't find out: host.ErrTasksMissing if a node's history is lost
// for good, and host.ErrNodeOff while a node is off.
//
// It reads only the tasks that are new since the last call or FollowStarts. Nodes date tasks in whole seconds, so a task up to two
// seconds before the time counts too, unless it was read before that time.
//
// Tasks also show starts while writ was down. Usage graphs reach back further, but show backups of a stopped machine as runs.
func (cl *Cluster) Started(ctx context.Context, target op.Target, since host.Since) (string, error) {
	vmid := target.Guest.VMID
	// Only the guest's own node returns its configuration, so a cached read proves where the guest is.
	at, found := target, api.HasRead(ctx, cl.At(target.Node), api.GuestPath(target.Node, *target.Guest)+"/config")
	if !found {
		var err error
		if at, found, err = cl.FindGuest(ctx, vmid); err != nil {
			return "", err
		}
	}

	if found && at.Node == target.Node {
		// Unless it was migrated in between, no other node matters, not even one that is off.
		if started, moved, err := cl.startedOn(ctx, at.Node, vmid, since); err != nil || started != "" || !moved {
			return started, err
		}
	}

	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return "", err
	}
	if _, member := state.Online[target.Node]; !member {
		return "", fmt.Errorf("%w: the guest was migrated, and node %s, where it may have run, has left the cluster",
			host.ErrTasksMissing, target.Node)
	}

	var off error
	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		if !state.Online[node] {
			off = fmt.Errorf("%w: the guest was migrated, and may have run on %s", host.ErrNodeOff, node)
			continue // another node may show a start
		}
		if started, _, err := cl.startedOn(ctx, node, vmid, since); err != nil || started != "" {
			return started, err
		}
	}
	return "", off
}

// StartedOn is Started for one node. Moved reports whether the node has migrated the guest away.
func (cl *Cluster) StartedOn(ctx context.Context, node string, vmid int, since time.Time) (started string, moved bool, err error) {
	return cl.startedOn(ctx, node, vmid, host.Since{At: since})
}

func (cl *Cluster) startedOn(ctx context.Context, node string, vmid int, since host.Since) (started string, moved bool, err error) {
	complete := false
	err = cl.followStarts(ctx, node, func(n *nodeStarts) {
		if s := n.started[vmid]; since.Includes(s.at, s.onNode) {
			started = s.upid
		}
		at, migrated := n.moved[vmid]
		moved = migrated && !at.Before(since.At)
		complete = n.from.IsZero() || n.from.Before(since.At)
	})
	if err == nil && started == "" && !complete {
		err = fmt.Errorf("%w: the history of node %s doesn't reach back to %s",
			host.ErrTasksMissing, node, since.At.UTC().Format(time.RFC3339))
	}
	return started, moved, err
}
