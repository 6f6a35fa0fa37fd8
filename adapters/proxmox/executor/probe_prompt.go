package executor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The effect "none" lets a writ run again. A repaired target looks like an untouched one, so after a failed task only a prompt look
// proves that effect. The rule only uses the host's answers, so a restart of writ doesn't weaken it.

// How soon after a task's failure people can hide what it did.
const (
	timeToPutBack = 15 * time.Second // a volume or a backup. A look at slow storage must fit in
	timeToUnlock  = 4 * time.Second  // a guest, whose lock is the only trace of half a rollback
)

// requirePromptLook makes the effect unknown if the target looks untouched, but that proves nothing. Call it after all
// other reads of the target, because the time counts until the look's end.
func (p *Probe) requirePromptLook(ctx context.Context, f host.Finding) (host.Finding, error) {
	limit := p.repairTime()
	restsOnLook := f.Evidence.Effect == op.EffectNone && p.taskMayHaveActed() && !p.failedBeforeEffect
	if !restsOnLook || limit == 0 {
		return f, nil
	}

	prompt, err := p.failedWithin(ctx, limit)
	if err != nil || prompt {
		return f, err
	}

	f.Evidence.Effect = op.EffectUnknown
	f.MayBeRepaired = true
	return f, nil
}

// repairTime returns how soon people can hide the effect of a failed task; 0 if they can't.
func (p *Probe) repairTime() time.Duration {
	switch p.Attempt.Class.On(p.Attempt.Target).Takes {
	case class.TakesGuest, class.TakesGuestByRestore, class.TakesVolume:
		return timeToPutBack
	case class.TakesSince:
		if p.Before.Status != "running" { // otherwise its unbroken uptime is the proof
			return timeToUnlock
		}
	case class.TakesSnapshot: // its mark outlasts an unlock, and it can't be made again
	case class.TakesPool, class.TakesContent: // only the task's error proves that a wipe had no effect
	case class.TakesNothing:
	}
	return 0
}

// failedWithin reports whether the attempt's task is known to have failed so recently, by its node's clock.
func (p *Probe) failedWithin(ctx context.Context, limit time.Duration) (bool, error) {
	if !p.allowsPromptLook(p.ExitStatus) {
		return false, nil
	}

	failures, err := p.listedFailures(ctx)
	if err != nil {
		return false, err
	}
	if len(failures) == 0 {
		return false, nil
	}

	now, err := p.Host.NodeTime(ctx, p.Attempt.Node)
	if err != nil {
		return false, err
	}

	// Any of them may have done the damage. An end in the future means that the clock was set back.
	isLate := func(row inventory.TaskRow) bool {
		return !p.allowsPromptLook(row.Status) || now.Sub(time.Unix(int64(*row.End), 0)).Abs() >= limit
	}
	return !slices.ContainsFunc(failures, isLate), nil
}

// allowsPromptLook reports whether a prompt look can prove anything about a task that has failed in this way.
func (p *Probe) allowsPromptLook(exitStatus string) bool {
	if p.Attempt.Class != op.SnapshotRollback {
		// A node lists as a task's end the time when it noticed that. If the task died with its node, that is after the outage.
		return !wasKilled(exitStatus)
	}

	// A stopped guest can look untouched after a whole rollback, however soon writ looks: root can unlock it while the task is
	// running, and the start of a snapshot with memory can fail after the task has restored the same configuration. So the error must
	// show how far the task got. It waits for the guest's lock file before its first change, and later only while the guest is locked.
	return exitStatus == lockFileTimeout(p.Guest) || api.MatchAny(p.NoEffect, exitStatus)
}

// lockFileTimeout returns the error of a task that didn't get a guest's own lock file.
func lockFileTimeout(g op.Guest) string {
	file := fmt.Sprintf("/var/lock/qemu-server/lock-%d.conf", g.VMID)
	if g.Type == op.LXC {
		file = fmt.Sprintf("/run/lock/lxc/pve-config-%d.lock", g.VMID)
	}
	return "can't lock file '" + file + "' - got timeout"
}

// listedFailures returns the failed tasks that may be the attempt's, if the node lists their end. There are several if the call was
// delivered twice, or if other ops share the token.
func (p *Probe) listedFailures(ctx context.Context) ([]inventory.TaskRow, error) {
	filter, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return nil, err
	}
	announced := time.Unix(filter.From, 0).Add(clockTolerance)

	var since, before []inventory.TaskRow
	_, err = p.Host.EachTask(ctx, filter.Node, filter.From, func(row inventory.TaskRow, u api.UPID) {
		switch {
		case !filter.Matches(u), row.End == nil, host.Succeeded(row.Status):
		case filter.Own, !u.StartTime().Before(announced):
			since = append(since, row)
		default:
			before = append(before, row)
		}
	})

	// A task from before the announcement is the previous attempt's, unless the node's clock was set meanwhile.
	if len(since) == 0 {
		return before, err
	}
	return since, err
}
