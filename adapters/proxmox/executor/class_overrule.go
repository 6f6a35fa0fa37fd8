package executor

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// overruleTimeout is how long a stop's task waits for the guest's lock. Aborting a shutdown after that is of no use.
const overruleTimeout = 10 * time.Second

// overruleOwnShutdowns aborts the shutdowns of other attempts, after the host has started a stop that overrules them. The host
// doesn't let one token abort another's task, but their owner may (pve-guest-common GuestHelpers.pm#abort_guest_tasks).
//
// The stop is sent first, so that a refused stop leaves the shutdown alone. If this fails, the stop times out at the guest's lock.
func (h *Launcher) overruleOwnShutdowns(ctx context.Context, t Attempt, log *slog.Logger) {
	query, _ := url.ParseQuery(t.Request.Query) // it was checked before it was sent
	if h.Service == nil || query.Get("overrule-shutdown") != "1" {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, overruleTimeout)
	defer cancel()
	rows, err := h.ListTasks(ctx, t.Node, url.Values{"source": {"active"}, "vmid": {api.FormatVMID(t.Guest.VMID)}})
	if err != nil {
		log.Warn("can't look for shutdowns that the stop overrules", "err", err)
		return
	}

	scope := api.Scope{User: h.Service.Name(), Node: t.Node, Guest: t.Guest}
	for _, row := range rows {
		if scope.Task, err = api.ParseUPID(row.UPID); err != nil || !scope.IsOwnShutdown(scope.Task) {
			continue
		}
		abort := api.Mutation{
			Kind: api.Abort, Scope: scope, Request: op.Request{Method: http.MethodDelete, Path: scope.Task.Path()},
		}
		if _, err := h.Service.SendAsUser(ctx, h.At(t.Node), abort); err != nil {
			log.Warn("can't abort a shutdown that the stop overrules", "upid", row.UPID, "err", err)
		}
	}
}

// overrulingStop returns the task of a stop that has taken over from an interrupted shutdown; "" if there is none. That stop began
// while the shutdown was running, and hasn't failed.
func (p *Probe) overrulingStop(ctx context.Context) (string, error) {
	if p.Attempt.Class != op.GuestShutdown || !strings.Contains(p.ExitStatus, "interrupt") {
		return "", nil
	}
	own, err := p.Host.filterFor(ctx, p.Attempt)
	if err != nil {
		return "", err
	}

	stopType := strings.Replace(p.Attempt.TaskType, "shutdown", "stop", 1)
	var stops []api.UPID
	var began, ended int64
	_, err = p.Host.EachTask(ctx, p.Attempt.Node, own.From, func(row inventory.TaskRow, u api.UPID) {
		isStop := u.Type == stopType && u.ID == p.Attempt.TaskID
		hasFailed := row.End != nil && !host.Succeeded(row.Status)
		switch {
		case own.Matches(u) && row.End != nil:
			began, ended = int64(u.Start), int64(*row.End)
		case isStop && !hasFailed:
			stops = append(stops, u)
		}
	})

	i := slices.IndexFunc(stops, func(u api.UPID) bool { return began <= int64(u.Start) && int64(u.Start) <= ended })
	if err != nil || i < 0 {
		return "", err
	}
	return stops[i].String(), nil
}

// overruled is the finding for a shutdown that a stop has ended. Processes that it left can only do what the stop does, so the op
// ends, and people needn't settle it.
func (w *powerResult) overruled() host.Finding {
	return newFinding(op.EffectPartial, nil, w.state(),
		fmt.Sprintf("it was asked to shut down, and a stop overruled that (%s)", w.overruledBy))
}
