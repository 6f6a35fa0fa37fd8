package feed

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// NoticeStreams selects the streams whose events can cause a notice.
func NoticeStreams() eventstore.Filter {
	streams := []string{op.StreamPrefix, request.StreamPrefix, bin.StreamPrefix, outside.Stream, hostversion.Stream, op.GateStream("")}
	return eventstore.Filter{StreamPrefixes: append(streams, announcedStreams...)}
}

// NoticeOf returns the notification for an event, or nil.
func (f Ledger) NoticeOf(ctx context.Context, e eventstore.Recorded) (*notice.Notice, error) {
	if slices.Contains(announcedStreams, string(e.Stream)) {
		return f.announce(ctx, new(notice.Event), e)
	}

	if e.Type == op.TypeSucceeded || e.Type == op.TypeFailed {
		event, err := op.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // audits report unreadable events
		}
		doc := f.DocumentOf(ctx, op.HeaderOf(event).Nonce)
		if failure, ok := event.(*op.Failed); ok {
			return notice.AfterFailure(notice.OfOp(event, doc), failure, f.failureBefore(ctx, e)), nil
		}
		return notice.UnderUndo(notice.OfOp(event, doc), undoOf(ctx, f.StandingOrders, doc.StandingOrder)), nil
	}

	if e.Type == op.TypeContested {
		return f.noticeOfLateCall(ctx, e), nil
	}

	if e.Type == hostversion.TypeSeen {
		var seen hostversion.Seen
		if op.Unmarshal(e.Data, &seen) != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return notice.OfRelease(op.ID(e.ID), seen), nil
	}

	if string(e.Stream) == outside.Stream {
		event, err := outside.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return notice.OfOutside(op.ID(e.ID), event), nil
	}

	if slices.Contains([]string{bin.TypeDayMoved, bin.TypeStranded, bin.TypeFailed, bin.TypeKept}, e.Type) {
		event, err := bin.Decode(e.Type, e.Data)
		if err != nil {
			return nil, nil //nolint:nilerr,nilnil // as above
		}
		return f.noticeOfRequest(ctx, event.Head().Request, func(r request.Request, d signedop.Document) *notice.Notice {
			if kept, ok := event.(*bin.Kept); ok {
				return notice.OfKeepWithWarning(kept, r, d, f.keepWarning(ctx, d.Target))
			}
			return notice.OfWait(r, d, event.Head().At)
		})
	}

	n, ok := request.NonceOfStream(string(e.Stream))
	switch {
	case ok && e.Type == request.TypeMade:
		return f.noticeOfRequest(ctx, n, notice.OfRequest)
	case ok && (e.Type == request.TypeExpired || e.Type == request.TypeWithdrawn):
		return f.noticeOfRequest(ctx, n, notice.OfExpiry)
	}
	return nil, nil //nolint:nilnil // no notification
}

// noticeOfLateCall names the call's target if the view can be read. The alarm matters more than that name.
func (f Ledger) noticeOfLateCall(ctx context.Context, e eventstore.Recorded) *notice.Notice {
	var call outside.LateCall
	if op.Unmarshal(e.Data, &call.Contested) != nil {
		return nil // audits report unreadable events
	}

	if f.Ops != nil {
		known, _ := f.Ops.LateCalls(ctx)
		if i := slices.IndexFunc(known, func(c outside.LateCall) bool { return c.UPID == call.UPID }); i >= 0 {
			call = known[i]
		}
	}
	return notice.OfLateCall(call)
}

// failureBefore returns the failure of an op's previous attempt. It is nil if that can't be read, so that people are notified in doubt.
func (f Ledger) failureBefore(ctx context.Context, e eventstore.Recorded) (previous *op.Failed) {
	const window = 16 // more events than an attempt has; the whole stream can have thousands
	for rec, err := range f.Store.ReadStream(ctx, e.Stream, e.Revision-min(e.Revision, window)) {
		switch {
		case err != nil:
			return nil
		case rec.Revision == e.Revision:
			return previous
		case rec.Type == op.TypeFailed:
			event, _ := op.Decode(rec.Type, rec.Data)
			previous, _ = event.(*op.Failed)
		}
	}
	return nil
}

// StepOf is notice.Config.MakeStep.
func (f Ledger) StepOf(ctx context.Context, e eventstore.Recorded) (*notice.Notice, error) {
	switch n, ok := request.NonceOfStream(string(e.Stream)); {
	case ok && e.Type == request.TypeWithdrawn:
		return f.noticeOfRequest(ctx, n, notice.OfDecline)
	case ok && e.Type == request.TypeMade:
		return f.noticeOfRequest(ctx, n, notice.OfPastRequest)
	}
	if !slices.Contains([]string{bin.TypeBegan, bin.TypeDayMoved, bin.TypeStranded, bin.TypeFailed, bin.TypeKept}, e.Type) {
		return nil, nil //nolint:nilnil // no notification
	}
	event, err := bin.Decode(e.Type, e.Data)
	if err != nil {
		return nil, nil //nolint:nilerr,nilnil // audits report unreadable events
	}
	return f.noticeOfRequest(ctx, event.Head().Request, func(r request.Request, d signedop.Document) *notice.Notice {
		n := notice.OfStep(event, r, d)
		if e.Type == bin.TypeKept {
			n.Text = strings.TrimSuffix(n.Text+"\n"+f.keepWarning(ctx, d.Target), "\n")
		}
		return n
	})
}

// undoOf returns the undo of a standing order; 0 if there is none, or it can't be read.
func undoOf(ctx context.Context, book *standing.Book, order op.Nonce) time.Duration {
	if order == "" {
		return 0
	}
	r, err := book.Record(ctx, order)
	if err != nil || r.Order == nil {
		return 0
	}
	return r.Order.Unverified().UndoTime()
}

// DocumentOf returns an op's signed document, for the names in it. It is empty if it can't be read: the notice matters more.
func (f Ledger) DocumentOf(ctx context.Context, n op.Nonce) (d signedop.Document) {
	for rec, err := range f.Store.ReadStream(ctx, eventstore.StreamID(op.StreamPrefix+string(n)), 0) {
		var started op.Started
		if err == nil && rec.Type == op.TypeStarted && op.Unmarshal(rec.Data, &started) == nil {
			d.Class = started.Class
			d.Target = started.Target
			d.Params = started.Intent.Params
			if u, err := signedop.Parse(started.Envelope); err == nil {
				d = u.UnverifiedDocument()
			}
		}
		break
	}
	return d
}

// noticeOfRequest returns a notification about a request as it is now, or nil.
func (f Ledger) noticeOfRequest(
	ctx context.Context, n op.Nonce, of func(request.Request, signedop.Document) *notice.Notice,
) (*notice.Notice, error) {
	r, err := f.Requests.Get(ctx, reader, n)
	if errors.Is(err, request.ErrNotFound) {
		return nil, nil //nolint:nilnil // no notification
	}
	if err != nil {
		return nil, err
	}
	d, err := request.ParseDocument(r.Document)
	if err != nil {
		return nil, nil //nolint:nilnil,nilerr // audits report unreadable events
	}
	return of(r, d), nil
}

// Reminders returns the reminders of open requests. After an error, it returns those that it has found.
func (f Ledger) Reminders(ctx context.Context, now time.Time) (all []notice.Notice) {
	for q := (request.Query{State: request.StateOpen, Limit: request.MaxPage}); ; {
		page, err := f.Requests.List(ctx, reader, q)
		for _, r := range page.Requests {
			if d, err := request.ParseDocument(r.Document); err == nil {
				if n := notice.OfReminder(r, d, now); n != nil {
					all = append(all, *n)
				}
			}
		}
		q.After = page.Next
		if err != nil || q.After == "" {
			return all
		}
	}
}

func (f Ledger) keepWarning(ctx context.Context, kept op.Target) string {
	if f.StandingDesk == nil || kept.Guest == nil {
		return ""
	}
	return f.StandingDesk.KeepWarning(ctx, kept.Guest.VMID)
}
