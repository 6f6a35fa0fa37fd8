package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/describe"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// feed sends a collector the changes that pass this instance's gateway and, if the instance leads, the ledger's events,
// until ctx ends.
func (s *Service) feed(ctx context.Context, c notice.Collector, leads bool, observer notice.Observer) {
	f := notice.Feed{To: c, Clock: clock.System{}, Observer: observer, Log: s.opts.Log}
	begin := time.Now()
	if leads {
		f.Sources = append(f.Sources, notice.Source{Follow: s.forCollectors, End: s.endOfLedger, Progress: notice.InLedger(s.Store, clock.System{}, c.Name)})
	} else {
		// After a start, this instance may be about to lead. Its changes must not overtake older operations.
		begin = begin.Add(s.opts.Config.Store.LeaderLease() + time.Minute)
	}
	if s.changes != nil {
		f.Sources = append(f.Sources, s.changesFor(c.Name, begin))
	}
	if len(f.Sources) > 0 {
		f.Run(ctx)
	}
}

// forCollectors returns what happened after a position in the ledger.
func (s *Service) forCollectors(ctx context.Context, after eventstore.Cursor) iter.Seq2[notice.Happened, error] {
	streams := eventstore.Filter{StreamPrefixes: append([]string{
		op.StreamPrefix, request.StreamPrefix, bin.StreamPrefix, settlement.StreamPrefix, standing.Register, op.GateStream(""), notice.AlarmStream, outside.Stream,
	}, announcedStreams...)}
	return func(yield func(notice.Happened, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, streams) {
			h := notice.Happened{At: n.At, CaughtUp: n.Kind == eventstore.CaughtUp}
			if err == nil && n.Kind == eventstore.NewEvent {
				h.Event, err = s.collected(ctx, n.Event)
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

// Limits of texts in an event. Many collectors cut messages at 8 KiB.
const (
	maxMessage = 2000
	maxReason  = 1000
)

// collected returns an event of the ledger for collectors, or nil if it isn't for them.
func (s *Service) collected(ctx context.Context, rec eventstore.Recorded) (*notice.Event, error) {
	e := &notice.Event{ID: op.ID(rec.ID).String(), Type: rec.Type, Time: rec.RecordedAt, Agent: s.opts.Config.Agent}
	stream := string(rec.Stream)
	nonce, isOp := op.NonceOfStream(stream)
	asked, isRequest := request.NonceOfStream(stream)
	settled, isSettlement := settlement.NonceOf(stream)
	var known bool
	switch {
	case isOp:
		e.Nonce, known = nonce.Short(), ofOp(e, rec)
	case isRequest:
		e.Nonce, known = asked.Short(), ofRequest(e, rec)
	case bin.IsStream(stream):
		asked, known = ofGuest(e, rec)
		e.Nonce, isRequest = asked.Short(), true
	case isSettlement:
		var signed settlement.Signed
		known = op.Unmarshal(rec.Data, &signed) == nil
		e.Kind, e.Nonce, e.User, e.Instance = notice.Approval, settled.Short(), signed.HandedInBy, signed.Instance
		e.Message = signed.HandedInBy + " signed what became of the op; more people must sign"
	case slices.Contains(announcedStreams, stream):
		if _, err := s.announce(ctx, e, rec); err != nil {
			return nil, err
		}
		known = e.Kind != ""
	case rec.Type == notice.TypeAlarm:
		var alarm notice.RaisedAlarm
		known = op.Unmarshal(rec.Data, &alarm) == nil
		e.Kind, e.Time, e.Instance, e.Message = notice.AlarmEvent, alarm.At, alarm.Instance, alarm.Message
	case stream == outside.Stream:
		known = ofOutside(e, rec)
	case rec.Type == op.TypeRefused:
		var refused op.Refused
		known = op.Unmarshal(rec.Data, &refused) == nil
		e.Kind, e.Outcome, e.Time, e.Instance = notice.Operation, notice.Failure, refused.At, refused.Instance
		e.User, e.Nonce, e.Message = refused.SubmittedBy, refused.NonceShort, refused.Reason+": "+refused.Detail
		aim(e, refused.Intent.Class, refused.Intent.Target)
	case rec.Type == op.TypeRefusalsCounted:
		var counted op.RefusalsCounted
		known = op.Unmarshal(rec.Data, &counted) == nil
		e.Kind, e.Outcome, e.Time, e.Instance = notice.Operation, notice.Failure, counted.To, counted.Instance
		n := 0
		for _, of := range counted.ByReason {
			n += of
		}
		e.Message = fmt.Sprintf("%d more refusals", n)
	default:
		known = ofStanding(e, rec)
	}
	if !known {
		return nil, nil //nolint:nilnil // not for collectors; audits report unreadable events
	}
	// The void of a writ that never ran has no target, unless a request names it.
	if isRequest || isOp && e.Target == "" {
		if err := s.describeRequest(ctx, e, cmp.Or(asked, nonce)); err != nil {
			return nil, err
		}
	}
	e.Nonce = strings.TrimSuffix(e.Nonce, "…")
	e.Message, e.Reason = text.Shorten(e.Message, maxMessage), text.Shorten(e.Reason, maxReason)
	return e, nil
}

// describeRequest adds what the request with a nonce asks for, if there is one.
func (s *Service) describeRequest(ctx context.Context, e *notice.Event, n op.Nonce) error {
	r, err := s.desk.Get(ctx, request.Caller{Name: "notify", ReadsAll: true}, n)
	var damaged *op.CorruptStreamError
	if err != nil && !errors.Is(err, request.ErrNotFound) && !errors.As(err, &damaged) {
		return err
	}
	if raw, err := signedop.Assemble(r.Document); err == nil {
		describeDocument(e, raw)
	}
	return nil
}

// ofOp describes an event of an op. It returns false if it can't read the event.
func ofOp(e *notice.Event, rec eventstore.Recorded) bool {
	event, err := op.Decode(rec.Type, rec.Data)
	if err != nil {
		return false
	}
	h := op.HeaderOf(event)
	e.Kind, e.Time, e.Instance, e.Op = notice.Operation, h.At, h.Instance, h.OpID
	e.Message = describe.Of(ops.Event{Type: rec.Type, Data: rec.Data})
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
	}
	aim(e, h.Class, h.Target)
	return true
}

// ofRequest describes an event of a request.
func ofRequest(e *notice.Event, rec eventstore.Recorded) bool {
	event, err := request.Decode(rec.Type, rec.Data)
	if err != nil {
		return false
	}
	h := request.HeaderOf(event)
	e.Kind, e.Time, e.Instance, e.Message = notice.Approval, h.At, h.Instance, describe.OfRequest(event)
	switch event := event.(type) {
	case *request.Made:
		e.User, e.AskedBy, e.ByAgent = event.RequestedBy, event.AskedBy, event.ByAgent
	case *request.Approved:
		e.User = event.Person
	case *request.Withdrawn:
		e.User = event.By
	case *request.Submitted:
		e.Op = event.OpID
	}
	return true
}

// ofGuest describes an event of a guest that waits, and returns the guest's order. It leaves out the daily checks.
func ofGuest(e *notice.Event, rec eventstore.Recorded) (op.Nonce, bool) {
	event, err := bin.Decode(rec.Type, rec.Data)
	if err != nil || rec.Type == bin.TypeUnchanged {
		return "", false
	}
	h := event.Head()
	e.Kind, e.Time, e.Instance, e.Message = notice.Operation, h.At, h.Instance, describe.OfGuest(event)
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
	return h.Request, true
}

// ofOutside describes what was destroyed without an operation.
func ofOutside(e *notice.Event, rec eventstore.Recorded) bool {
	event, err := outside.Decode(rec.Type, rec.Data)
	e.Kind = notice.AlarmEvent
	switch event := event.(type) {
	case *outside.Destroyed:
		if event.Expected {
			e.Kind = notice.Operation
		}
		e.Time, e.Instance, e.User, e.Message = event.Time, event.Instance, event.User, event.String()
		aim(e, "", event.Target)
	case *outside.TasksRead:
		e.Time, e.Instance, e.Message = event.At, event.Instance, outside.Missed(event.Missed)
		return err == nil && len(event.Missed) > 0
	}
	return err == nil
}

// ofStanding describes what people decided about standing orders.
func ofStanding(e *notice.Event, rec eventstore.Recorded) bool {
	event, err := standing.Decode(rec.Type, rec.Data)
	if err != nil {
		return false
	}
	h := standing.HeaderOf(event)
	e.Kind, e.Time, e.Instance, e.Message = notice.Approval, h.At, h.Instance, describe.OfStanding(event)
	switch event := event.(type) {
	case *standing.Made:
		e.User, e.Nonce = event.HandedInBy, event.Order.Short()
		for _, signer := range event.Signers {
			e.Approvers = append(e.Approvers, signer.Person)
		}
	case *standing.Voided:
		e.User, e.Nonce, e.Reason = event.By, event.Order.Short(), event.Reason
	case *standing.Frozen:
		e.User, e.Reason = event.By, event.Reason
	case *standing.Unfrozen:
		e.User = event.HandedInBy
	default: // counts ops, which have events of their own
		return false
	}
	return true
}

// describeDocument adds what a signed document says.
func describeDocument(e *notice.Event, envelope []byte) {
	if u, err := signedop.Parse(envelope); err == nil {
		d := u.UnverifiedDocument()
		e.Reason = cmp.Or(e.Reason, d.Reason)
		aim(e, d.Class, d.Target)
	}
}

// aim adds class and target. A refused or voided writ may lack the target, or its node.
func aim(e *notice.Event, class op.Class, target op.Target) {
	e.Class, e.Node = string(class), target.Node
	if target != (op.Target{}) {
		e.Target = strings.TrimSuffix(target.String(), " (node )")
	}
}
