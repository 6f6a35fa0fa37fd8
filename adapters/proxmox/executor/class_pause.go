package executor

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// pauseDrivers are for classes that distinguish paused machines from running ones.
func pauseDrivers() []*Driver {
	return []*Driver{
		pauseDriver(op.GuestResume, "resume", probeResume),
	}
}

// pauseDriver is a powerDriver that reads whether a machine is paused. The host otherwise counts it as running.
func pauseDriver(class op.Class, call string, decide func(*powerResult) host.Finding) *Driver {
	d := powerDriver(class, call, decide)
	d.Refusals = func(t Attempt) []api.Pattern {
		return slices.Concat(powerRefusals(call)(t), api.WholeTexts(notRunningTexts(t)...))
	}
	d.NoEffect = slices.Concat(powerTaskTexts, pauseTaskTexts)

	d.Observe = func(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
		seen, err := observeGuest(ctx, h, a)
		if err != nil || !seen.Found {
			return seen, err
		}
		err = h.ReadStatus(ctx, *a.Intent.Target.Guest, &seen, true)
		return seen, err
	}

	d.Probe = func(ctx context.Context, p *Probe) (host.Finding, error) {
		w, err := readPowerState(ctx, p)
		if err == nil && w.now.Status == "running" {
			err = p.Host.ReadStatus(ctx, p.Guest, &w.now, true)
		}
		if err != nil {
			return host.Finding{}, err
		}
		return decide(w), nil
	}
	return d
}

// pauseTaskTexts come before the machine is resumed (qemu-server QemuServer/RunState.pm#vm_resume).
var pauseTaskTexts = api.WholeTexts(`VM [0-9]+ not running`, `VM [0-9]+ is a template and cannot be resumed!`)

// probeResume decides about a machine that should be resumed. A task also ends with OK if the machine was running.
func probeResume(w *powerResult) host.Finding {
	if f, decided := w.unclear(); decided {
		return f
	}
	running := w.now.Status == "running"
	same := w.now.Status == w.p.Before.Status && w.now.Lock == w.p.Before.Lock
	switch {
	case w.p.taskSucceeded() && running:
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome())
	case w.p.taskSucceeded():
		return newFinding(op.EffectDone, nil, w.state(), w.taskOutcome()+"; it has been paused or stopped again since")
	case !same:
		return w.causedByOthers(": it was resumed or stopped since, and writ can't tell by whom")
	case w.taskRan():
		return newFinding(op.EffectNone, nil, w.state()+", as it was before", w.taskOutcome())
	}
	return newFinding(op.EffectNone, nil, w.state()+", as it was before")
}
