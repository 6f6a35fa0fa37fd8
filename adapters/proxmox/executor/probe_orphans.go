package executor

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// ticksPerSecond is the unit of a UPID's process start (Linux: USER_HZ).
const ticksPerSecond = 100

// killedTexts are the exit statuses of a task whose worker was killed or interrupted, lost its node (pve-common
// Tools.pm#upid_read_status, by version), or gave up on a child.
var killedTexts = api.WholeTexts(
	`unexpected status`,
	`unable to (?:read tail|open file -|extract last line|get last line)[^\n]*`,
	`[^\n]*interrupt[^\n]*`,
	`[^\n]*got timeout`,
)

// orphanProcesses reports whether a child of the task's worker may still be running. A worker removes volumes with
// programs such as lvremove, zfs or rbd. One that ran when the worker was killed continues, and a volume that is
// listed now may soon be gone.
//
// The host can't list its processes. Only a restart of the node proves that none is left: its uptime was longer when
// the task began than it is now. The kernel counts both from its start, so changed clocks don't matter.
//
// If none can be running, there is no obstacle, and proof says why.
func (p *Probe) orphanProcesses(ctx context.Context) (orphan op.Obstacle, proof string, err error) {
	if !wasKilled(p.ExitStatus) {
		return op.Obstacle{}, "", nil
	}
	if p.neverStarted != "" {
		return op.Obstacle{}, p.neverStarted, nil
	}

	node := p.Attempt.Node
	child, look := "lvremove, zfs or rbd, may still be removing a volume", "volumes"
	if p.Attempt.Target.Disk != "" {
		child, look = "wipefs or dd, may still be writing to the disk", "disk"
	}
	if p.Attempt.Class == op.BackupDelete {
		child, look = "proxmox-backup-client, may still be deleting the backup", "backups"
	}
	what := fmt.Sprintf("the task's worker was killed or interrupted (%q), and a child of it, such as %s",
		api.Clip(p.ExitStatus), child)

	found, err := p.tasks(ctx)
	if err != nil {
		return op.Obstacle{}, "", err
	}
	up, err := p.Host.Uptime(ctx, node)
	if err != nil {
		return op.Obstacle{}, "", err
	}

	if len(found) == 0 {
		return op.Becausef("%s; node %s lists no such task any more, "+
			"so writ can't tell whether it has restarted since", what, node), "", nil
	}
	for _, upid := range found {
		u, err := api.ParseUPID(upid)
		if err != nil {
			return op.Obstacle{}, "", err
		}
		// Equal isn't enough, as the shown uptime is rounded.
		if began := u.PStart / ticksPerSecond; u.Node != node || up >= began {
			return op.Becausef("%s; node %s may not have restarted since "+
				"(it is up for %d s, and was for %d s when the task began): "+
				"see that no such process of task %s is left, and look again at the %s",
				what, node, up, began, upid, look), "", nil
		}
	}

	return op.Obstacle{}, fmt.Sprintf("the task's worker was killed or interrupted (%q), but node %s has restarted since, "+
		"and no child of it is left",
		api.Clip(p.ExitStatus), node), nil
}

// tasks returns the tasks that may be the attempt's.
func (p *Probe) tasks(ctx context.Context) ([]string, error) {
	filter, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return nil, err
	}
	found, _, err := p.Host.MatchingTasks(ctx, filter)
	return found, err
}

// mayHaveRestarted reports whether the attempt's node may have restarted since its task began. It is true if no such
// task is listed any more.
func (p *Probe) mayHaveRestarted(ctx context.Context) (bool, error) {
	found, err := p.tasks(ctx)
	if err != nil || len(found) == 0 {
		return true, err
	}
	up, err := p.Host.Uptime(ctx, p.Attempt.Node)
	if err != nil {
		return false, err
	}
	for _, upid := range found {
		if u, err := api.ParseUPID(upid); err != nil || up < u.PStart/ticksPerSecond {
			return true, err
		}
	}
	return false, nil
}
