package hosttest

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// FindTasks implements host.Executor.
func (h *Host) FindTasks(ctx context.Context, l *op.Launching) (host.TaskSearch, error) {
	h.Lock()
	hold := h.HoldSearches
	h.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return host.TaskSearch{}, ctx.Err()
		}
	}

	h.Lock()
	defer h.Unlock()
	if err := h.fail("FindTasks"); err != nil {
		return host.TaskSearch{}, err
	}
	if h.Searcher != nil {
		return h.Searcher(h, l), nil
	}

	s := host.TaskSearch{Exact: true, Complete: true}
	for upid := range h.Tasks {
		if h.owners[upid] == l.OpID {
			s.UPIDs = append(s.UPIDs, upid)
		}
	}
	return s, nil
}

// Fence implements host.Executor.
func (h *Host) Fence(_ context.Context, l *op.Launching, _ *op.Fenced) (host.Fence, error) {
	h.Lock()
	defer h.Unlock()
	if err := h.fail("Fence"); err != nil {
		return host.Fence{}, err
	}
	h.Fences++
	switch {
	case h.Fencer != nil:
		return h.Fencer(h, l), nil
	case h.Lossy.Load():
		return host.Fence{Reasons: []string{"node pve1 does not answer"}}, nil
	}
	h.Fenced[l.OpID] = true
	f := host.Fence{Confirmed: true, Digest: h.Guests[l.Target.Guest.VMID].Digest, Gone: h.gone(l)}
	if h.DatedFences {
		f.VoidAt = time.Now().UTC()
	}
	return f, nil
}

// FenceCount returns how many calls of Fence the host has answered.
func (h *Host) FenceCount() int {
	h.Lock()
	defer h.Unlock()
	return h.Fences
}

// ProtectWhenFenced makes fences protect the guest, as on a real host.
func (h *Host) ProtectWhenFenced() {
	h.Lock()
	defer h.Unlock()
	h.Fencer = func(h *Host, l *op.Launching) host.Fence {
		h.Fenced[l.OpID] = true
		g := h.Guests[l.Target.Guest.VMID]
		f := host.Fence{Confirmed: true, Digest: g.Digest, VoidAt: time.Now().UTC().Truncate(time.Second)}
		if !g.Protection {
			f.Protection = &op.Protection{Before: g.Digest, After: g.Digest + ", protected"}
			f.Digest = f.Protection.After
			g.Protection, g.Digest = true, f.Digest
			h.Guests[l.Target.Guest.VMID] = g
		}
		return f
	}
}

// LiftFence implements host.Executor. Failures of "the answer to LiftFence" happen after the protection is lifted.
func (h *Host) LiftFence(_ context.Context, l *op.Launching, f *op.Fenced, notBefore time.Time) (host.Lifting, error) {
	h.Lock()
	defer h.Unlock()
	if err := h.fail("LiftFence"); err != nil {
		return host.Lifting{}, err
	}

	vmid := l.Target.Guest.VMID
	g := h.Guests[vmid]
	switch {
	case !g.Protection:
		return host.Lifting{State: host.Lifted, Reason: "it is not protected any more"}, nil
	case f.Protection == nil || f.Protection.After != g.Digest:
		return host.Lifting{State: host.LeftToPeople, Reason: "it is protected by others"}, nil
	case h.CannotLift:
		return host.Lifting{State: host.NotYet, Reason: "it is locked"}, nil
	case time.Now().Before(notBefore):
		return host.Lifting{State: host.NotYet}, nil
	}

	g.Protection, g.Digest = false, f.Protection.Before
	h.Guests[vmid] = g
	h.Lifts++
	if err := h.fail("the answer to LiftFence"); err != nil {
		return host.Lifting{}, err
	}
	return host.Lifting{State: host.Lifted, Reason: "its protection was lifted"}, nil
}
