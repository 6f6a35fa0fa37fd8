package executor

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// FindTasks implements host.Executor.
//
// Only the announced node can have run the request, as its name is in the path. So only that node decides whether the
// search is complete. With the attempt's own token the other nodes and the cluster's log are read too. Any task there
// is the attempt's, and it doesn't matter if they can't be read.
//
// The search is complete if the node's history reaches back to tasks that ended before the launch, even if its clock
// was changed since. An error means that the announced node couldn't be read and nothing was found elsewhere.
func (x *executor) FindTasks(ctx context.Context, announced *op.Launching) (host.TaskSearch, error) {
	s, err := x.findTasks(ctx, announced)
	if err == nil && x.driver.On(announced.Target).ByRoot {
		s = sharedTasks(s)
	}
	return s, err
}

// findTasks is FindTasks, including tasks that may be a person's.
func (x *executor) findTasks(ctx context.Context, announced *op.Launching) (host.TaskSearch, error) {
	h := x.host
	t, err := x.announced(announced)
	if err != nil {
		return host.TaskSearch{}, fmt.Errorf("look for the tasks of an attempt: %w", err)
	}
	if t.Token, err = h.tokenOf(announced); err != nil {
		return host.TaskSearch{}, fmt.Errorf("look for the tasks of an attempt: %w", err)
	}

	s := host.TaskSearch{Exact: t.Token.Name != ""}
	if t.TaskType == "" {
		s.Complete = true
		return s, nil
	}

	tr, err := h.filterFor(ctx, t)
	if err == nil {
		err = h.searchNode(ctx, tr, &s)
	}
	if err != nil {
		tr = inventory.TaskFilter{
			Node: t.Node, Type: t.TaskType, ID: t.TaskID, User: announced.Credential, Own: s.Exact,
			From: announced.At.Unix(),
		}
		s.Complete = false
		s.Reasons = append(s.Reasons,
			fmt.Sprintf("node %s, the only one that can have run the request, could not be asked: %v", t.Node, err))
	}

	h.searchLog(ctx, tr, &s)
	if s.Exact {
		h.searchOtherNodes(ctx, tr, &s)
	}
	if err != nil && len(s.UPIDs) == 0 {
		return host.TaskSearch{}, fmt.Errorf("look for the tasks of %s: %w", announced.Target, err)
	}
	return s, nil
}

// sharedTasks is for a credential that people use too, whose tasks look just like the attempt's. It lists the tasks for
// the operator to compare, and attributes none to the attempt.
func sharedTasks(s host.TaskSearch) host.TaskSearch {
	for _, upid := range s.UPIDs {
		s.Reasons = append(s.Reasons,
			fmt.Sprintf("%s is the attempt's task, or a person's who did the same at that time: look at its log", upid))
	}
	s.UPIDs = nil
	return s
}

// noWorker is the refusal of a host that has forked a worker but couldn't start it. The worker ends without doing
// anything and is still listed as a task (pve-common RESTEnvironment.pm#fork_worker).
const noWorker = "got no worker upid - start worker failed"

// emptyLogs match the line that the host shows for an empty or missing log.
var emptyLogs = api.WholeTexts(`no content`, `unable to open file - [^\n]*`)

// withoutNeverStarted removes the worker that never started from the tasks of a refused attempt. Any other task means
// that the call was delivered twice.
func withoutNeverStarted(ctx context.Context, h *inventory.Cluster, upids []string) []string {
	i := slices.IndexFunc(upids, func(upid string) bool { return neverStarted(ctx, h, upid) })
	if i < 0 {
		return upids
	}
	return slices.Delete(slices.Clone(upids), i, i+1)
}

// neverStarted reports whether a task ended without a verdict and without any output. It isn't known while the task is
// listed as running; its worker ends soon.
func neverStarted(ctx context.Context, h *inventory.Cluster, upid string) bool {
	for pause := inventory.FirstPause; ; pause = min(2*pause, inventory.LastPause) {
		t, err := h.Task(ctx, upid)
		switch {
		case err == nil && t.Phase == host.TaskEnded:
			isPlaceholder := len(t.Log) == 1 && api.MatchAny(emptyLogs, t.Log[0])
			return t.ExitStatus == noVerdict && (len(t.Log) == 0 || isPlaceholder)
		case err == nil && t.Phase == host.TaskForgotten:
			// Without a log there is no status, but the list has it.
			return listedAs(ctx, h, upid, noVerdict)
		}
		if inventory.Wait(ctx, pause) != nil {
			return false
		}
	}
}

// noVerdict is the status of a task whose worker reported none.
const noVerdict = "unexpected status"

func listedAs(ctx context.Context, h *inventory.Cluster, upid, status string) bool {
	u, err := api.ParseUPID(upid)
	if err != nil {
		return false
	}
	rows, err := h.ListTasks(ctx, u.Node, url.Values{
		"limit": {fmt.Sprint(inventory.PageRows)}, "source": {"all"}, "typefilter": {u.Type},
		"since": {fmt.Sprint(u.Start)}, "until": {fmt.Sprint(u.Start)},
	})
	return err == nil && slices.ContainsFunc(rows,
		func(row inventory.TaskRow) bool { return row.UPID == upid && row.Status == status })
}
