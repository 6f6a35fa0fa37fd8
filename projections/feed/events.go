package feed

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/catalog"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// Follow returns the events for collectors after a position in the ledger.
func (f Ledger) Follow(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
	var streams eventstore.Filter
	for _, row := range catalog.Rows() {
		if row.Collected != "" && !slices.Contains(streams.StreamPrefixes, row.Stream) {
			streams.StreamPrefixes = append(streams.StreamPrefixes, row.Stream)
		}
	}
	return func(yield func(notice.Happened, error) bool) {
		for n, err := range f.Store.Subscribe(ctx, after, streams) {
			h := notice.Happened{At: n.At, CaughtUp: n.Kind == eventstore.CaughtUp}
			if err == nil && n.Kind == eventstore.NewEvent {
				h.Event, err = f.EventOf(ctx, n.Event)
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

// Limits of texts in an event. Many collectors cut messages at 8 KiB.
const (
	MaxMessage = 2000
	maxReason  = signedop.MaxReasonBytes
)

// EventOf returns an event of the ledger for collectors, or nil if it isn't for them.
func (f Ledger) EventOf(ctx context.Context, rec eventstore.Recorded) (*notice.Event, error) {
	stream := string(rec.Stream)
	event, err := catalog.Decode(rec.Type, rec.Data)
	if err != nil || event.Collected == "" || !strings.HasPrefix(stream, event.Stream) {
		return nil, nil //nolint:nilnil,nilerr // not for collectors; audits report unreadable events
	}

	e := &notice.Event{
		ID: op.ID(rec.ID).String(), Type: rec.Type, Kind: event.Collected, Time: rec.RecordedAt, Agent: f.Agent,
		Message: event.Describe(),
	}

	var requested op.Nonce // the request that names the event's target
	switch v := event.Value.(type) {
	case op.Event:
		ofOp(e, v)
		if e.Target == "" { // the void of a writ that never ran
			requested = op.HeaderOf(v).Nonce
		}
		if err := f.describeGuestOfOp(ctx, e, rec); err != nil {
			return nil, err
		}
	case request.Event:
		requested = ofRequest(e, v)
	case bin.Event:
		requested = ofGuest(e, v)
	case standing.Event:
		ofStanding(e, v)
	case *settlement.Signed:
		n, _ := settlement.NonceOf(stream)
		e.Nonce = n.Short()
		e.User = v.SubmittedBy
		e.Instance = v.Instance
	case *op.Refused:
		e.Outcome = notice.Failure
		e.Time = v.At
		e.Instance = v.Instance
		e.User = v.SubmittedBy
		e.Nonce = v.NonceShort
		aim(e, v.Intent.Class, v.Intent.Target)
	case *op.RefusalsCounted:
		e.Outcome = notice.Failure
		e.Time = v.To
		e.Instance = v.Instance
	case *notice.RaisedAlarm:
		e.Time = v.At
		e.Instance = v.Instance
		e.Message = v.Message
	case *outside.Destroyed:
		if v.Expected {
			e.Kind = notice.Operation
		}
		e.Time = v.Time
		e.Instance = v.Instance
		e.User = v.User
		e.Message = v.String()
		e.GuestName = v.Name
		aim(e, "", v.Target)
	case *outside.TasksRead:
		if len(v.Missed) == 0 {
			return nil, nil //nolint:nilnil // collectors only get the gaps
		}
		e.Time = v.At
		e.Instance = v.Instance
		e.Message = outside.Missed(v.Missed)
	case *gate.Loaded, *op.RollbackAccepted, *seal.Sealed:
		e.Kind = ""
		if _, err := f.announce(ctx, e, rec); err != nil || e.Kind == "" {
			return nil, err
		}
	}

	if requested != "" {
		if err := f.describeRequest(ctx, e, requested); err != nil {
			return nil, err
		}
	}

	e.Nonce = strings.TrimSuffix(e.Nonce, "…")
	e.Message, e.Reason = text.Shorten(e.Message, MaxMessage), text.Shorten(e.Reason, maxReason)
	return e, nil
}

// describeRequest adds what the request with a nonce asks for, if there is one.
func (f Ledger) describeRequest(ctx context.Context, e *notice.Event, n op.Nonce) error {
	r, err := f.Requests.Get(ctx, reader, n)
	if err != nil && !errors.Is(err, request.ErrNotFound) && !errors.As(err, new(*op.CorruptStreamError)) {
		return err
	}
	if raw, err := signedop.Assemble(r.Document); err == nil {
		describeDocument(e, raw)
	}
	return nil
}

// ofOp adds the details of an op's event.
func ofOp(e *notice.Event, event op.Event) {
	h := op.HeaderOf(event)
	e.Time = h.At
	e.Instance = h.Instance
	e.Op = h.OpID
	e.Nonce = h.Nonce.Short()
	switch event := event.(type) {
	case *op.Started:
		e.User = event.SubmittedBy
		for _, signer := range event.Signers {
			e.Approvers = append(e.Approvers, signer.Person)
		}
		describeDocument(e, event.Envelope)
	case *op.Succeeded:
		e.Outcome = notice.Success
	case *op.Failed:
		e.Outcome = notice.Failure
	case *op.Voided:
		e.User, e.Reason = event.VoidedBy, event.Reason
	case *op.LateNo:
		e.User, e.Reason = event.By, event.Reason
	}
	aim(e, h.Class, h.Target)
}

// ofRequest adds the details of a request's event, and returns the request's nonce.
func ofRequest(e *notice.Event, event request.Event) op.Nonce {
	h := request.HeaderOf(event)
	e.Time = h.At
	e.Instance = h.Instance
	e.Nonce = h.Nonce.Short()
	switch event := event.(type) {
	case *request.Made:
		e.User = event.RequestedBy
		e.AskedBy = event.AskedBy
		e.ByAgent = event.ByAgent
	case *request.Approved:
		e.User = event.Person
	case *request.Withdrawn:
		e.User = event.By
	case *request.Submitted:
		e.Op = event.OpID
	}
	return h.Nonce
}

// ofGuest adds the details of a waiting guest's event, and returns the nonce of the guest's request.
func ofGuest(e *notice.Event, event bin.Event) op.Nonce {
	h := event.Head()
	e.Time = h.At
	e.Instance = h.Instance
	e.Nonce = h.Request.Short()
	switch event := event.(type) {
	case *bin.Ordered:
		e.User = event.AskedBy
	case *bin.Replaced:
		e.User = event.AskedBy
	case *bin.Kept:
		e.User, e.Reason = event.By, event.Reason
	case *bin.Destroyed:
		e.Op = event.OpID
	}
	return h.Request
}

// ofStanding adds the details of a standing order's event.
func ofStanding(e *notice.Event, event standing.Event) {
	h := standing.HeaderOf(event)
	e.Time, e.Instance = h.At, h.Instance
	switch event := event.(type) {
	case *standing.Made:
		e.User, e.Nonce = event.SubmittedBy, event.Order.Short()
		for _, signer := range event.Signers {
			e.Approvers = append(e.Approvers, signer.Person)
		}
		describeStandingOrder(e, event.Envelope)
	case *standing.Voided:
		e.User = event.By
		e.Nonce = event.Order.Short()
		e.Reason = event.Reason
	case *standing.Frozen:
		e.User, e.Reason = event.By, event.Reason
	case *standing.Unfrozen:
		e.User = event.SubmittedBy
	}
}

// describeStandingOrder adds what a signed standing order says.
func describeStandingOrder(e *notice.Event, envelope []byte) {
	if u, err := signedop.ParseStandingOrder(envelope); err == nil {
		order := u.Unverified()
		e.Client = order.Client
		e.Terms = text.Shorten(gate.TermsText(order), MaxMessage)
		e.RequestedBy = order.RequestedBy
		e.Reason = order.Reason
	}
}

// describeDocument adds what a signed document says.
func describeDocument(e *notice.Event, envelope []byte) {
	if u, err := signedop.Parse(envelope); err == nil {
		d := u.UnverifiedDocument()
		e.RequestedBy = d.RequestedBy
		e.Reason = cmp.Or(e.Reason, d.Reason)
		aim(e, d.Class, d.Target)
		addExpectedGuest(e, d)
	}
}

// aim adds class and target. A refused or voided writ may lack the target, or its node.
func aim(e *notice.Event, class op.Class, target op.Target) {
	e.Class, e.Node = string(class), target.Node
	if target != (op.Target{}) {
		e.Target = strings.TrimSuffix(target.String(), " (node )")
	}
}
