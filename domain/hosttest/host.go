// Package hosttest is a host in memory, for tests of ops and what precedes them.
package hosttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A Host has guests, and stops or removes them as soon as an op is launched. Benign ops leave them as they are.
type Host struct {
	// Hold, if set, keeps tasks running until it is closed.
	Hold chan struct{}
	// Exit is the exit status of tasks; OK if it is empty.
	Exit string
	// Lossy loses all requests on their way, and no fence is confirmed.
	Lossy atomic.Bool

	// OnLaunch, if set, runs before a request takes effect. After an error, the answer gets lost.
	OnLaunch func(n op.Nonce) error
	// OnLook, if set, runs before an op observes its guest.
	OnLook func()

	mu       sync.Mutex // guards what follows
	guests   map[int]op.Observed
	made     int
	launches []Launch
}

// A Launch is a request that reached the host.
type Launch struct {
	Nonce op.Nonce
	At    time.Time
	Guest op.Observed // as the request found it
}

// New returns a host without guests.
func New() *Host { return &Host{guests: make(map[int]op.Observed)} }

// Make makes a new guest, and replaces any other with the VMID.
func (h *Host) Make(vmid int) op.Observed {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.made++
	h.guests[vmid] = op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: vmid, Name: "ci", SMBIOSUUID: fmt.Sprintf("00000000-0000-4000-8000-%012x", h.made),
		Volumes: []string{fmt.Sprintf("local-lvm:vm-%d-disk-0", vmid)}, Digest: fmt.Sprintf("%040x", h.made), Status: "stopped", NodeOnline: true, Quorate: true,
	}
	return h.guests[vmid]
}

// Change changes a guest, or makes one.
func (h *Host) Change(vmid int, change func(*op.Observed)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.guests[vmid]
	change(&g)
	h.guests[vmid] = g
}

// See returns a guest.
func (h *Host) See(vmid int) op.Observed {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.guests[vmid]
}

// Launches returns the requests that reached the host, oldest first.
func (h *Host) Launches() []Launch {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Launch(nil), h.launches...)
}

// Facts implements host.Host.
func (h *Host) Facts(_ context.Context, t op.Target) (op.Facts, error) {
	g := h.See(t.Guest.VMID)
	return op.Facts{Found: g.Found, Node: g.Node, Name: g.Name, Storages: []string{"local-lvm"}}, nil
}

// ReadGuest implements request.Host.
func (h *Host) ReadGuest(_ context.Context, t op.Target) (op.Observed, error) {
	return h.See(t.Guest.VMID), nil
}

// Unable implements request.Host.
func (*Host) Unable(context.Context, op.Intent) []string { return nil }

// MissingFiles implements request.Host.
func (h *Host) MissingFiles(_ context.Context, t op.Target) ([]string, error) {
	if disks := h.See(t.Guest.VMID).Disks; disks != nil {
		return disks.Missing, nil
	}
	return nil, nil
}

// FollowStarts implements request.Host. It has no hints.
func (*Host) FollowStarts(context.Context) (map[int]time.Time, error) {
	return map[int]time.Time{}, nil
}

// ReadOnce implements request.Host.
func (h *Host) ReadOnce(ctx context.Context) context.Context { return ctx }

// Executors implements request.Looker.
func (h *Host) Executors() map[op.Class]host.Executor {
	return map[op.Class]host.Executor{op.GuestDestroy: h, op.GuestStop: h, op.GuestShutdown: h}
}

// LacksIdentity implements request.Looker.
func (*Host) LacksIdentity(_ context.Context, _ op.Intent, seen op.Observed) string {
	if seen.Type == op.QEMU && seen.SMBIOSUUID == "" && seen.VMGenID == "" && len(seen.MACs) == 0 {
		return "it has no SMBIOS UUID"
	}
	return ""
}

// Task implements host.Host.
func (h *Host) Task(context.Context, string) (host.Task, error) {
	if h.Hold != nil {
		select {
		case <-h.Hold:
		default:
			return host.Task{Phase: host.TaskActive}, nil
		}
	}
	return host.Task{Phase: host.TaskEnded, ExitStatus: cmp.Or(h.Exit, "OK")}, nil
}

// Observe implements host.Executor.
func (h *Host) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	if h.OnLook != nil {
		h.OnLook()
	}
	seen := h.See(a.Intent.Target.Guest.VMID)
	seen.NodeTime = time.Now().Unix()
	return seen, nil
}

// Request implements host.Executor.
func (*Host) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	r, p, query := a.Intent.About().Requests[class.VM], a.Intent.Params, make(url.Values)
	names := strings.NewReplacer("{node}", seen.Node, "{vmid}", strconv.Itoa(a.Intent.Target.Guest.VMID), "{snapshot}", p.Snapshot, "{storage}", p.Storage)
	for name, value := range r.Must {
		query.Set(name, names.Replace(value))
	}
	return op.Request{Method: r.Method, Path: names.Replace(r.Path), Query: query.Encode()}, "writ@pve!launch", nil
}

var errLost = errors.New("the connection broke")

func upid(l *op.Launching) string {
	task := l.Class.On(l.Target).Requests[class.VM].Task
	return fmt.Sprintf("UPID:pve1:%s:%s:%08X:%s:%d:writ@pve!launch:", strings.ToUpper(l.OpID[:8]), strings.ToUpper(l.OpID[8:16]), l.At.Unix(), task, l.Target.Guest.VMID)
}

// Launch implements host.Executor.
func (h *Host) Launch(_ context.Context, _ host.Attempt, l *op.Launching) (string, error) {
	if h.Lossy.Load() {
		return "", errLost
	}
	lost := error(nil)
	if h.OnLaunch != nil {
		lost = h.OnLaunch(l.Nonce)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.launches = append(h.launches, Launch{Nonce: l.Nonce, At: clocktest.Clock{}.Now(), Guest: h.guests[l.Target.Guest.VMID]})
	switch {
	case l.Class == op.GuestStop || l.Class == op.GuestShutdown:
		g := h.guests[l.Target.Guest.VMID]
		g.Status, g.PID, g.Uptime = "stopped", 0, 0
		h.guests[l.Target.Guest.VMID] = g
	case !l.Class.Benign():
		delete(h.guests, l.Target.Guest.VMID)
	}
	if lost != nil {
		return "", errors.Join(errLost, lost)
	}
	return upid(l), nil
}

// Launched returns how many requests of an op reached the host.
func (h *Host) Launched(n op.Nonce) (times int) {
	for _, l := range h.Launches() {
		if l.Nonce == n {
			times++
		}
	}
	return times
}

// FindTasks implements host.Executor.
func (h *Host) FindTasks(_ context.Context, l *op.Launching) (host.TaskSearch, error) {
	s := host.TaskSearch{Exact: true, Complete: true}
	if h.Launched(l.Nonce) > 0 {
		s.UPIDs = []string{upid(l)}
	}
	return s, nil
}

// Fence implements host.Executor.
func (h *Host) Fence(_ context.Context, l *op.Launching, _ *op.Fenced) (host.Fence, error) {
	if h.Lossy.Load() {
		return host.Fence{Reasons: []string{"node pve1 does not answer"}}, nil
	}
	return host.Fence{Confirmed: true, Digest: h.See(l.Target.Guest.VMID).Digest}, nil
}

// LiftFence implements host.Executor.
func (*Host) LiftFence(context.Context, *op.Launching, *op.Fenced, time.Time) (host.Lifting, error) {
	return host.Lifting{State: host.Lifted}, nil
}

// PrecedesEffect implements host.Executor.
func (*Host) PrecedesEffect(exit string) bool { return strings.Contains(exit, "locked") }

// Probe implements host.Executor.
func (h *Host) Probe(_ context.Context, l *op.Launching, _ string, _ []string) (host.Finding, error) {
	if h.Launched(l.Nonce) == 0 {
		return host.Finding{Evidence: op.Evidence{Effect: op.EffectNone, Reasons: []string{"the guest is as it was"}}}, nil
	}
	return host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"no such guest any more"}}}, nil
}
