package inventory

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Before Proxmox VE 9.3, a container has no random value except for its MAC addresses, which tools often fix. So only the tasks can
// tell it from an earlier one with its VMID.

// replacingTasks says what each type of task does to a VMID.
var replacingTasks = map[string]string{"vzdestroy": "destroyed", "vzcreate": "created", "vzrestore": "restored", "vzmtunnel": "created"}

// A ContainerOrder is what RecreatedContainer must know of an order.
type ContainerOrder struct {
	Target op.Target // with the container's node at the time of the order
	At     time.Time // by this machine's clock, truncated to seconds
	// IsOwn reports whether a task is one of the order's own attempts.
	IsOwn func(api.UPID) bool
}

// RecreatedContainer names a task that has destroyed, created or restored an order's VMID since the order was given. It returns ""
// if it finds none, which includes the tasks that a node has forgotten, and those of a node that is off. The container is now on node.
func (cl *Cluster) RecreatedContainer(ctx context.Context, o ContainerOrder, node string) (string, error) {
	why, hasLeft, err := cl.findReplacement(ctx, o, node)
	if neverMoved := node == o.Target.Node && !hasLeft; why != "" || err != nil || neverMoved {
		return why, err
	}

	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return "", err
	}
	for _, other := range slices.Sorted(maps.Keys(state.Online)) {
		if other == node || !state.Online[other] {
			continue
		}
		if why, _, err := cl.findReplacement(ctx, o, other); why != "" || err != nil {
			return why, err
		}
	}
	return "", nil
}

// findReplacement is RecreatedContainer for one node's tasks. It also reports whether the container has left that node since.
func (cl *Cluster) findReplacement(ctx context.Context, o ContainerOrder, node string) (why string, hasLeft bool, _ error) {
	vmid := api.FormatVMID(o.Target.Guest.VMID)
	rows, err := cl.ListTasks(ctx, node, url.Values{"vmid": {vmid}, "limit": {fmt.Sprint(pagesMost * PageRows)}, "source": {"all"}})
	if err != nil {
		return "", false, err
	}

	var after time.Time
	for _, row := range rows {
		u, err := api.ParseUPID(row.UPID)
		replaces := replacingTasks[u.Type] != "" && host.Succeeded(row.Status)
		if err != nil || u.ID != vmid || o.IsOwn(u) || (!replaces && u.Type != "vzmigrate") {
			continue
		}

		if after.IsZero() {
			if after, err = cl.surelyAfter(ctx, node, o.At); err != nil {
				return "", false, err
			}
		}

		switch {
		case !replaces:
			hasLeft = hasLeft || row.End == nil || int64(*row.End) >= after.Unix()
		case !u.StartTime().Before(after): // not its end, which the node may notice long after a tool has
			return fmt.Sprintf("a task has %s container %s since this was ordered (%s)",
				replacingTasks[u.Type], vmid, api.Clip(u.String())), hasLeft, nil
		}
	}
	return "", hasLeft, nil
}

// surelyAfter returns the earliest time by a node's clock that is certain to be later than a whole second of this machine. So the
// task that has created a container right before its order never counts against that order.
func (cl *Cluster) surelyAfter(ctx context.Context, node string, second time.Time) (time.Time, error) {
	ahead, margin, err := cl.ClockAhead(ctx, node, time.Now)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		err = nil // as in NodeTimeAt, this machine's clock must do
	}
	return second.Add(time.Second + ahead + margin), err
}
