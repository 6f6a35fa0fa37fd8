package executor

import (
	"context"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// checkLaterTasks makes the effect of a failed task unknown if a later task has changed the same target. Recovery may look long
// after the failure. By then, people may have finished the work, or repaired the damage so well that the target looks untouched.
func (p *Probe) checkLaterTasks(ctx context.Context, f host.Finding) (host.Finding, error) {
	failed := p.ExitStatus != "" && !p.taskSucceeded()
	if !failed || p.Attempt.Announced.Class.About().Takes == class.TakesNothing {
		return f, nil
	}

	credited := f.Evidence.Effect == op.EffectDone || f.Evidence.Effect == op.EffectPartial
	mayBeRepaired := !credited && p.repairCanHideEffect(f)
	if !credited && !mayBeRepaired {
		return f, nil
	}

	later, err := p.laterSuccess(ctx, mayBeRepaired)
	if err != nil {
		return host.Finding{}, err
	}
	if later == "" {
		return f, nil
	}

	// A part of the loss may still be this attempt's, so its writ must not run again.
	if p.signs.looks != host.LooksDamaged {
		p.note(host.LooksChanged, "a later task has changed the target")
	}

	unknown := newFinding(op.EffectUnknown, nil,
		fmt.Sprintf("the task ended with %q", api.Clip(p.ExitStatus)),
		fmt.Sprintf("task %s has succeeded on the same target since, so only the failed task's log can show what it did", later))
	unknown.MayStillAct = f.MayStillAct
	return unknown, nil
}

// repairCanHideEffect reports whether a finding would allow the effect "none" only because of how a guest looks now.
func (p *Probe) repairCanHideEffect(f host.Finding) bool {
	repairable := slices.Contains([]op.Class{op.GuestDestroy, op.RestoreOverwrite, op.SnapshotRollback}, p.Attempt.Class)
	looksChanged := f.Evidence.Effect == op.EffectUnknown && p.signs.looks > host.LooksUntouched
	return repairable && !looksChanged && !f.NeverStarted && !p.failedBeforeEffect
}

// laterSuccess returns a task that has done the attempt's work since its own task began; empty if the node lists none.
// With orRestore, a restore of the guest counts too.
func (p *Probe) laterSuccess(ctx context.Context, orRestore bool) (string, error) {
	filter, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return "", err
	}

	began := filter.From
	var others []api.UPID
	_, err = p.Host.EachTask(ctx, filter.Node, filter.From, func(row inventory.TaskRow, u api.UPID) {
		counts := u.Type == filter.Type || (orRestore && u.IsRestore())
		switch {
		case filter.Matches(u) && (filter.Own || !host.Succeeded(row.Status)): // a shared token also matches later ops
			began = int64(u.Start)
		case counts && u.ID == filter.ID && host.Succeeded(row.Status):
			others = append(others, u)
		}
	})
	if err != nil {
		return "", err
	}

	for _, u := range others {
		if int64(u.Start) < began {
			continue
		}
		same, err := p.hasSameTarget(ctx, u)
		if err != nil || same {
			return u.String(), err
		}
	}
	return "", nil
}

// hasSameTarget checks a successful task with the attempt's type and id. The id of a volume's deletion only names owner and storage.
func (p *Probe) hasSameTarget(ctx context.Context, u api.UPID) (bool, error) {
	volume := p.Attempt.Target.Volume
	if volume == "" {
		return true, nil
	}

	log, err := p.Host.TaskLog(ctx, u.String())
	return slices.Contains(log, "Removed volume '"+volume+"'"), err
}
