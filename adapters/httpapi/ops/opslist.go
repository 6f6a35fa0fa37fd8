package ops

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/status"
)

// Status answers which ops there are; a *status.Ops does.
type Status interface {
	List(ctx context.Context, q status.Query) (status.Page, error)
	Count(ctx context.Context, q status.Query) (status.Counts, error)
	WaitFor(ctx context.Context, p eventstore.Position) error
	Lag() projections.Lag
}

const (
	// stateInFlight asks for each of the states of an op that has not ended.
	stateInFlight = "in-flight"
	// stateFailed asks for both states of failure.
	stateFailed = "failed"

	// behindTime bounds how long a list is waited for with at_least.
	behindTime = 10 * time.Second
	// lookAhead bounds the events read at a time to see what a view lacks.
	lookAhead = 1000
)

// A Filter selects the ops of a list or a count. The web page and writ ops ls use it, too.
type Filter struct {
	route.Query

	State    []string `query:"state" nullable:"false" maxItems:"16" enum:"in-flight,started,launching,task-running,succeeded,failed,failed-clean,voided,corrupt" doc:"Only ops in one of these states, separated by commas. in-flight: begun and not ended. failed: with an effect or without. failed-clean: without an effect, so the same writ may run again. corrupt: the stream can't be what writ wrote."`
	Outcome  []string `query:"outcome" nullable:"false" maxItems:"7" enum:"running,done,blocked,failed,unknown,withdrawn,refused" doc:"Only ops with one of these outcomes, separated by commas. refused is only for attempts at the gateway."`
	Class    string   `query:"class" maxLength:"64" doc:"Only ops of this class." example:"guest-destroy"`
	VMID     int      `query:"vmid" minimum:"1" maximum:"999999999" doc:"Only ops on the guest of this number, whatever guest that was at the time."`
	Identity string   `query:"identity" maxLength:"64" doc:"Only ops on the guest with this identity, as GET /v1/guests/{vmid} and the list return it. Ops on guests without one are left out."`
	Node     string   `query:"node" maxLength:"64" doc:"Only ops that name this node, or whose request went to it."`
	Signer   string   `query:"signer" maxLength:"255" doc:"Only ops that this person signed, by the name in the policy."`
	Person   string   `query:"person" maxLength:"255" doc:"Only ops that this person or program signed, requested or withdrew."`
	Search   string   `query:"search" maxLength:"255" doc:"Only ops with this text in a name, number, node, person, reason or failure, regardless of case, or with 8 or more digits that begin the nonce or attempt."`
	OpID     string   `query:"op_id" maxLength:"64" doc:"Only the op with this attempt, which need not be its newest."`
	From     string   `query:"from" format:"date-time" maxLength:"40" doc:"Only ops that began at this time or later."`
	Until    string   `query:"until" format:"date-time" maxLength:"40" doc:"Only ops that began before this time."`
}

type opsInput struct {
	Filter

	Limit   int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The most ops in the answer."`
	Cursor  string `query:"cursor" maxLength:"160" doc:"The next of the answer before. It may be used with other filters, too."`
	AtLeast string `query:"at_least" maxLength:"160" doc:"A cursor of the ledger, as events and as_of have it: the answer waits until the list is at least that far, up to 10 s."`
}

// OpList is one page of ops.
type OpList struct {
	AsOf     string   `json:"as_of" doc:"The list is at least that far: ledger id, store and position. Empty at the beginning."`
	CaughtUp bool     `json:"caught_up" doc:"False while the list lags behind the ledger."`
	Ops      []OpItem `json:"ops" nullable:"false" doc:"The one that began last comes first."`
	Next     string   `json:"next,omitempty" doc:"The cursor for the page that follows; left out at the end. A page with a next may have few ops, even none."`
}

// An OpItem is an op in the view's lists.
type OpItem struct {
	Nonce       string    `json:"nonce,omitempty" doc:"The nonce, whole; with it the op can be asked for. Left out if the stream's name holds none."`
	OpID        string    `json:"op_id,omitempty" doc:"The newest attempt."`
	State       string    `json:"state,omitempty" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"How it stands; if corrupt is given, how it stood before."`
	Attempt     int       `json:"attempt" doc:"The number of attempts."`
	Began       time.Time `json:"began" doc:"When it began, as its first event says; when the store took that if it can't be read."`
	Since       time.Time `json:"since,omitzero" doc:"When it came into its state."`
	Outcome     string    `json:"outcome" enum:"running,done,blocked,failed,unknown,withdrawn" doc:"The state and effect in one word. blocked: the target was not the one that people had signed for, so nothing was done. unknown: also of an op in flight that people must settle."`
	Class       string    `json:"class,omitempty"`
	Target      Target    `json:"target"`
	Name        string    `json:"name,omitempty" doc:"The guest's name when the newest attempt began."`
	Identity    string    `json:"identity,omitempty" doc:"The guest's SMBIOS UUID or writ-id, which tells apart guests that had the same number. Left out if it is unknown."`
	Node        string    `json:"node,omitempty" doc:"The node that the request went to."`
	UPID        string    `json:"upid,omitempty" doc:"The host's task, if known."`
	Effect      string    `json:"effect,omitempty" enum:"none,done,partial,unknown" doc:"What the newest attempt did to the host."`
	Kind        string    `json:"kind,omitempty" doc:"How it failed, for programs."`
	Detail      string    `json:"detail,omitempty" doc:"Why it failed, was taken back, or what it waits for; cut off if long."`
	Reason      string    `json:"reason,omitempty" doc:"Why it was ordered."`
	RequestedBy string    `json:"requested_by,omitempty" doc:"Who requested it."`
	Signers     []string  `json:"signers,omitempty" nullable:"false" doc:"Who signed it."`
	Role        string    `json:"role,omitempty"`
	Keyless     bool      `json:"keyless,omitzero" doc:"It is benign, and ran without a signature."`
	SetAside    string    `json:"set_aside,omitempty" doc:"The name of the guest's stay in the recycle bin, which ended when the op was withdrawn."`
	EndedBy     string    `json:"ended_by,omitempty" doc:"Who withdrew it. Left out if the service did."`
	// StandingOrder is left out if people signed the op.
	StandingOrder string `json:"standing_order,omitempty" doc:"The nonce of the standing order under which a program ordered it by itself. The signers have signed that."`
	Corrupt       string `json:"corrupt,omitempty" doc:"Why writ can't have written the operation's stream. It never runs."`
}

type opListOutput struct{ Body OpList }

func (a *api) registerOpsList() {
	if a.Status == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-ops", Path: "/v1/ops", Summary: "List operations, newest first",
		Description: "The list is a view that may lag behind the ledger; as_of says how far it has come. Operations must match all filters. " +
			"Following next to the end returns each operation that matched all the time exactly once, and none twice. " +
			"Operations that begin meanwhile are missing.",
	}, OpList{}, "A page of ops.", map[int]string{
		412: "The cursor is of another ledger or store, of another format of the view, or from beyond this ledger's end.",
		503: "The service is stopping, can't reach its ledger, or the list is not as far as at_least yet.",
	}, route.ScopeRead), a.listOps)
	a.registerCounts()
}

func (a *api) listOps(ctx context.Context, in *opsInput) (*opListOutput, error) {
	q, p := a.opsQuery(in)
	if p != nil {
		return nil, p
	}
	if in.AtLeast != "" {
		if p := a.awaitList(ctx, in.AtLeast); p != nil {
			return nil, p
		}
	}
	page, err := a.Status.List(ctx, q)
	var foreign *status.ForeignCursorError
	switch {
	case errors.As(err, &foreign):
		return nil, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor, err.Error())
	case err != nil:
		return nil, a.Fault(ctx, "list ops", err)
	}
	out := &opListOutput{Body: OpList{AsOf: a.AsOf(page.Lag), CaughtUp: page.Lag.CaughtUp, Ops: make([]OpItem, 0, len(page.Ops))}}
	for i := range page.Ops {
		out.Body.Ops = append(out.Body.Ops, itemOf(&page.Ops[i]))
	}
	if page.Next != nil {
		out.Body.Next = a.pagePrefix() + page.Next.String()
	}
	return out, nil
}

// pagePrefix begins the cursors of pages. It distinguishes them from the ledger's.
func (a *api) pagePrefix() string {
	return fmt.Sprintf("%s:%s:ops-", a.Ledger.LedgerID(), a.StoreName)
}

func classNames() string {
	names := make([]string, len(op.Classes()))
	for i, c := range op.Classes() {
		names[i] = string(c)
	}
	return strings.Join(names, ", ")
}

func (a *api) query(in *Filter) (status.Query, *route.Problem) {
	q := status.Query{
		States: statesOf(in.State), Class: op.Class(in.Class), VMID: in.VMID, Identity: strings.ToLower(strings.TrimSpace(in.Identity)),
		Person: strings.TrimSpace(in.Person), Search: strings.TrimSpace(in.Search),
		// No name on record begins or ends with a space, but names that are copied do.
		Node: strings.TrimSpace(in.Node), Signer: strings.TrimSpace(in.Signer), OpID: strings.TrimSpace(in.OpID),
	}
	for _, o := range in.Outcome {
		q.Outcomes = append(q.Outcomes, status.Outcome(o))
	}
	for _, ans := range a.Unresolved() {
		if ans.Outcome == job.Indeterminate {
			q.Undecided = append(q.Undecided, ans.Nonce)
		}
	}
	if q.Class != "" && !q.Class.Known() {
		return q, route.InvalidField("query.class", fmt.Errorf("there is no class %q: they are %s", in.Class, classNames()))
	}
	for _, t := range []struct {
		name, text string
		to         *time.Time
	}{{"from", in.From, &q.From}, {"until", in.Until, &q.Until}} {
		if t.text == "" {
			continue
		}
		at, err := time.Parse(time.RFC3339Nano, t.text)
		if err != nil {
			return q, route.InvalidField("query."+t.name, errors.New("not a time as RFC 3339 has it, such as 2026-11-23T09:00:00Z"))
		}
		*t.to = at
	}
	return q, nil
}

// withPeriod rejects a query in which until isn't later than from. Released versions of GET /v1/ops return an empty list then,
// so that still does.
func withPeriod(q status.Query, p *route.Problem) (status.Query, *route.Problem) {
	if p == nil && !q.Until.IsZero() && !q.From.Before(q.Until) {
		p = route.InvalidField("query.until", errors.New("it is not later than from, so nothing can match"))
	}
	return q, p
}

func (a *api) opsQuery(in *opsInput) (status.Query, *route.Problem) {
	q, p := a.query(&in.Filter)
	q.Limit = in.Limit
	if p != nil || in.Cursor == "" {
		return q, p
	}
	text, ours := strings.CutPrefix(in.Cursor, a.pagePrefix())
	if !ours && strings.Count(in.Cursor, ":") == 2 && strings.Contains(in.Cursor, ":ops-") {
		return q, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor,
			"the cursor is of a list of another ledger or store, and means nothing here: begin with the first page")
	}
	after, err := status.ParseCursor(text)
	if !ours || err != nil {
		return q, route.InvalidField("query.cursor", errors.New("not a cursor of a list: take the next of the page before"))
	}
	q.After = &after
	return q, nil
}

func statesOf(asked []string) []status.State {
	var states []status.State
	for _, s := range asked {
		switch s {
		case stateInFlight:
			states = append(states, status.InFlight()...)
		case stateFailed:
			states = append(states, status.Failed, status.FailedClean)
		default: // the schema lets no other pass
			states = append(states, status.State(s))
		}
	}
	return states
}

// awaitList waits until the list includes everything up to a cursor.
func (a *api) awaitList(ctx context.Context, text string) *route.Problem {
	c, p := a.ReadCursor(ctx, "query.at_least", text)
	if p != nil {
		return p
	}
	want, ok := c.Position()
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, behindTime)
	defer cancel()
	for {
		lacks, found, err := a.lacks(ctx, want)
		if err != nil {
			return a.Fault(ctx, "look for what a list lacks", err)
		}
		if !found {
			return nil
		}
		if err := a.Status.WaitFor(ctx, lacks); err != nil {
			return route.NewProblem(http.StatusServiceUnavailable, route.ViewBehind, fmt.Sprintf(
				"the list is not as far as position %d yet; ask again, or ask without at_least", want))
		}
	}
}

// lacks returns the position of an event up to want that the list lacks, if there is one. The progress of the
// list can't be compared with want: it only advances with events of ops and requests.
func (a *api) lacks(ctx context.Context, want eventstore.Position) (last eventstore.Position, found bool, err error) {
	applied := a.Status.Lag().Applied
	if at, ok := applied.Position(); ok && at >= want {
		return 0, false, nil
	}
	n := 0
	for e, err := range a.Ledger.ReadAll(ctx, applied, projections.OpStreams()) {
		if err != nil {
			if route.Corruption(err) != "" {
				return 0, false, nil // the view can't get over it either
			}
			return 0, false, err
		}
		if e.Position > want {
			break
		}
		last, found = e.Position, true
		if n++; n == lookAhead {
			break
		}
	}
	return last, found, nil
}

func itemOf(o *status.Op) OpItem {
	return OpItem{
		Nonce: string(o.Nonce), OpID: o.OpID, State: stateName(o.Last), Attempt: o.Attempt, Began: o.Began.UTC(), Since: o.Since.UTC(),
		Class: string(o.Class), Target: TargetOf(o.Target), Name: o.Name, Node: o.Node, UPID: o.UPID, Effect: string(o.Effect), Kind: string(o.Kind),
		Detail: detailOf(o), Signers: slices.Clone(o.Signers), Role: o.Role, Keyless: o.Keyless, StandingOrder: string(o.Standing), Corrupt: o.Corrupt,
		Outcome: string(o.Outcome), Identity: o.Identity, Reason: o.Reason, RequestedBy: o.RequestedBy, SetAside: string(o.SetAside), EndedBy: o.VoidedBy,
	}
}

func detailOf(o *status.Op) string {
	switch o.State {
	case status.Started:
		return "claimed; nothing was sent to the host yet"
	case status.Launching:
		return "announced; the request may be on its way, and no task of it is on record"
	case status.TaskRunning:
		if o.UPID == "" {
			return "carried out by the host at once; the effect is not verified yet"
		}
		return "a task of the host carries it out; its end is not on record"
	case status.Corrupt:
		return "its stream is corrupt: nothing is done with it until a person has looked"
	case status.Succeeded, status.FailedClean, status.Failed, status.Voided:
	}
	return o.Message
}
