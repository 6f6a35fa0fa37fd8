package hosttest

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// This file implements the reads that precede an op: for a request, and for a waiting guest.

// A TaskHistory holds the tasks that have started guests.
type TaskHistory struct {
	Starts      map[int]time.Time // the last one, by VMID
	OnOtherNode bool              // they ran on another node than the guest's
	Lost        bool
	NodeOff     bool          // a node that the guest has left
	Slow        bool          // older tasks can't be read in time
	Retention   time.Duration // how far it goes back; 0: to the beginning
}

// SetUnreachable makes reads fail with an error; nil ends that.
func (h *Host) SetUnreachable(err error) { h.Do(func(h *Host) { h.Unreachable = err }) }

// SetBusy makes Observe fail with an error; nil ends that.
func (h *Host) SetBusy(err error) { h.Do(func(h *Host) { h.Busy = err }) }

// Time returns the host's time.
func (h *Host) Time(context.Context) (time.Time, error) {
	h.Lock()
	defer h.Unlock()
	if h.Failures["Time"] > 0 {
		h.Failures["Time"]--
		return time.Time{}, context.DeadlineExceeded
	}
	return time.Now().Add(-h.ClockBehind), nil
}

// NodeTime implements request.Host.
func (h *Host) NodeTime(ctx context.Context, _ string) (time.Time, error) {
	now, err := h.Time(ctx)
	return now.Truncate(time.Second), err
}

// FindGuest implements request.Host.
func (h *Host) FindGuest(ctx context.Context, vmid int) (op.Target, bool, error) {
	if h.FindDelay > 0 {
		if err := (clocktest.Clock{}).Wait(ctx, h.FindDelay); err != nil {
			return op.Target{}, false, err
		}
	}
	h.Lock()
	defer h.Unlock()
	g := h.Guests[vmid]
	return op.Target{Node: g.Node, Guest: &op.Guest{Type: g.Type, VMID: vmid}}, g.Found, h.Unreachable
}

// ReadGuest implements request.Host.
func (h *Host) ReadGuest(_ context.Context, t op.Target) (op.Observed, error) {
	h.Lock()
	h.Reads++
	seen := h.withFingerprint(h.Guests[t.Guest.VMID])
	seen.Disks = nil // only a survey reads them
	after, err := h.AfterNextRead, h.Unreachable
	h.AfterNextRead = nil
	h.Unlock()

	if after != nil {
		after()
	}
	return seen, err
}

// withFingerprint adds the fingerprint to a guest. Tests change its other options by setting the fingerprint.
func (h *Host) withFingerprint(g op.Observed) op.Observed {
	if g.Found && h.Detailed {
		fingerprinted := fmt.Append(nil, g.Name, g.SMBIOSUUID, g.VMGenID, g.MACs, g.Volumes, g.Config.Fingerprint)
		g.Config.Fingerprint = op.DigestOf(fingerprinted).String()
	}
	return g
}

// GuestStates implements request.Host.
func (h *Host) GuestStates(context.Context) (map[int]host.ListedGuest, error) {
	h.Lock()
	defer h.Unlock()
	all := make(map[int]host.ListedGuest, len(h.Guests))
	for vmid, g := range h.Guests {
		if g.Found {
			all[vmid] = host.ListedGuest{
				Node: g.Node, Running: g.Status == "running", Locked: g.Lock != "", Pool: h.Pool, Settings: "name " + g.Name,
			}
		}
	}
	return all, nil
}

// PoolOf implements request.Host.
func (h *Host) PoolOf(context.Context, op.Guest) (string, error) {
	h.Lock()
	defer h.Unlock()
	return h.Pool, h.Unreachable
}

// OfflineNodes implements request.Host.
func (h *Host) OfflineNodes(context.Context) ([]string, error) {
	h.Lock()
	defer h.Unlock()
	if h.NodeOff {
		return []string{"pve2"}, nil
	}
	return nil, nil
}

// Started implements request.Host.
func (h *Host) Started(_ context.Context, t op.Target, since host.Since) (string, error) {
	h.Lock()
	defer h.Unlock()
	tasks := h.History
	switch at, started := tasks.Starts[t.Guest.VMID]; {
	case tasks.Lost, tasks.Retention > 0 && time.Since(since.At) > tasks.Retention:
		return "", host.ErrTasksMissing
	case tasks.Slow && time.Since(since.At) > time.Hour:
		return "", context.DeadlineExceeded
	case tasks.OnOtherNode && h.Guests[t.Guest.VMID].Node == t.Node:
		return "", nil // only that node was asked
	case started && since.Includes(at, at.Add(-h.ClockBehind)):
		return "UPID:qmstart", nil
	case tasks.NodeOff:
		return "", host.ErrNodeOff
	}
	return "", nil
}

// FollowStarts implements request.Host.
func (h *Host) FollowStarts(context.Context) (map[int]time.Time, error) {
	h.Lock()
	defer h.Unlock()
	if h.History.Slow {
		return nil, context.DeadlineExceeded
	}
	return maps.Clone(h.History.Starts), nil
}

// ActiveStorages implements request.Host. No storage is ever off, so none comes back.
func (*Host) ActiveStorages(context.Context) ([]string, error) { return nil, nil }

// IsStorageActive implements request.Host.
func (*Host) IsStorageActive(context.Context, string, string) (bool, error) { return true, nil }

// ReadAhead implements request.Host. Reads take no time here.
func (*Host) ReadAhead(context.Context, op.Intent, host.Skip) {}

// PlanSkipping implements request.Host.
func (h *Host) PlanSkipping(_ context.Context, in op.Intent, _ host.Skip) (op.Plan, error) {
	if f := h.OnNextPlan; f != nil {
		h.OnNextPlan = nil
		f()
	}
	h.Lock()
	defer h.Unlock()
	return h.planOf(in), h.Unreachable
}

// planOf returns the plan of an intent. The caller holds the lock.
func (h *Host) planOf(in op.Intent) op.Plan {
	p := h.Losses
	p.Class, p.Target = in.Class, in.Target
	return p
}

// planDigest is empty if the plan is incomplete. The caller holds the lock.
func (h *Host) planDigest(in op.Intent) string {
	digest, err := h.planOf(in).Digest()
	if err != nil {
		return ""
	}
	return digest.String()
}
