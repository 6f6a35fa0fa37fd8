package executor

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// movingTasks move or rename a guest's volumes (qemu-server API2/Qemu.pm, pve-container API2/LXC.pm). Their ids begin
// with the guest's VMID.
var movingTasks = []string{"qmigrate", "vzmigrate", "qmmove", "move_volume", "qmtemplate", "vztemplate"}

// maxNodeClockSkew is how much the clocks of two nodes may differ, in seconds.
const maxNodeClockSkew = 10

// volumeMove is what may have moved a guest's volumes since the announcement.
type volumeMove struct {
	Why op.Obstacle
	// Owners are the guests that may have the volumes now.
	Owners []int
}

// findVolumeMove looks for what may have moved a guest's volumes before the attempt's task could remove them.
//
// removed means that the attempt's task reports that it removed everything, so what began later found nothing.
// everywhere means that all nodes have access to the volumes, so that any of them may have moved them.
func (p *Probe) findVolumeMove(ctx context.Context, vmid int, removed, everywhere bool) (volumeMove, error) {
	tr, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return volumeMove{}, err
	}
	m := volumeMove{Owners: []int{vmid}}
	var why []string
	var moves []inventory.TaskRow
	var own bool    // it is listed
	var ended int64 // by its node's clock; 0 if unknown
	look := func(row inventory.TaskRow, u api.UPID) {
		switch {
		case tr.Matches(u):
			own = true
			if row.End != nil {
				ended = max(ended, int64(*row.End))
			}
		case slices.Contains(movingTasks, u.Type) && ownerInID(u.ID) == vmid && ranSince(row, tr.From):
			moves = append(moves, row)
		}
	}
	reaches, err := p.Host.EachTask(ctx, tr.Node, tr.From, look)
	if err != nil {
		return volumeMove{}, err
	}
	if everywhere {
		state, err := p.Host.State(ctx, p.Host.Front)
		if err != nil {
			return volumeMove{}, err
		}
		for _, node := range slices.Sorted(maps.Keys(state.Online)) {
			switch {
			case node == tr.Node:
			case state.Online[node]:
				if _, err := p.Host.EachTask(ctx, node, tr.From-maxNodeClockSkew, look); err != nil {
					return volumeMove{}, err
				}
			case !removed:
				why = append(why, fmt.Sprintf("node %s is off, so writ can't tell whether a task there has moved it", node))
			}
		}
	}
	if !removed && !own && !reaches {
		why = append(why, fmt.Sprintf("node %s does not list the attempt's task any more, nor what else was done", tr.Node))
	}
	for _, row := range moves {
		u, err := api.ParseUPID(row.UPID)
		if err != nil {
			return volumeMove{}, err
		}
		latest := ended
		if u.Node != tr.Node {
			latest += maxNodeClockSkew
		}
		if removed && ended != 0 && int64(u.Start) > latest {
			continue
		}
		why = append(why, "task "+row.UPID+" may have taken it elsewhere")
		if _, to, ok := strings.Cut(u.ID, ">"); ok {
			m.Owners = append(m.Owners, ownerInID(to))
		}
	}
	slices.Sort(why)
	m.Why = op.Because(strings.Join(slices.Compact(why), "; "))
	return m, nil
}

// findMigration returns a migration of the guest from its node since the announcement, or "". It may have gone to another
// cluster, where it still exists.
func (p *Probe) findMigration(ctx context.Context) (upid string, err error) {
	tr, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return "", err
	}
	_, err = p.Host.EachTask(ctx, p.Before.Node, tr.From, func(row inventory.TaskRow, u api.UPID) {
		isMigration := u.Type == "qmigrate" || u.Type == "vzmigrate"
		if isMigration && u.ID == api.FormatVMID(p.Guest.VMID) && ranSince(row, tr.From) {
			upid = row.UPID
		}
	})
	return upid, err
}

// ranSince reports whether a task is still running, or ended at or after a time.
func ranSince(row inventory.TaskRow, from int64) bool {
	return row.End == nil || int64(*row.End) >= from
}

var ownerForm = regexp.MustCompile(`^[1-9]\d{2,8}(?:-|$)`)

// ownerInID returns the VMID in a task's id such as 100 or 100-scsi0>101-scsi1, or 0.
func ownerInID(id string) int {
	vmid, _ := strconv.Atoi(strings.TrimSuffix(ownerForm.FindString(id), "-"))
	return vmid
}
