package orders

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/request"
)

// A waitLine is a wait that a task's log has shown. Tools read a log piece by piece, so the line keeps its place after the wait.
// A restart forgets it.
type waitLine struct {
	after  int // the number of other lines before it
	status request.Status
}

// maxWaitLines limits those lines in one log. Beyond it, a new wait replaces the last one.
const maxWaitLines = 20

func waitText(s request.Status) string { return strings.TrimSuffix(s.WaitText()+". "+s.Remedy, ". ") }

// IsSlow reports whether a task is so old that its log may say what it waits for.
func (t Task) IsSlow(now time.Time) bool { return t.Order != nil && now.Sub(t.Order.At) >= slowAfter }

// WaitLog returns what an order has waited for, for the log of a task that several orders share.
func (d *Desk) WaitLog(ctx context.Context, t Task, reader Reader) []string {
	t.delayed = false // that log has no other lines for delays
	first := "received"
	if t.asked {
		first = d.WaitsFor(t.Order.Nonce)
	}
	return append([]string{first}, d.withWaits(ctx, nil, t, reader)...)
}

// withWaits adds the order's present and earlier waits to a log.
func (d *Desk) withWaits(ctx context.Context, log []string, t Task, reader Reader) []string {
	end := len(log)
	if t.Phase == Ended && end > 0 {
		end-- // the exit status stays last
	}
	present, waits := d.lastingWait(ctx, t)
	d.mu.Lock()
	defer d.mu.Unlock()
	lines := d.waitLines[t.Order.Nonce]
	if waits && (len(lines) == 0 || waitText(lines[len(lines)-1].status) != waitText(present)) {
		if len(d.waitLines) >= maxCached {
			clear(d.waitLines)
		}
		lines = append(lines[:min(len(lines), maxWaitLines-1)], waitLine{end, present})
		d.waitLines[t.Order.Nonce] = lines
	}
	for _, line := range slices.Backward(lines) {
		if !reader.SeesGuests && line.status.Why != "" {
			line.status.Why = hiddenReason(t.Order.Nonce, line.status.Why)
		}
		log = slices.Insert(log, min(line.after, end), waitText(line.status))
	}
	return log
}

// lastingWait returns an order's status, and whether it has a wait that the other lines of its log don't explain.
func (d *Desk) lastingWait(ctx context.Context, t Task) (request.Status, bool) {
	if t.Phase == Ended && !t.recycled {
		return request.Status{}, false
	}
	s, err := d.cfg.Requests.Status(ctx, request.Caller{ReadsAll: true}, t.Order.Nonce)
	explained := slices.Contains([]request.Need{"", request.NeedApproval, request.NeedDay, request.NeedCall}, s.WaitsFor) ||
		(s.WaitsFor == request.NeedTarget && t.delayed)
	lasts := d.cfg.Clock.Now().Sub(s.WaitingSince) >= slowAfter
	return s, err == nil && (s.IsHeld() || (lasts && !explained))
}
