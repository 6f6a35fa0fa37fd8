package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A fakeHost is a host in memory that carries out requests at once.
type fakeHost struct {
	mu       sync.Mutex
	guests   map[int]op.Observed
	tasks    map[string]host.Task
	launches []*op.Launching // every request that reached it
	attempts []host.Attempt
	fences   int
	owner    map[string]string // task -> op id
	fenced   map[string]bool   // op ids whose late requests do nothing
	effects  map[op.Nonce]int
	busy     map[int]int // requests under way by VMID, to see overlaps
	overlap  bool

	// onLaunch replaces a launch that succeeds.
	onLaunch           func(h *fakeHost, l *op.Launching) (string, error)
	failures           map[string]int        // how often each method still fails
	onFacts, onObserve func()                // run before the answer
	onSurvey           func(context.Context) // the same, but not for last looks
	finding            *host.Finding
	onProbe            func(exit string) // runs before the answer
	forgets            bool              // each task after the first question
	// search and fence replace a search for the attempt's tasks, and a fence that is confirmed.
	search func(h *fakeHost, l *op.Launching) host.TaskSearch
	fence  func(h *fakeHost, l *op.Launching) host.Fence
	hang   chan struct{} // while it is open, searches get no answer

	lifts  int  // of guests' protection
	locked bool // no protection can be lifted
}

func newFakeHost() *fakeHost {
	return &fakeHost{
		guests: make(map[int]op.Observed), tasks: make(map[string]host.Task), owner: make(map[string]string), fenced: make(map[string]bool), effects: make(map[op.Nonce]int),
		failures: make(map[string]int), busy: make(map[int]int),
	}
}

// change changes the host under its lock.
func (h *fakeHost) change(f func(h *fakeHost)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(h)
}

func (h *fakeHost) add(g op.Observed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.guests[g.VMID] = g
}

// fails is called with the lock held.
func (h *fakeHost) fails(method string) error {
	if h.failures[method] > 0 {
		h.failures[method]--
		return fmt.Errorf("%s: connection refused", method)
	}
	return nil
}

func (h *fakeHost) Facts(_ context.Context, t op.Target) (op.Facts, error) {
	if h.onFacts != nil {
		h.onFacts()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	g, ok := h.guests[t.Guest.VMID]
	return op.Facts{Found: ok, Node: g.Node, Name: g.Name, Storages: []string{"local-lvm"}}, h.fails("Facts")
}

func (h *fakeHost) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	t := a.Intent.Target
	if h.onSurvey != nil && a.Survey == nil {
		h.onSurvey(ctx)
	}
	if h.onObserve != nil {
		h.onObserve()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	g := h.guests[t.Guest.VMID]
	if a.Survey != nil && a.Survey.Digest != g.Digest {
		return op.Observed{}, errors.New("the guest has changed")
	}
	return g, h.fails("Observe")
}

func (h *fakeHost) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	return op.Request{
		Method: "DELETE", Path: fmt.Sprintf("/nodes/%s/%s/%d", seen.Node, seen.Type, a.Intent.Target.Guest.VMID),
	}, "writ@pve!launch", nil
}

func (h *fakeHost) Launch(_ context.Context, a host.Attempt, l *op.Launching) (string, error) {
	h.mu.Lock()
	h.launches = append(h.launches, l)
	h.attempts = append(h.attempts, a)
	h.busy[l.Target.Guest.VMID]++
	if h.busy[l.Target.Guest.VMID] > 1 {
		h.overlap = true
	}
	onLaunch := h.onLaunch
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.busy[l.Target.Guest.VMID]--
	}()
	if onLaunch != nil {
		return onLaunch(h, l)
	}
	return h.carryOut(l, "OK"), nil
}

// holdLaunches lets launches wait until the returned channel is closed.
func (h *fakeHost) holdLaunches() chan struct{} {
	hold := make(chan struct{})
	h.change(func(h *fakeHost) {
		h.onLaunch = func(h *fakeHost, l *op.Launching) (string, error) {
			<-hold
			return h.carryOut(l, "OK"), nil
		}
	})
	return hold
}

// carryOut destroys the guest and returns the task.
func (h *fakeHost) carryOut(l *op.Launching, exit string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.guests, l.Target.Guest.VMID)
	h.effects[l.Nonce]++
	return h.task(l, host.Task{Phase: host.TaskEnded, ExitStatus: exit})
}

// start returns a task that has no effect.
func (h *fakeHost) start(l *op.Launching, t host.Task) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.task(l, t)
}

func (h *fakeHost) task(l *op.Launching, t host.Task) string {
	upid := fmt.Sprintf("UPID:%s:%08X:%08X:%08X:qmdestroy:%d:%s:", l.Node, len(h.tasks)+1, 7, 8, l.Target.Guest.VMID, l.Credential)
	h.tasks[upid] = t
	h.owner[upid] = l.OpID
	return upid
}

func (h *fakeHost) Task(_ context.Context, upid string) (host.Task, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fails("Task"); err != nil {
		return host.Task{}, err
	}
	t, ok := h.tasks[upid]
	if !ok {
		return host.Task{Phase: host.TaskForgotten}, nil
	}
	if h.forgets {
		delete(h.tasks, upid)
	}
	return t, nil
}

func (h *fakeHost) LiftFence(_ context.Context, l *op.Launching, f *op.Fenced, notBefore time.Time) (host.Lifting, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fails("LiftFence"); err != nil {
		return host.Lifting{}, err
	}
	vmid := l.Target.Guest.VMID
	g := h.guests[vmid]
	switch {
	case !g.Protection:
		return host.Lifting{State: host.Lifted, Reason: "it is not protected any more"}, nil
	case f.Protection == nil || f.Protection.After != g.Digest:
		return host.Lifting{State: host.LeftToPeople, Reason: "it is protected by others"}, nil
	case h.locked:
		return host.Lifting{State: host.NotYet, Reason: "it is locked"}, nil
	case time.Now().Before(notBefore):
		return host.Lifting{State: host.NotYet}, nil
	}
	g.Protection, g.Digest = false, f.Protection.Before
	h.guests[vmid] = g
	h.lifts++
	if err := h.fails("the answer to LiftFence"); err != nil {
		return host.Lifting{}, err
	}
	return host.Lifting{State: host.Lifted, Reason: "its protection was lifted"}, nil
}

// protects makes fences protect the guest, as a real host does.
func (h *fakeHost) protects() {
	h.change(func(h *fakeHost) {
		h.fence = func(h *fakeHost, l *op.Launching) host.Fence {
			h.fenced[l.OpID] = true
			g := h.guests[l.Target.Guest.VMID]
			f := host.Fence{Confirmed: true, Digest: g.Digest, VoidAt: time.Now().UTC().Truncate(time.Second)}
			if !g.Protection {
				f.Protection = &op.Protection{Before: g.Digest, After: g.Digest + ", protected"}
				f.Digest = f.Protection.After
				g.Protection, g.Digest = true, f.Digest
				h.guests[l.Target.Guest.VMID] = g
			}
			return f
		}
	})
}

func (h *fakeHost) PrecedesEffect(s string) bool { return s == "VM is locked (backup)" }

func (h *fakeHost) Probe(_ context.Context, l *op.Launching, exit string, _ []string) (host.Finding, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fails("Probe"); err != nil {
		return host.Finding{}, err
	}
	if h.onProbe != nil {
		h.onProbe(exit)
	}
	if h.finding != nil {
		return *h.finding, nil
	}
	g, ok := h.guests[l.Target.Guest.VMID]
	if !ok || g.SMBIOSUUID != l.Observed.SMBIOSUUID {
		return host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"no such guest any more"}}}, nil
	}
	return host.Finding{Evidence: op.Evidence{Effect: op.EffectNone, Reasons: []string{"the guest is as it was"}}}, nil
}

func (h *fakeHost) launched() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.launches)
}

// raised returns the number of fences.
func (h *fakeHost) raised() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.fences
}

func (h *fakeHost) FindTasks(ctx context.Context, l *op.Launching) (host.TaskSearch, error) {
	h.mu.Lock()
	hang := h.hang
	h.mu.Unlock()
	if hang != nil {
		select {
		case <-hang:
		case <-ctx.Done():
			return host.TaskSearch{}, ctx.Err()
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fails("FindTasks"); err != nil {
		return host.TaskSearch{}, err
	}
	if h.search != nil {
		return h.search(h, l), nil
	}
	s := host.TaskSearch{Exact: true, Complete: true}
	for upid := range h.tasks {
		if h.owner[upid] == l.OpID {
			s.UPIDs = append(s.UPIDs, upid)
		}
	}
	return s, nil
}

func (h *fakeHost) Fence(_ context.Context, l *op.Launching, _ *op.Fenced) (host.Fence, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fails("Fence"); err != nil {
		return host.Fence{}, err
	}
	h.fences++
	if h.fence != nil {
		return h.fence(h, l), nil
	}
	h.fenced[l.OpID] = true
	return host.Fence{Confirmed: true, Digest: "fenced", Gone: h.guests[l.Target.Guest.VMID].SMBIOSUUID != l.Observed.SMBIOSUUID}, nil
}

// timeout is a launch whose reply is lost. Nothing happens.
func timeout(*fakeHost, *op.Launching) (string, error) { return "", errors.New("timeout") }

func finds(s host.TaskSearch) func(*fakeHost, *op.Launching) host.TaskSearch {
	return func(*fakeHost, *op.Launching) host.TaskSearch { return s }
}

func unfenced(why string) func(*fakeHost, *op.Launching) host.Fence {
	return func(*fakeHost, *op.Launching) host.Fence { return host.Fence{Reasons: []string{why}} }
}

var noQuorum = unfenced("no quorum")

func found(e op.Effect, why string) *host.Finding {
	return &host.Finding{Evidence: op.Evidence{Effect: e, Reasons: []string{why}}}
}
