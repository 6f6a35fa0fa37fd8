package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// endedEarly decides about a task whose error comes before any effect. That is proof for this task, but for the
// attempt only if it has no other task: the request may have been delivered twice, and one of two tasks on a guest
// finds it locked or gone.
//
// decided is false if another task got further. The probe then uses that task's end and the host's state.
func (p *Probe) endedEarly(ctx context.Context, texts []api.Pattern) (f host.Finding, decided bool, err error) {
	if !api.MatchAny(texts, p.ExitStatus) {
		return host.Finding{}, false, nil
	}

	raised := fmt.Sprintf("the host raises %q before any effect", api.Clip(p.ExitStatus))
	if p.Attempt.ByRoot {
		f, err := p.checkRootTasks(ctx, newFinding(op.EffectNone, nil, raised))
		return f, err == nil, err
	}
	if p.Attempt.Token.Name == "" {
		// Tasks of other ops look like duplicates.
		return newFinding(op.EffectNone, nil, raised), true, nil
	}

	all, running, err := p.duplicateTasks(ctx)
	switch {
	case err != nil:
		return host.Finding{}, false, err
	case running != "":
		return anotherRuns(running, raised), true, nil
	}

	further := slices.DeleteFunc(all, func(t host.Task) bool { return api.MatchAny(texts, t.ExitStatus) })
	if len(further) == 0 {
		return newFinding(op.EffectNone, nil, raised,
			fmt.Sprintf("the attempt has no other task on node %s that got further", p.Attempt.Node)), true, nil
	}
	p.useTask(further)
	return host.Finding{}, false, nil
}

// checkDuplicates checks whether another task of the attempt may still change a target that looks untouched. The
// target's state counts only if it was read after all of them had ended.
func (p *Probe) checkDuplicates(ctx context.Context, untouched host.Finding) (host.Finding, error) {
	if p.Attempt.ByRoot && p.ExitStatus != "" {
		return p.checkRootTasks(ctx, untouched)
	}
	if p.ExitStatus == "" || p.Attempt.Token.Name == "" {
		// No task ever ran, or tasks of other ops look like duplicates.
		return untouched, nil
	}
	all, running, err := p.duplicateTasks(ctx)
	switch {
	case err != nil:
		return host.Finding{}, err
	case running != "":
		return anotherRuns(running, untouched.Evidence.Reasons...), nil
	case len(all) < 2:
		return untouched, nil
	}
	p.useTask(all)
	return p.Decide(ctx, p)
}

// checkRootTasks makes the effect on an untouched target unknown if root@pam has several such tasks since the
// announcement. They may be a person's, or the call was delivered twice and one found busy what the other was
// changing. It isn't known whose they are.
func (p *Probe) checkRootTasks(ctx context.Context, untouched host.Finding) (host.Finding, error) {
	found, err := p.tasks(ctx)
	if err != nil || len(found) < 2 {
		return untouched, err
	}
	return newFinding(op.EffectUnknown, nil, append(untouched.Evidence.Reasons,
		fmt.Sprintf("yet node %s has more than one such task of %s since: "+
			"a person's, or the call was delivered more than once; look at the logs of %s",
			p.Attempt.Node, api.RootUser, strings.Join(found, ", ")))...), nil
}

// duplicateTasks returns the tasks of the attempt's own credential on its node, and one of them that is still running.
func (p *Probe) duplicateTasks(ctx context.Context) (all []host.Task, running string, err error) {
	found, err := p.tasks(ctx)
	if err != nil {
		return nil, "", err
	}
	for _, upid := range found {
		t, err := p.Host.Task(ctx, upid)
		switch {
		case err != nil:
			return nil, "", err
		case t.Phase != host.TaskEnded:
			return nil, upid, nil
		}
		all = append(all, t)
	}
	return all, "", nil
}

// anotherRuns returns the finding while another task of the attempt runs.
func anotherRuns(upid string, reasons ...string) host.Finding {
	f := newFinding(op.EffectUnknown, nil,
		append(slices.Clone(reasons),
			"yet the call was delivered more than once, and another task of the attempt has not ended: "+upid)...)
	f.MayStillAct = true
	return f
}

// useTask uses a successful task as the attempt's, or else any.
func (p *Probe) useTask(tasks []host.Task) {
	p.neverStarted = ""
	last := tasks[max(0, slices.IndexFunc(tasks, func(t host.Task) bool { return host.Succeeded(t.ExitStatus) }))]
	p.ExitStatus, p.Log = last.ExitStatus, last.Log
}
