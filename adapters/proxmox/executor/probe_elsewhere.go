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
	filter, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return volumeMove{}, err
	}
	search := moveSearch{filter: filter, since: p.movesCountFrom(filter), vmid: vmid, removed: removed}

	if err := search.readOwnNode(ctx, p.Host.Cluster); err != nil {
		return volumeMove{}, err
	}
	if everywhere {
		if err := search.readOtherNodes(ctx, p.Host.Cluster); err != nil {
			return volumeMove{}, err
		}
	}
	return search.result(), nil
}

// A moveSearch searches the nodes' task lists for moves of a guest's volumes.
type moveSearch struct {
	filter  inventory.TaskFilter // matches the attempt's own task
	since   int64                // see movesCountFrom
	vmid    int
	removed bool // see findVolumeMove

	moves       []movingTask
	ownListed   bool     // the attempt's task is listed
	ownEnded    int64    // when that task ended, by its node's clock; 0 if unknown
	reachesBack bool     // the list of the attempt's node goes back to the announcement
	offline     []string // nodes that couldn't be asked
}

// A movingTask is a task that moves or renames volumes.
type movingTask struct {
	upid   string // as the node lists it
	parsed api.UPID
}

// readOwnNode reads the tasks of the attempt's node.
func (s *moveSearch) readOwnNode(ctx context.Context, h *inventory.Cluster) (err error) {
	s.reachesBack, err = h.EachTask(ctx, s.filter.Node, s.filter.From, s.noteTask)
	return err
}

// readOtherNodes reads the tasks of all other nodes that are online.
func (s *moveSearch) readOtherNodes(ctx context.Context, h *inventory.Cluster) error {
	state, err := h.State(ctx, h.ActiveFront(ctx))
	if err != nil {
		return err
	}

	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		if node == s.filter.Node {
			continue
		}
		if !state.Online[node] {
			s.offline = append(s.offline, node)
			continue
		}
		if _, err := h.EachTask(ctx, node, s.filter.From-maxNodeClockSkew, s.noteTask); err != nil {
			return err
		}
	}
	return nil
}

// noteTask records a listed task if it is the attempt's own, or moves the guest's volumes.
func (s *moveSearch) noteTask(row inventory.TaskRow, u api.UPID) {
	switch {
	case s.filter.Matches(u):
		s.ownListed = true
		if row.End != nil {
			s.ownEnded = max(s.ownEnded, int64(*row.End))
		}
	case slices.Contains(movingTasks, u.Type) && ownerInID(u.ID) == s.vmid && ranSince(row, s.sinceOn(u.Node)):
		s.moves = append(s.moves, movingTask{upid: row.UPID, parsed: u})
	}
}

// sinceOn returns the time from which moves on a node count. Another node has another clock, so it keeps the tolerance.
func (s *moveSearch) sinceOn(node string) int64 {
	if node == s.filter.Node {
		return s.since
	}
	return s.filter.From
}

// movesCountFrom returns the time, by the clock of the attempt's node, from which a move may explain why the target is gone.
//
// If the attempt's task ran, writ had found the target in its place after it read that clock. So a move that had ended by then
// didn't take it away. Without a task, that read may never have happened.
func (p *Probe) movesCountFrom(filter inventory.TaskFilter) int64 {
	if p.ExitStatus == "" {
		return filter.From
	}
	return max(filter.From, filter.Reread)
}

// result returns the moves that the task lists show or can't rule out.
func (s *moveSearch) result() volumeMove {
	why := s.gaps()
	owners := []int{s.vmid}
	for _, move := range s.moves {
		if s.beganAfterRemoval(move.parsed) {
			continue
		}
		why = append(why, "task "+move.upid+" may have taken it elsewhere")
		if _, to, ok := strings.Cut(move.parsed.ID, ">"); ok {
			owners = append(owners, ownerInID(to))
		}
	}

	slices.Sort(why)
	why = slices.Compact(why)
	return volumeMove{Why: op.Because(strings.Join(why, "; ")), Owners: owners}
}

// gaps returns why the task lists may lack a move. Gaps only count if the attempt's task doesn't report the removal.
func (s *moveSearch) gaps() []string {
	if s.removed {
		return nil
	}

	var why []string
	for _, node := range s.offline {
		why = append(why, fmt.Sprintf("node %s is off, so writ can't tell whether a task there has moved it", node))
	}
	if !s.ownListed && !s.reachesBack {
		why = append(why, fmt.Sprintf("node %s does not list the attempt's task any more, nor what else was done", s.filter.Node))
	}
	return why
}

// beganAfterRemoval reports whether a task certainly began after the attempt's task had removed the volumes.
func (s *moveSearch) beganAfterRemoval(u api.UPID) bool {
	if !s.removed || s.ownEnded == 0 {
		return false
	}

	latestEnd := s.ownEnded
	if u.Node != s.filter.Node {
		latestEnd += maxNodeClockSkew
	}
	return int64(u.Start) > latestEnd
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
		if isMigration && u.ID == api.FormatVMID(p.Guest.VMID) && ranSince(row, p.movesCountFrom(tr)) {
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
