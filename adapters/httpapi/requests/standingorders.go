package requests

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A StandingDesk manages standing orders. *standing.Desk implements it. Any error other than standing.ErrNotFound, a
// *standing.RefusedError or a *standing.UnavailableError is internal.
type StandingDesk interface {
	Add(ctx context.Context, by, person string, envelope []byte) (standing.Shown, error)
	Get(ctx context.Context, order op.Nonce) (standing.Shown, error)
	List(ctx context.Context) ([]standing.Shown, standing.Freeze, error)
	// ListRecent is List without the orders that ended long ago.
	ListRecent(ctx context.Context) (recent []standing.Shown, older int, _ standing.Freeze, _ error)
	// StoppedByKeep returns the rotations that a guest's keep stops.
	StoppedByKeep(ctx context.Context, vmid int) ([]signedop.StandingOrder, error)
	// SuspendedByKeep returns all standing orders that a guest's keep suspends.
	SuspendedByKeep(ctx context.Context, guest op.Target) ([]signedop.StandingOrder, error)
	// RemoverOf returns the tool that had removed a kept guest.
	RemoverOf(ctx context.Context, vmid int) (standing.Remover, error)
	Void(ctx context.Context, by string, order op.Nonce, reason string) (standing.Shown, error)
	Freeze(ctx context.Context, by, reason string) (standing.Freeze, error)
	Unfreeze(ctx context.Context, by string, envelope []byte) (standing.Freeze, error)
}

// A StandingOrder is a signed permission for one program, with its usage so far.
type StandingOrder struct {
	Nonce  string `json:"nonce" doc:"The nonce of the standing order. Each operation under it has its own."`
	State  string `json:"state" enum:"active,frozen,later,refused,expired,void" doc:"The program can only order operations while the state is active. refused: the current policy doesn't accept the standing order; see why."`
	Why    string `json:"why,omitempty" doc:"Why no operation can run under the standing order. If it is active: why the policy rejects some of its classes."`
	Client string `json:"client,omitempty" doc:"The program. This and the following members are omitted if the standing order was voided before it was added."`

	Classes     []string        `json:"classes,omitempty" nullable:"false"`
	Undo        string          `json:"undo,omitempty" example:"14d" doc:"How long each guest waits in the recycle bin. If omitted, guests are destroyed at once."`
	RenewedBy   string          `json:"renewed_by,omitempty" doc:"The nonce of the newer standing order that replaces this one. Guests in the recycle bin are still destroyed when they are due."`
	Limits      []StandingLimit `json:"limits,omitempty" nullable:"false" doc:"All limits apply."`
	Used        int             `json:"used" doc:"The total number of operations counted so far."`
	LastUsed    time.Time       `json:"last_used,omitzero"`
	Role        string          `json:"role,omitempty" doc:"The role in which people signed the standing order."`
	SignedBy    []string        `json:"signed_by,omitempty" nullable:"false" doc:"The people whose signatures counted when the standing order was added."`
	RequestedBy string          `json:"requested_by,omitempty"`
	Reason      string          `json:"reason,omitempty"`
	NotBefore   time.Time       `json:"not_before,omitzero"`
	ExpiresAt   time.Time       `json:"expires_at,omitzero"`
	AddedAt     time.Time       `json:"added_at,omitzero"`
	AddedBy     string          `json:"added_by,omitempty" doc:"The caller that added the standing order."`
	VoidedAt    time.Time       `json:"voided_at,omitzero"`

	Overruled       string `json:"overruled,omitempty" doc:"Says which of its removals other standing orders decide. An order with undo does so even after its end."`
	Unreachable     string `json:"unreachable,omitempty" doc:"Why no call at this instance's gateway belongs to its client, so that it doesn't apply."`
	CoversNoRemoval bool   `json:"covers_no_removal,omitzero" doc:"Other standing orders decide about all guests that this one names."`

	Snapshots  []string `json:"snapshots,omitempty" nullable:"false" doc:"The names of the snapshots that the program may delete, whoever made them. A final * matches any ending."`
	LiftsKeeps []int    `json:"lifts_keeps,omitempty" nullable:"false" doc:"The VMIDs that it lists under kept, unless people have kept them again since. Lists omit it."`

	Envelope       []byte `json:"envelope,omitempty" doc:"The signed document with its signatures, in base64. Lists only have it with envelopes=true."`
	DocumentSHA256 string `json:"document_sha256,omitempty"`
}

// A StandingLimit is how many ops a program may order, and how many are left.
type StandingLimit struct {
	Ops  int    `json:"ops"`
	Per  string `json:"per,omitempty" example:"1h" doc:"The sliding window to which the limit applies. If omitted, the limit is a total."`
	Left int    `json:"left" doc:"How many operations remain now."`
}

// UnderStanding names the standing order under which a guest was removed.
type UnderStanding struct {
	Order    string   `json:"order" doc:"The nonce of the standing order."`
	SignedBy []string `json:"signed_by" nullable:"false" doc:"The people who signed the standing order. They have not approved this removal."`
}

func standingOf(r *request.Request) *UnderStanding {
	if r.StandingOrder == "" {
		return nil
	}
	return &UnderStanding{Order: string(r.StandingOrder), SignedBy: append([]string{}, r.StandingSigners...)}
}

// A StandingFreeze says whether all standing orders are stopped.
type StandingFreeze struct {
	Frozen bool      `json:"frozen" doc:"No operation runs under any standing order. Writs that people sign still run."`
	Freeze uint64    `json:"freeze" doc:"The number of the newest freeze; 0 if there was none. The document that ends the freeze must name it."`
	By     string    `json:"by,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at,omitzero"`
	Until  time.Time `json:"until,omitzero" doc:"Only in past_freezes: when the freeze ended, or the next one replaced it."`
}

// A StandingList is every standing order.
type StandingList struct {
	Freeze         StandingFreeze   `json:"freeze"`
	FreezesInForce []StandingFreeze `json:"freezes_in_force,omitempty" nullable:"false" doc:"The freezes that people haven't ended, oldest first. The end of the newest one ends them all."`
	StandingOrders []StandingOrder  `json:"standing_orders" nullable:"false" doc:"Newest first."`
	PastFreezes    []StandingFreeze `json:"past_freezes,omitempty" nullable:"false" doc:"The freezes that have ended or were followed by another, newest first."`
	Older          int              `json:"older,omitzero" doc:"How many standing orders the parameter recent has left out."`
}

type (
	standingOutput     struct{ Body StandingOrder }
	standingListOutput struct{ Body StandingList }
	freezeOutput       struct{ Body StandingFreeze }

	standingEnvelopeInput struct {
		Body struct {
			Envelope string `json:"envelope" minLength:"1" maxLength:"87384" doc:"The signed document: the exact bytes of the DSSE envelope file, in standard base64 with padding."`
		}
	}
	freezeInput struct {
		Body struct {
			Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason. It is recorded for people and auditors."`
		}
	}
)

type voidInput struct {
	Nonce string `path:"nonce" maxLength:"128" doc:"The nonce. If the caller may see it on record, any id that writ shows for it is enough."`
	Body  struct {
		Reason string `json:"reason" minLength:"1" maxLength:"1024" doc:"The reason for voiding it. It is recorded for people and auditors."`
	}
}

// changeTimeout is the timeout for recording a change.
const changeTimeout = 2 * time.Minute

type standingAPI struct {
	*route.Routes

	desk StandingDesk
}

// RegisterStandingOrders adds the routes for standing orders.
func RegisterStandingOrders(routes *route.Routes, desk StandingDesk) {
	a := &standingAPI{Routes: routes, desk: desk}
	changes := func(o huma.Operation, body any, done string, scope route.Scope, errors map[int]string) huma.Operation {
		all := map[int]string{
			503: "The ledger can't be reached, this instance is not the leader, or the service is stopping. " +
				"The detail says whether anything may have been recorded.",
		}
		maps.Copy(all, errors)
		return a.Post(o, body, map[int]string{200: done}, all, scope)
	}

	huma.Register(a.API, changes(huma.Operation{
		OperationID: "add-standing-order", Path: "/v1/standing", Summary: "Add a standing order",
		Description: "The program that it names can then order by itself what people have allowed. It is safe to retry.",
	}, StandingOrder{}, "The standing order.", route.ScopeSubmit, map[int]string{
		403: "The gate refused it (see reason, such as quorum-not-met), or the caller lacks the scope.",
		409: "The standing order was voided, or another one has the same nonce.",
	}), a.addStanding)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-standing-orders", Path: "/v1/standing", Summary: "List standing orders, and whether they are frozen",
		Description: "Includes expired and void ones.",
	}, StandingList{}, "All standing orders.", nil, route.ScopeRead), a.listStanding)

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-standing-order", Path: "/v1/standing/{nonce}", Summary: "Show a standing order with its signed document",
		Description: "Also returns what is left of its limits.",
	}, StandingOrder{}, "The standing order.", map[int]string{404: "There is no such standing order."}, route.ScopeRead), a.getStanding)

	huma.Register(a.API, changes(huma.Operation{
		OperationID: "void-standing-order", Path: "/v1/standing/{nonce}/void", Summary: "Void a standing order",
		Description: "No operation can then begin under it. " +
			"You can also void a standing order that wasn't added yet, which prevents adding it. It is safe to retry.",
	}, StandingOrder{}, "The voided standing order.", route.ScopeVoid, nil), a.voidStanding)

	huma.Register(a.API, changes(huma.Operation{
		OperationID: "freeze", Path: "/v1/freeze", Summary: "Stop all standing orders",
		Description: "No operation then runs under any standing order until people sign the end of the freeze. " +
			"Writs that people sign still run. Each call starts a new freeze.",
	}, StandingFreeze{}, "The freeze.", route.ScopeVoid, nil), a.freeze)

	huma.Register(a.API, changes(huma.Operation{
		OperationID: "end-freeze", Path: "/v1/freeze/end", Summary: "End a freeze",
		Description: "Takes a signed document that names the newest freeze. It also ends all earlier ones.",
	}, StandingFreeze{}, "The state. It is still frozen if a newer freeze exists.", route.ScopeSubmit, map[int]string{
		403: "The gate refused it (see reason), or the caller lacks the scope.",
		409: "The document doesn't name the current freeze.",
	}), a.endFreeze)
}

func standingView(s *standing.Shown) StandingOrder {
	v := StandingOrder{Nonce: string(s.Nonce), State: string(s.State), Why: s.Why, Used: s.Used}
	if s.Envelope == nil {
		return v
	}

	o := s.Order
	v.Client = o.Client
	v.Unreachable = s.Unreachable.String()
	v.Undo = o.Undo
	v.Snapshots = o.Only.Snapshots
	for _, g := range s.Lifts {
		v.LiftsKeeps = append(v.LiftsKeeps, g.VMID)
	}

	v.RenewedBy = string(s.RenewedBy)
	v.Role = o.Role
	v.RequestedBy = o.RequestedBy
	v.Reason = o.Reason
	v.NotBefore = o.NotBefore
	v.ExpiresAt = o.ExpiresAt
	v.AddedAt = s.AddedAt.UTC()
	v.AddedBy = s.AddedBy
	v.VoidedAt = s.VoidedAt.UTC()
	v.Overruled, v.CoversNoRemoval = s.Overruled.Text, s.Overruled.Wholly
	v.DocumentSHA256 = s.Digest.String()
	if !s.LastUsed.IsZero() {
		v.LastUsed = s.LastUsed.UTC()
	}

	for _, c := range o.Classes {
		v.Classes = append(v.Classes, string(c))
	}
	for _, l := range s.Limits {
		v.Limits = append(v.Limits, StandingLimit{Ops: l.Ops, Per: l.Per, Left: l.Left})
	}
	for _, p := range s.Signers {
		v.SignedBy = append(v.SignedBy, p.Person)
	}
	return v
}

func freezeView(f standing.Freeze) StandingFreeze {
	v := StandingFreeze{Frozen: f.Frozen, Freeze: f.Number, By: f.By, Reason: f.Reason}
	if !f.At.IsZero() {
		v.At = f.At.UTC()
	}
	return v
}

// standingProblem converts an error of the desk to a problem.
func (a *standingAPI) standingProblem(ctx context.Context, err error) *route.Problem {
	var no *standing.RefusedError
	var away *standing.UnavailableError
	switch {
	case errors.Is(err, standing.ErrNotFound):
		return route.NewProblem(http.StatusNotFound, route.NotFound, err.Error())
	case errors.As(err, &no):
		status := ops.GateStatus(gate.Reason(no.Reason))
		if no.Reason == standing.ReasonVoided || no.Reason == standing.ReasonNotFrozen {
			status = http.StatusConflict
		}
		return route.NewProblem(status, no.Reason, no.Why)
	case errors.As(err, &away):
		return unavailableProblem(away)
	}
	return a.Fault(ctx, "handle a standing order", err)
}

// changeStanding runs a change to standing orders, unless the service is stopping.
func changeStanding[T any](ctx context.Context, a *standingAPI, change func(context.Context) (T, error)) (T, *route.Problem) {
	var none T
	if a.Stopping.Err() != nil {
		return none, route.NewProblem(http.StatusServiceUnavailable, route.Stopping, "the service is stopping; nothing was done")
	}
	bounded, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	done, err := change(bounded)
	if err != nil {
		return none, a.standingProblem(ctx, err)
	}
	return done, nil
}

func (a *standingAPI) addStanding(ctx context.Context, in *standingEnvelopeInput) (*standingOutput, error) {
	raw, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}
	s, p := changeStanding(ctx, a, func(ctx context.Context) (standing.Shown, error) {
		caller := route.CallerFrom(ctx)
		return a.desk.Add(ctx, caller.Name, caller.Person(), raw)
	})
	if p != nil {
		return nil, p
	}
	return &standingOutput{Body: standingView(&s)}, nil
}

type standingListInput struct {
	route.Query

	State     string `query:"state" enum:"active,frozen,later,refused,expired,void" doc:"Only standing orders in this state."`
	Envelopes bool   `query:"envelopes" doc:"Include the signed documents."`
	Recent    bool   `query:"recent" doc:"Leave out the standing orders that ended over 30 days ago, and no longer affect any other."`
}

func (a *standingAPI) list(ctx context.Context, onlyRecent bool) (_ []standing.Shown, older int, _ standing.Freeze, _ error) {
	if onlyRecent {
		return a.desk.ListRecent(ctx)
	}
	all, freeze, err := a.desk.List(ctx)
	return all, 0, freeze, err
}

func (a *standingAPI) listStanding(ctx context.Context, in *standingListInput) (*standingListOutput, error) {
	all, older, freeze, err := a.list(ctx, in.Recent)
	if err != nil {
		return nil, a.standingProblem(ctx, err)
	}
	out := &standingListOutput{Body: StandingList{Freeze: freezeView(freeze), StandingOrders: make([]StandingOrder, 0, len(all)), Older: older}}
	for _, f := range freeze.InForce() {
		inForce := freezeView(f)
		inForce.Frozen = true
		out.Body.FreezesInForce = append(out.Body.FreezesInForce, inForce)
	}
	for f := &freeze; f != nil; f = f.Earlier {
		if past := (StandingFreeze{Freeze: f.Number, By: f.By, Reason: f.Reason, At: f.At, Until: f.Until}); !past.Until.IsZero() {
			out.Body.PastFreezes = append(out.Body.PastFreezes, past)
		}
	}
	for i := range all {
		if v := standingView(&all[i]); in.State == "" || in.State == v.State {
			if in.Envelopes {
				v.Envelope = all[i].Envelope
			}
			out.Body.StandingOrders = append(out.Body.StandingOrders, v)
		}
	}
	return out, nil
}

// findOrder returns the nonce of the standing order with an id.
func (a *standingAPI) findOrder(ctx context.Context, id string) (op.Nonce, *route.Problem) {
	return a.FindAmong(ctx, id, func(ctx context.Context, prefix string) (found []op.Nonce, _ error) {
		all, _, err := a.desk.List(ctx)
		for i := range all {
			if n := standingView(&all[i]).Nonce; strings.HasPrefix(n, prefix) {
				found = append(found, op.Nonce(n))
			}
		}
		return found, err
	})
}

func (a *standingAPI) getStanding(ctx context.Context, in *route.NonceInput) (*standingOutput, error) {
	n, p := a.findOrder(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	s, err := a.desk.Get(ctx, n)
	if err != nil {
		return nil, a.standingProblem(ctx, err)
	}
	v := standingView(&s)
	v.Envelope = s.Envelope
	return &standingOutput{Body: v}, nil
}

func (a *standingAPI) voidStanding(ctx context.Context, in *voidInput) (*standingOutput, error) {
	n, p := a.findOrder(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	s, p := changeStanding(ctx, a, func(ctx context.Context) (standing.Shown, error) {
		return a.desk.Void(ctx, route.CallerFrom(ctx).Name, n, in.Body.Reason)
	})
	if p != nil {
		return nil, p
	}
	return &standingOutput{Body: standingView(&s)}, nil
}

func (a *standingAPI) freeze(ctx context.Context, in *freezeInput) (*freezeOutput, error) {
	f, p := changeStanding(ctx, a, func(ctx context.Context) (standing.Freeze, error) {
		return a.desk.Freeze(ctx, route.CallerFrom(ctx).Name, in.Body.Reason)
	})
	if p != nil {
		return nil, p
	}
	return &freezeOutput{Body: freezeView(f)}, nil
}

func (a *standingAPI) endFreeze(ctx context.Context, in *standingEnvelopeInput) (*freezeOutput, error) {
	raw, err := route.ParseEnvelope(in.Body.Envelope)
	if err != nil {
		return nil, route.InvalidField("body.envelope", err)
	}
	f, p := changeStanding(ctx, a, func(ctx context.Context) (standing.Freeze, error) {
		return a.desk.Unfreeze(ctx, route.CallerFrom(ctx).Name, raw)
	})
	if p != nil {
		return nil, p
	}
	return &freezeOutput{Body: freezeView(f)}, nil
}
