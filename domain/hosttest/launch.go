package hosttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Observe implements host.Executor.
func (h *Host) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	if h.OnSurvey != nil && a.Survey == nil {
		h.OnSurvey(ctx)
	}
	if h.OnLook != nil {
		h.OnLook()
	}

	h.Lock()
	defer h.Unlock()
	if err := cmp.Or(h.Unreachable, h.Busy); err != nil {
		return op.Observed{}, err
	}

	h.Surveys++
	seen := h.withFingerprint(h.Guests[a.Intent.Target.Guest.VMID])
	if h.Detailed {
		seen.Plan = h.planDigest(a.Intent)
	}
	if a.Survey != nil && a.Survey.Digest != seen.Digest {
		return op.Observed{}, errors.New("the guest has changed")
	}

	if !h.Undated {
		seen.NodeTime = cmp.Or(seen.NodeTime, time.Now().Unix())
	}
	return seen, h.fail("Observe")
}

// Request implements host.Executor.
func (*Host) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	r := a.Intent.About().Requests[class.VM]
	p := a.Intent.Params
	query := make(url.Values)
	vmid := strconv.Itoa(a.Intent.Target.Guest.VMID)
	names := strings.NewReplacer("{node}", seen.Node, "{vmid}", vmid, "{snapshot}", p.Snapshot, "{storage}", p.Storage)
	for name, value := range r.Must {
		query.Set(name, names.Replace(value))
	}
	return op.Request{Method: r.Method, Path: names.Replace(r.Path), Query: query.Encode()}, "writ@pve!launch", nil
}

var errLost = errors.New("the connection broke")

// Launch implements host.Executor.
func (h *Host) Launch(_ context.Context, a host.Attempt, l *op.Launching) (string, error) {
	if h.Lossy.Load() {
		return "", errLost
	}

	lost := error(nil)
	if h.OnLaunch != nil {
		lost = h.OnLaunch(l.Nonce)
	}
	vmid := 0
	if l.Target.Guest != nil {
		vmid = l.Target.Guest.VMID
	}

	h.Lock()
	h.launches = append(h.launches, Launch{Nonce: l.Nonce, At: clocktest.Clock{}.Now(), Guest: h.Guests[vmid], Attempt: a, Announced: l})
	h.inFlight[vmid]++
	h.Overlap = h.Overlap || h.inFlight[vmid] > 1
	launcher := h.Launcher
	h.Unlock()
	defer h.Do(func(h *Host) { h.inFlight[vmid]-- })

	if launcher != nil {
		return launcher(h, l)
	}
	upid := h.CarryOut(l, "OK")
	if lost != nil {
		return "", errors.Join(errLost, lost)
	}
	return upid, nil
}

// HoldLaunches makes requests wait until the returned channel is closed.
func (h *Host) HoldLaunches() chan struct{} {
	hold := make(chan struct{})
	h.Do(func(h *Host) {
		h.Launcher = func(h *Host, l *op.Launching) (string, error) {
			<-hold
			return h.CarryOut(l, "OK"), nil
		}
	})
	return hold
}

// CarryOut lets a request take effect, and returns its ended task.
func (h *Host) CarryOut(l *op.Launching, exit string) string {
	h.Lock()
	defer h.Unlock()
	switch vmid := l.Target.Guest.VMID; {
	case l.Class == op.GuestStop || l.Class == op.GuestShutdown:
		g := h.Guests[vmid]
		g.Status = "stopped"
		g.PID = 0
		g.Uptime = 0
		h.Guests[vmid] = g
	case !l.Class.Benign():
		delete(h.Guests, vmid)
	}
	h.Effects[l.Nonce]++
	return h.addTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: exit})
}

// StartTask returns a task of the request that has no effect.
func (h *Host) StartTask(l *op.Launching, t host.Task) string {
	h.Lock()
	defer h.Unlock()
	return h.addTask(l, t)
}

func (h *Host) addTask(l *op.Launching, t host.Task) string {
	kind := l.Class.On(l.Target).Requests[class.VM].Task
	upid := fmt.Sprintf("UPID:%s:%08X:%s:%08X:%s:%d:%s:",
		l.Node, len(h.owners)+1, strings.ToUpper(l.OpID[:8]), l.At.Unix(), kind, l.Target.Guest.VMID, l.Credential)
	h.Tasks[upid], h.owners[upid] = t, l.OpID
	return upid
}

// Launches returns the requests that reached the host, oldest first.
func (h *Host) Launches() []Launch {
	h.Lock()
	defer h.Unlock()
	return slices.Clone(h.launches)
}

// LaunchCount returns how many requests reached the host.
func (h *Host) LaunchCount() int { return len(h.Launches()) }

// Launched returns how many requests of an op reached the host.
func (h *Host) Launched(n op.Nonce) (times int) {
	for _, l := range h.Launches() {
		if l.Nonce == n {
			times++
		}
	}
	return times
}

// Task implements host.Host.
func (h *Host) Task(_ context.Context, upid string) (host.Task, error) {
	if h.Hold != nil {
		select {
		case <-h.Hold:
		default:
			return host.Task{Phase: host.TaskActive}, nil
		}
	}
	h.Lock()
	defer h.Unlock()
	if err := h.fail("Task"); err != nil {
		return host.Task{}, err
	}
	t, ok := h.Tasks[upid]
	if !ok {
		return host.Task{Phase: host.TaskForgotten}, nil
	}
	if h.ForgetsTasks {
		delete(h.Tasks, upid)
	}
	t.ExitStatus = cmp.Or(h.Exit, t.ExitStatus)
	return t, nil
}

// PrecedesEffect implements host.Executor.
func (*Host) PrecedesEffect(exit string) bool { return strings.Contains(exit, "locked") }

// Probe implements host.Executor.
func (h *Host) Probe(_ context.Context, l *op.Launching, exit string, _ []string) (host.Finding, error) {
	h.Lock()
	defer h.Unlock()
	if err := h.fail("Probe"); err != nil {
		return host.Finding{}, err
	}
	if h.OnProbe != nil {
		h.OnProbe(exit)
	}
	switch {
	case h.Finding != nil:
		return *h.Finding, nil
	case l.Class == op.GuestDestroy && h.gone(l), l.Class != op.GuestDestroy && h.Effects[l.Nonce] > 0:
		return host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"no such guest any more"}}}, nil
	}
	return host.Finding{Evidence: op.Evidence{Effect: op.EffectNone, Reasons: []string{"the guest is as it was"}}}, nil
}

// gone reports whether the request's guest no longer exists. The caller holds the lock.
func (h *Host) gone(l *op.Launching) bool {
	g := h.Guests[l.Target.Guest.VMID]
	return !g.Found || g.SMBIOSUUID != l.Observed.SMBIOSUUID
}
