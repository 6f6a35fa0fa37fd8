package orders

import (
	"context"
	"errors"
	"fmt"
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
	case errors.Is(err, request.ErrNotFound):
	case err != nil:
		return nil, err
	case t.recycled:
		return d.recycledLog(ctx, r, reader)
	case r.StandingOrder != "":
		log = append(log, "the guest goes into the recycle bin "+r.UnderStandingOrder()+". See "+d.whereToSee(r))
	default:
		// Some tools show no line but the first.
		log = append(log, d.WaitsFor(o.Nonce), whenItRuns(o.Intent)+"; the request expires at "+text.Time(r.ExpiresAt))
		for _, warning := range r.Plan.Warnings() {
			log = append(log, warning.String())
		}
		if warning := host.OfflineWarning(r.Plan); warning != "" {
			log = append(log, warning)
		}
		for _, a := range r.Approvals {
			log = append(log, fmt.Sprintf("approved by %s at %s", a.Person, text.Time(a.At)))
		}
	}
	ended, disk := false, (*op.VolumeSeen)(nil)
	for rec, err := range journal.Records(d.cfg.Store.ReadStream(ctx, eventstore.StreamID(o.Nonce.Stream()), 0)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		var e op.Event
		if err == nil {
			e, err = op.Decode(rec.Type, rec.Data)
		}
		if err != nil {
			return nil, err
		}
		switch e := e.(type) {
		case *op.Started:
			ended = false
			if e.Standing != nil {
				log = append(log, "a standing order allows it, so it needs no approval")
			}
		case *op.Launching:
			disk = e.Observed.Volume
		case *op.TaskRunning:
			if e.UPID == "" {
				continue // the host has answered at once
			}
			log = append(log, "Proxmox VE's own task is "+e.UPID)
			lines, err := d.cfg.Host.TaskLog(ctx, e.UPID)
			if err != nil {
				return nil, err
			}
			log = append(log, lines...)
		case *op.Succeeded:
			if len(e.Residue) > 0 {
				log = append(log, "left behind: "+strings.Join(e.Residue, ", "))
			}
			// Deleting a volume doesn't change the guest's configuration.
			if disk != nil && (disk.Content == "images" || disk.Content == "rootdir") {
				log = append(log, fmt.Sprintf("if guest %d still lists the disk as unused, "+
					"select it there and click Remove again: only its name is left", disk.VMID))
			}
		case *op.Failed:
			if !reader.SeesGuests && namesOthers(e.Kind, e.Evidence) {
				e.Message = inUseElsewhere
			}
			if ended = e.Kind != op.KindInterrupted; ended {
				log = append(log, LastLine(e.Message))
			} else {
				log = append(log, e.Cause())
			}
		}
	}
	if t.Phase == Ended && !ended {
		log = append(log, LastLine(t.Exit))
	}
	return log, nil
}

// LastLine is what the host writes at the end of a task's log.
func LastLine(exit string) string {
	if host.Succeeded(exit) {
		return "TASK " + exit
	}
	return "TASK ERROR: " + exit
}

// WaitsFor says what an order waits for, and where people approve it.
func (d *Desk) WaitsFor(n op.Nonce) string { return "waiting for approval: " + d.cfg.Link(n) }
