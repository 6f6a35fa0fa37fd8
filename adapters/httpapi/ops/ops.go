package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// maxEvents is how many of an op's newest events are shown.
const maxEvents = 500

// An Op is the state of an op, from its stream.
type Op struct {
	NonceShort  string    `json:"nonce_short" doc:"The first digits of the nonce."`
	State       string    `json:"state" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"The operation's state. If corrupt is set, this is the last readable state."`
	Applied     bool      `json:"applied" doc:"The operation has taken effect."`
	Spent       bool      `json:"spent" doc:"The nonce can't run again."`
	OpID        string    `json:"op_id,omitempty" doc:"The newest attempt."`
	Attempt     int       `json:"attempt" doc:"The number of attempts."`
	Since       time.Time `json:"since,omitzero" doc:"The time of the operation's newest event."`
	Class       string    `json:"class,omitempty"`
	Title       string    `json:"title,omitempty" doc:"What a host-call does, in a few words."`
	Target      *Target   `json:"target,omitempty"`
	Name        string    `json:"name,omitempty" doc:"The name of the guest that the operation was ordered for."`
	Reason      string    `json:"reason,omitempty" doc:"Why it was ordered, as signed."`
	RequestedBy string    `json:"requested_by,omitempty" doc:"Who requested it, as signed."`
	Keyless     bool      `json:"keyless,omitzero" doc:"The operation is benign, and ran without a signature. Its nonce authorizes nothing, and never counts as applied."`
	UPID        string    `json:"upid,omitempty" doc:"The host's task, if known."`
	Detail      string    `json:"detail" doc:"The state, for people."`
	Effect      string    `json:"effect,omitempty" enum:"none,done,partial,unknown" doc:"What a failed attempt did to the host."`
	LeftBehind  []string  `json:"left_behind,omitempty" nullable:"false" doc:"Volumes that should have been destroyed with the target and remain."`
	Corrupt     string    `json:"corrupt,omitempty" doc:"Why the operation's stream is corrupt. A corrupt operation never runs."`
	Attempts    []Attempt `json:"attempts,omitempty" nullable:"false" doc:"The newest 500 attempts, in order."`
	Events      []Event   `json:"events" doc:"What happened, in order." nullable:"false"`
	Omitted     int       `json:"events_omitted,omitzero" doc:"How many older events are not shown."`

	Status *request.Status `json:"status,omitempty" doc:"The status of the whole order. It is marked as incomplete if a part can't be read."`
}

// A Target is what an op acts on.
type Target struct {
	Node   string     `json:"node"`
	Guest  *GuestBody `json:"guest,omitempty"`
	Volume string     `json:"volume,omitempty"`
	Pool   *PoolBody  `json:"pool,omitempty"`
	Disk   string     `json:"disk,omitempty"`
}

// An Event is one event of an op's stream.
type Event struct {
	Revision uint64          `json:"revision" doc:"The event's position in its stream, from 0."`
	Type     string          `json:"type" example:"OpStarted"`
	ID       string          `json:"id"`
	At       time.Time       `json:"at" doc:"The time in the event. If the event is unreadable, the time when it was stored."`
	Data     json.RawMessage `json:"data,omitempty" doc:"The event as recorded, without the writ's envelope. Omitted if the event is unreadable."`
}

// Applied says whether a nonce has run.
type Applied struct {
	NonceShort string    `json:"nonce_short"`
	Applied    bool      `json:"applied" doc:"The operation has taken effect."`
	Spent      bool      `json:"spent" doc:"The nonce can never run again: applied, voided, or failed with an effect."`
	State      string    `json:"state" enum:"absent,started,launching,task-running,succeeded,failed,voided"`
	OpID       string    `json:"op_id,omitempty"`
	Since      time.Time `json:"since,omitzero" doc:"The time of the operation's newest event."`
	LeftBehind []string  `json:"left_behind,omitempty" nullable:"false" doc:"Volumes that should have been destroyed with the target and remain."`

	PayloadSHA256 string `json:"payload_sha256,omitempty" doc:"The digest of the document that this answer is about. Another document can have the same nonce, so compare it with yours. Omitted if none is on record."`

	MayHaveRun *bool `json:"may_have_run,omitzero" nullable:"false" doc:"The order may have run after the backup from which the ledger was restored, although applied is false. Omitted unless the ledger was restored. For a nonce that isn't on record, false only counts if you have sent the audience."`
}

// WasRestored reports whether the answer comes from a ledger that was restored.
func (a Applied) WasRestored() bool { return a.MayHaveRun != nil }

type appliedNonceInput struct {
	route.NonceInput

	Audience string `query:"audience" maxLength:"256" doc:"The audience in the writ's document. A restored ledger needs it to recognise a writ that it has never seen."`
}

type (
	opOutput      struct{ Body Op }
	appliedOutput struct{ Body Applied }
)

func (a *api) registerOps() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-op", Path: "/v1/ops/{nonce}", Summary: "Show an operation with its events",
		Description: "Reads the operation's own stream, so the result is current.",
	}, Op{}, "The operation.", map[int]string{404: "Nothing is on record for the nonce."}, route.ScopeRead), a.getOp)
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-applied", Path: "/v1/applied/{nonce}", Summary: "Check whether a nonce has run",
		Description: "Reads the operation's own stream, so the result is current. A nonce without a record is not applied, but see may_have_run.",
	}, Applied{}, "Whether the nonce is applied, and since when.", nil, route.ScopeRead), a.getApplied)
}

// TargetOf converts a target to its JSON form.
func TargetOf(t op.Target) Target {
	v := Target{Node: t.Node, Volume: t.Volume, Disk: t.Disk}
	if t.Pool != nil {
		v.Pool = &PoolBody{Kind: string(t.Pool.Kind), Name: t.Pool.Name, VolumeGroup: t.Pool.VolumeGroup}
	}
	if t.Guest != nil {
		v.Guest = &GuestBody{Type: string(t.Guest.Type), VMID: t.Guest.VMID}
	}
	return v
}

func (a *api) getApplied(ctx context.Context, in *appliedNonceInput) (*appliedOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), n)
	if err != nil {
		return nil, a.Fault(ctx, "read an op", err)
	}

	out := &appliedOutput{Body: Applied{
		NonceShort: n.Short(), Applied: o.Applied(), Spent: o.Spent(), State: stateName(o.State), OpID: o.OpID, Since: o.Since.UTC(),
		LeftBehind: job.AnswerFor(&o).LeftBehind,
	}}
	if o.Pinned {
		out.Body.PayloadSHA256 = o.Payload.String()
	}

	if isRestored(a.Orders) {
		mayHaveRun, err := a.Orders.MayHaveRun(ctx, n, in.Audience)
		if err != nil {
			return nil, a.Fault(ctx, "read an order", err)
		}
		out.Body.MayHaveRun = &mayHaveRun
	}
	return out, nil
}

func (a *api) getOp(ctx context.Context, in *route.NonceInput) (*opOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}

	o := op.New(string(a.Ledger.LedgerID()), n)
	body := Op{Events: []Event{}}
	for rec, err := range a.Ledger.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil, route.NewProblem(http.StatusNotFound, route.NotFound,
				a.whyNoOp()+". /v1/orders/NONCE also shows orders that are still waiting")
		}
		if corrupt := route.CorruptionObstacle(err); corrupt.Exists() {
			body.Corrupt = cmp.Or(body.Corrupt, corrupt.String())
			break
		}
		if err != nil {
			return nil, a.Fault(ctx, "read an op", err)
		}

		// Events after the first illegal one are shown but ignored.
		if body.Corrupt == "" {
			if err := o.Apply(journal.RecordOf(rec)); err != nil {
				body.Corrupt = err.Error()
			} else {
				body.noteAttempt(&o, rec.Type)
			}
		}

		if len(body.Events) == maxEvents {
			body.Events = body.Events[:copy(body.Events, body.Events[1:])]
			body.Omitted++
		}
		body.Events = append(body.Events, eventOf(rec))
	}

	body.describe(&o)
	body.Status, _ = a.statusOf(ctx, n)              // people need the events most when a stream is damaged
	if s := body.Status; s != nil && s.Class != "" { // the status has what people ordered, even if the op never began
		body.Class, body.Target, body.Name = string(s.Class), new(TargetOf(s.Target)), s.Name
	}
	if s := body.Status; s != nil && s.MayHaveRun {
		body.Detail = request.MayHaveRunDetail
	}
	body.Status = cmp.Or(body.Status, partialStatus(n, body.State, body.Effect, body.Since))
	return &opOutput{Body: body}, nil
}

// describe fills in the state.
func (b *Op) describe(o *op.Op) {
	ans := job.AnswerFor(o)
	b.NonceShort = o.Nonce.Short()
	b.State = stateName(o.State)
	b.OpID = o.OpID
	b.Attempt = o.Attempt
	b.Since = o.Since.UTC()
	b.Applied = o.Applied() && b.Corrupt == ""
	b.Spent = o.Spent() && b.Corrupt == ""
	b.UPID = ans.UPID
	b.Detail = ans.Detail
	b.LeftBehind = ans.LeftBehind

	if b.Corrupt != "" {
		b.Detail = "the stream is corrupt, so the op won't run: compare the ledger with a backup or another replica"
	}

	if o.Started != nil {
		b.Class, b.Title = string(o.Started.Class), o.Started.Intent.Params.CallTitle()
		b.Target = new(TargetOf(o.Started.Target))
		b.Keyless, b.Name = o.Keyless(), o.Started.Facts.Name
		if u, err := signedop.Parse(o.Started.Envelope); err == nil {
			d := u.UnverifiedDocument() // the gate has verified it
			b.Reason, b.RequestedBy = d.Reason, d.RequestedBy
		}
	}
	if o.Failed != nil {
		b.Effect = string(o.Failed.Effect)
	}
}

// eventOf returns an event without its envelope: readers must not be able to submit it. The data is left out
// if it can't be decoded, as it may hold one.
func eventOf(rec eventstore.Recorded) Event {
	out := Event{Revision: uint64(rec.Revision), Type: route.Clip(rec.Type), ID: op.ID(rec.ID).String(), At: rec.RecordedAt.UTC()}
	e, err := op.Decode(rec.Type, rec.Data)
	if err != nil {
		return out
	}
	if s, ok := e.(*op.Started); ok {
		s.Envelope = nil
	}
	if out.Data, err = op.Marshal(e); err != nil {
		out.Data = nil
	}
	out.At = op.HeaderOf(e).At.UTC()
	return out
}
