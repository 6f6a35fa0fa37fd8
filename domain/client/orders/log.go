package orders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// Log returns the log of a task: its delays, the request, its approvals, the log of the host's own task, and the end. Like the
// host's logs it only grows: the host's page draws a log again only when it has more lines.
func (d *Desk) Log(ctx context.Context, t Task, reader Reader) (log []string, err error) {
	delays, err := client.LoadDelays(ctx, d.cfg.Store, t.Order.Nonce)
	if err != nil {
		return nil, err
	}
	for _, e := range delays {
		if !reader.SeesGuests {
			e.Why = hiddenReason(e.Nonce, e.Why)
		}
		call := request.Streams{Op: op.New("", e.Nonce), Call: &client.Order{}, Delays: client.Delays{{Why: e.Why, Since: e.Since}}}
		log = append(log, waitText(request.StatusOf(call, nil, e.At)))
	}
	steps, err := d.stepsLog(ctx, t, reader)
	if err != nil {
		return nil, err
	}
	return d.withWaits(ctx, append(log, steps...), t, reader), nil
}

// stepsLog returns the lines for what has happened since an order reached people or a standing order.
func (d *Desk) stepsLog(ctx context.Context, t Task, reader Reader) (log []string, err error) {
	o := t.Order
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: o.Client, ReadsAll: true}, o.Nonce)
	switch {
	case errors.Is(err, request.ErrNotFound): // an op under a standing order needs no request
	case err != nil:
		return nil, err
	case t.recycled && wasApprovedFirst(r):
		log = d.requestLines(o, r) // its reader has these already
		r.Approvals = nil
		result, err := d.recycledLog(ctx, r, reader)
		return append(log, result...), err
	case t.recycled:
		log, err = d.recycledLog(ctx, r, reader)
		if o.Unread && r.StandingOrder == "" && err == nil {
			log = slices.Insert(log, 1, unreadLine) // some tools only show the first line
		}
		return log, err
	case entersBin(r) && t.Phase != Ended:
		return nil, nil // recycledLog would replace any line that a tool reads now
	default:
		log = d.requestLines(o, r)
	}

	attempts := attemptLog{host: d.cfg.Host, reader: reader}
	if err := attempts.read(ctx, d.cfg.Store, o.Nonce); err != nil {
		return nil, err
	}
	log = append(log, attempts.lines...)

	if t.Phase == Ended && !attempts.hasLastLine {
		log = append(log, LastLine(t.Exit))
	}
	return log, nil
}

// entersBin reports whether a request's guest is on its way into the recycle bin, without having waited for an approval.
func entersBin(r request.Request) bool {
	isUnderWay := r.Wait != nil || r.StandingOrder != ""
	return r.SetAside != "" && !r.AtOnce && isUnderWay && !wasApprovedFirst(r)
}

// wasApprovedFirst reports whether a request had an approval before its guest was in the recycle bin, as a tool needs for a kept guest.
func wasApprovedFirst(r request.Request) bool {
	return len(r.Approvals) > 0 && (r.Since.IsZero() || !r.Approvals[0].At.After(r.Since))
}

// requestLines returns the lines about an order's request, with its warnings and approvals.
func (d *Desk) requestLines(o *client.Order, r request.Request) []string {
	if r.StandingOrder != "" {
		return []string{"the guest goes into the recycle bin " + r.UnderStandingOrder() + ". See " + d.whereToSee(r)}
	}

	// Some tools show no line but the first.
	lines := []string{d.WaitsFor(o.Nonce), whenItRuns(o.Intent) + "; the request expires at " + text.Time(r.ExpiresAt)}

	if o.Unread { // a repeat joins this task, and people who are deciding aren't overruled
		lines = append(lines, unreadLine+": stop this task, read the guest's configuration, and repeat the call")
	}
	if o.Intent.About().MayPass { // tools are used to stops that pass, so the log says why this one doesn't
		if warning := warningIn(r); warning != "" {
			lines = append(lines, warning)
		}
	}
	for _, warning := range r.Plan.Warnings() {
		lines = append(lines, warning.String())
	}
	if warning := host.OfflineWarning(r.Plan); warning != "" {
		lines = append(lines, warning)
	}

	for _, a := range r.Approvals {
		lines = append(lines, fmt.Sprintf("approved by %s at %s", a.Person, text.Time(a.At)))
	}
	return lines
}

// An attemptLog turns the events of an op into lines of its task's log.
type attemptLog struct {
	host   Host
	reader Reader

	lines       []string
	hasLastLine bool           // the newest attempt has failed, and its line ends the log
	volume      *op.VolumeSeen // the op's target; nil if that is no volume
}

func (l *attemptLog) read(ctx context.Context, store eventstore.Store, n op.Nonce) error {
	for rec, err := range journal.Records(store.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		if err != nil {
			return err
		}

		e, err := op.Decode(rec.Type, rec.Data)
		if err != nil {
			return err
		}
		if err := l.add(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (l *attemptLog) add(ctx context.Context, e op.Event) error {
	switch e := e.(type) {
	case *op.Started:
		l.hasLastLine = false
		if e.Standing != nil {
			l.lines = append(l.lines, "a standing order allows it, so it needs no approval")
		}
	case *op.Launching:
		l.volume = e.Observed.Volume
	case *op.TaskRunning:
		return l.addHostTask(ctx, e.UPID)
	case *op.Succeeded:
		l.addLeftovers(e)
	case *op.Failed:
		l.addFailure(e)
	}
	return nil
}

func (l *attemptLog) addHostTask(ctx context.Context, upid string) error {
	if upid == "" {
		return nil // the host has answered at once
	}

	lines, err := l.host.TaskLog(ctx, upid)
	if err != nil {
		return err
	}

	l.lines = append(l.lines, "Proxmox VE's own task is "+upid)
	l.lines = append(l.lines, lines...)
	return nil
}

func (l *attemptLog) addLeftovers(e *op.Succeeded) {
	if len(e.Residue) > 0 {
		l.lines = append(l.lines, "left behind: "+strings.Join(e.Residue, ", "))
	}

	// Deleting a volume doesn't change the guest's configuration.
	if v := l.volume; v != nil && (v.Content == "images" || v.Content == "rootdir") {
		l.lines = append(l.lines, fmt.Sprintf("if guest %d still lists the disk as unused, "+
			"select it there and click Remove again: only its name is left", v.VMID))
	}
}

func (l *attemptLog) addFailure(e *op.Failed) {
	if !l.reader.SeesGuests && namesOthers(e.Kind, e.Evidence) {
		e.Message = inUseElsewhere
	}

	l.hasLastLine = e.Kind != op.KindInterrupted
	if l.hasLastLine {
		l.lines = append(l.lines, LastLine(e.Message))
	} else {
		l.lines = append(l.lines, e.Cause())
	}
}

// LastLine is what the host writes at the end of a task's log.
func LastLine(exit string) string {
	if host.Succeeded(exit) {
		return "TASK " + exit
	}
	return "TASK ERROR: " + exit
}

// WaitsFor says what an order waits for, and where people approve it.
func (d *Desk) WaitsFor(n op.Nonce) string { return "waiting for approval: " + d.whereToApprove(n) }
