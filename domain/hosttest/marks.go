package hosttest

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// MarkWrites are the writes that put guests into the recycle bin, and take them out.
type MarkWrites struct {
	Applied  map[op.Nonce]bool
	Rejected error // fails each write without an effect, and each probe
	Answer   error // is returned after the effect
	Lossy    bool  // writes never arrive
	Delay    time.Duration
}

// HealMarks lets those writes succeed again.
func (h *Host) HealMarks() { h.Do(func(h *Host) { h.Marks.Rejected, h.Marks.Answer = nil, nil }) }

// A marker executes guest-set-aside and guest-keep.
type marker struct{ *Host }

func (m marker) Observe(_ context.Context, a host.Attempt) (op.Observed, error) {
	return m.withFingerprint(m.See(a.Intent.Target.Guest.VMID)), nil
}

func (marker) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	query := url.Values{"digest": {a.Intent.Params.Digest}}
	if a.Intent.Class == op.GuestSetAside {
		query.Set("protection", "1")
		if seen.Config.NotesFull && seen.Config.Autostart {
			query.Set("onboot", "0")
		}
	} else if a.Intent.Class == op.GuestKeep {
		query.Set("delete", "protection")
	}
	r := op.Request{Method: "PUT", Path: fmt.Sprintf("/nodes/%s/%s/%d/config", seen.Node, seen.Type, seen.VMID), Query: query.Encode()}
	return r, "writ@pve!launch", nil
}

func (m marker) Launch(ctx context.Context, a host.Attempt, l *op.Launching) (string, error) {
	if m.Marks.Delay > 0 {
		_ = clocktest.Clock{}.Wait(context.WithoutCancel(ctx), m.Marks.Delay) // the write outlives its caller
	}

	m.Lock()
	defer m.Unlock()
	switch {
	case m.Marks.Rejected != nil:
		return "", host.Definite(m.Marks.Rejected)
	case m.Marks.Lossy:
		return "", errLost
	}

	p, g := a.Intent.Params, m.Guests[l.Target.Guest.VMID]
	g.Digest = fmt.Sprintf("%.40s", op.DigestOf([]byte(g.Digest)).String())
	g.Config.FenceLine = false

	if l.Class == op.GuestKeep {
		g.Config.Autostart = g.Config.Autostart || *cmp.Or(p.Autostart, &g.Config.StartedAtBoot)
		g.Config.StartedAtBoot = false
		g.Protection = g.Protection && p.LeaveProtected != nil
		g.InBin, g.WritID = "", ""
	} else {
		if !g.Config.NotesFull {
			g.InBin = p.SetAside[:8]
			g.Config.StartedAtBoot = g.Config.StartedAtBoot || g.Config.Autostart
			if g.Type == op.LXC {
				g.WritID = p.SetAside
			}
		}
		g.Protection, g.Config.Autostart = true, false
	}

	m.Guests[l.Target.Guest.VMID], m.Marks.Applied[l.Nonce] = g, true
	return "", m.Marks.Answer
}

// Fence leaves a line in the guest's notes, as on a real host.
func (m marker) Fence(ctx context.Context, l *op.Launching, recorded *op.Fenced) (host.Fence, error) {
	f, err := m.Host.Fence(ctx, l, recorded)
	if f.Confirmed && !f.Gone {
		m.Change(l.Target.Guest.VMID, func(g *op.Observed) { g.Config.FenceLine = true })
	}
	return f, err
}

func (m marker) Probe(_ context.Context, l *op.Launching, _ string, _ []string) (host.Finding, error) {
	m.Lock()
	defer m.Unlock()
	return findingOf(m.Marks.Applied[l.Nonce]), m.Marks.Rejected
}

func findingOf(done bool) host.Finding {
	effect := op.EffectNone
	if done {
		effect = op.EffectDone
	}
	return host.Finding{Evidence: op.Evidence{Effect: effect, Reasons: []string{"looked at"}}}
}
