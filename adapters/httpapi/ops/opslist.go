package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

// Status lists ops. *status.Ops implements it.
type Status interface {
	List(ctx context.Context, q status.Query) (status.Page, error)
	Count(ctx context.Context, q status.Query) (status.Counts, error)
	Decisions(ctx context.Context, q status.Query) (status.DecisionPage, error)
	StoredLateCalls(ctx context.Context) ([]outside.LateCall, error)
	WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error)
	Lag() projections.Lag
}

const (
	// stateInFlight matches every op that hasn't ended.
	stateInFlight = "in-flight"
	// stateFailed matches both failure states.
	stateFailed = "failed"
)

// A Filter selects the ops of a list or a count. The web page and writ ops ls use it, too.
type Filter struct {
	route.Query

	State    []string `query:"state" nullable:"false" maxItems:"32" enum:"in-flight,started,launching,task-running,succeeded,failed,failed-clean,voided,corrupt,running,ended,waiting,stranded,kept,declined,replaced,expired,refused,vanished,canceled" doc:"Only operations in one of these states, separated by commas. in-flight: started, but not ended. failed: with or without an effect. failed-clean: without an effect, so the same writ may run again. corrupt: the stream is damaged. The other values are those of status.phase and status.outcome."`
	Outcome  []string `query:"outcome" nullable:"false" maxItems:"10" enum:"running,started,done,blocked,failed,unknown,withdrawn,refused,bypassed,waiting" doc:"Only operations with one of these outcomes, separated by commas. started, refused and waiting only apply to the other items of GET /v1/activity. bypassed selects what was destroyed outside writ, and late calls."`
	Class    string   `query:"class" maxLength:"64" doc:"Only operations of this class." example:"guest-destroy"`
	VMID     int      `query:"vmid" minimum:"1" maximum:"999999999" doc:"Only operations on guests that had this number at the time. GET /v1/activity also lists those on their disks and backups."`
	Guest    string   `query:"guest" maxLength:"254" doc:"Only operations on guests that have had this whole name or VMID. GET /v1/activity also lists those on their disks and backups."`
	ID       string   `query:"id" maxLength:"128" doc:"Only operations whose nonce begins with these 8 or more digits."`
	Identity string   `query:"identity" maxLength:"64" doc:"Only operations on the guest with this identity, as returned by GET /v1/guests/{vmid} and by this list. Guests without an identity never match."`
	Node     string   `query:"node" maxLength:"64" doc:"Only operations that name this node, or whose request was sent to it."`
	Signer   string   `query:"signer" maxLength:"255" doc:"Only operations that this person signed. Use the name in the policy."`
	Person   string   `query:"person" maxLength:"255" doc:"Only operations that this person or program requested, called for, submitted, approved, withdrew or settled."`
	Search   string   `query:"search" maxLength:"255" doc:"Only operations with this text in a name, number, node, person, reason or failure, ignoring case. A number only matches as a whole, and VM 101 or CT 101 only that guest. The first 8 or more digits of a nonce, attempt id or standing order also match. So do the operations on a guest that has had this whole name."`
	OpID     string   `query:"op_id" maxLength:"64" doc:"Only the operation that has this attempt, even if a newer attempt exists."`
	From     string   `query:"from" maxLength:"64" doc:"Only operations that began at or after this time. It may also be a day such as 2026-11-23, or an age such as 7d."`
	Until    string   `query:"until" maxLength:"64" doc:"Only operations that began before this time."`

	EverFailed bool `query:"ever_failed" doc:"Only operations with a failed attempt, even if a later one succeeded."`
	KeepsOnce  bool `query:"keeps_once" doc:"Omit a successful guest-keep if its withdrawn request is listed too, or is only hidden by the filter outcome. Also omit a successful backup-pin or backup-unpin, unless you ask for its class or id."`

	guests     toldStories // of the filter by name
	unfollowed error       // why that filter doesn't follow renames
}

// isCurrent reports whether the filtered rows of a view include every acknowledged event.
func (f *Filter) isCurrent(lag projections.Lag) bool {
	return lag.CaughtUp && f.unfollowed == nil && !f.guests.mayLag
}

type opsInput struct {
	Filter

	Limit   int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of operations to return."`
	Cursor  string `query:"cursor" maxLength:"160" doc:"The value of next from the previous page. It also works with different filters."`
	AtLeast string `query:"at_least" maxLength:"160" doc:"A ledger cursor, from an event or from as_of. The list includes every event up to it."`
}

// OpList is one page of ops.
type OpList struct {
	AsOf     string   `json:"as_of" doc:"The cursor that the list has reached: ledger id, store and position. Empty before the first event."`
	CaughtUp bool     `json:"caught_up" doc:"True if the answer includes every event that was acknowledged before the call."`
	Ops      []OpItem `json:"ops" nullable:"false" doc:"Sorted by start, newest first."`
	Next     string   `json:"next,omitempty" doc:"The cursor for the next page. Omitted on the last page. Earlier pages may also have few ops, or none."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// An OpItem is an op in the view's lists.
type OpItem struct {
	Nonce       string    `json:"nonce,omitempty" doc:"The full nonce, for looking up the operation. Omitted if the stream's name has no valid nonce."`
	OpID        string    `json:"op_id,omitempty" doc:"The newest attempt."`
	State       string    `json:"state,omitempty" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"The operation's state. If corrupt is set, this is the last readable state."`
	Attempt     int       `json:"attempt" doc:"The number of attempts."`
	Began       time.Time `json:"began" doc:"The time in the first event. If that event is unreadable, the time when it was stored."`
	Retried     time.Time `json:"retried,omitzero" doc:"When a later attempt began that has ended with an effect, or may have."`
	Since       time.Time `json:"since,omitzero" doc:"The time of the operation's newest event."`
	Outcome     string    `json:"outcome" enum:"running,done,blocked,failed,unknown,withdrawn,waiting,refused" doc:"State and effect in one word. Only an order without an operation is waiting or refused. blocked: the target differed from what people signed, so nothing was done. unknown: includes operations in flight that people must settle."`
	Class       string    `json:"class,omitempty"`
	Title       string    `json:"title,omitempty" doc:"What a host-call does, in a few words."`
	Target      Target    `json:"target"`
	Name        string    `json:"name,omitempty" doc:"The name of the guest that the operation was ordered for."`
	Identity    string    `json:"identity,omitempty" doc:"The guest's SMBIOS UUID or writ-id. It distinguishes guests that had the same number. Omitted if unknown."`
	Node        string    `json:"node,omitempty" doc:"The node that the request went to."`
	UPID        string    `json:"upid,omitempty" doc:"The host's task, if known."`
	Effect      string    `json:"effect,omitempty" enum:"none,done,partial,unknown" doc:"What the newest attempt did to the host."`
	Kind        string    `json:"kind,omitempty" doc:"The kind of failure, for programs."`
	Detail      string    `json:"detail,omitempty" doc:"Why the operation failed or was voided, or what it is waiting for. Long texts are truncated."`
	Reason      string    `json:"reason,omitempty" doc:"Why it was ordered."`
	RequestedBy string    `json:"requested_by,omitempty" doc:"Who requested it."`
	AskedBy     string    `json:"asked_by,omitempty" doc:"The caller that made its request, such as a tool, an agent or a login. It may work for requested_by."`

	Origin RequestOrigin `json:"origin,omitzero" doc:"Where its request came from. Omitted if it had none."`

	Signers       []string `json:"signers,omitempty" nullable:"false" doc:"Who signed it."`
	Role          string   `json:"role,omitempty"`
	Keyless       bool     `json:"keyless,omitzero" doc:"The operation is benign, and ran without a signature."`
	SetAside      string   `json:"set_aside,omitempty" doc:"The id of the guest's stay in the recycle bin, which ended when the operation was withdrawn."`
	EndedBy       string   `json:"ended_by,omitempty" doc:"Who withdrew it. Omitted if the service did."`
	StandingOrder string   `json:"standing_order,omitempty" doc:"The nonce of the standing order under which a program ordered the operation. signers then lists the people who signed that standing order."`
	Corrupt       string   `json:"corrupt,omitempty" doc:"Why the operation's stream is corrupt. A corrupt operation never runs."`
	Values        []string `json:"values,omitempty" nullable:"false" doc:"The old and new values of a host-call, one setting each."`

	Status *request.Status `json:"status,omitempty" doc:"The status of the whole order. It is marked as incomplete if it can't be read in time."`

	// Only GET /v1/activity sets these, with the parameter orders.
	Changed  time.Time       `json:"changed,omitzero" doc:"When the newest attempt began, or the operation was voided or settled, unless that is when it began."`
	ForOrder *request.Status `json:"for_order,omitempty" doc:"The removal for which the recycle bin has run this operation of its own."`
}

type opListOutput struct{ Body OpList }

func (a *api) registerOpsList() {
	if a.Status == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-ops", Path: "/v1/ops", Summary: "List operations, newest first",
		Description: "The list is current if caught_up is true; as_of is its position. Operations must match all filters. " +
			"Paging to the end never repeats an operation, and returns every operation that matched throughout. " +
			"It omits operations that begin after the first page.",
	}, OpList{}, "A page of operations.", map[int]string{
		412: "The cursor belongs to another ledger, store or version of the view, or points past the end of this ledger.",
		503: "The service is stopping, the ledger is unreachable, the list hasn't reached at_least yet, " +
			"or the call has a cursor and the view is being built.",
	}, route.ScopeRead), a.listOps)
	a.registerCounts()
}

func (a *api) listOps(ctx context.Context, in *opsInput) (*opListOutput, error) {
	q, p := a.opsQuery(ctx, in)
	if p != nil {
		return nil, p
	}

	if in.AtLeast != "" {
		cursor, p := a.ReadCursor(ctx, "query.at_least", in.AtLeast)
		if p != nil {
			return nil, p
		}
		want, _ := cursor.Position()
		applied, _ := a.Status.Lag().Applied.Position()
		q.Current = applied < want
	}

	page, err := a.Status.List(ctx, q)
	switch {
	case errors.As(err, new(*status.ForeignCursorError)):
		return nil, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor, err.Error())
	case q.Current && (errors.As(err, new(*projections.BehindError)) || errors.Is(err, context.DeadlineExceeded)):
		why := cmp.Or(page.Lag.Behind(), errors.New("the list is behind the ledger"))
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.ViewBehind, why.Error()+"; retry, or omit at_least")
	case err != nil:
		return nil, a.Fault(ctx, "list ops", err)
	}

	out := &opListOutput{Body: OpList{AsOf: a.AsOf(page.Lag), CaughtUp: in.isCurrent(page.Lag), Ops: a.itemsOf(ctx, page.Ops)}}
	out.Body.Incomplete = a.gapsOf(page.Lag, &in.Filter, slices.ContainsFunc(out.Body.Ops, func(o OpItem) bool { return o.Status == nil }))
	for i := range out.Body.Ops {
		out.Body.Ops[i].ensureStatus()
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

func (a *api) query(ctx context.Context, in *Filter) (status.Query, *route.Problem) {
	q := status.Query{
		Class: op.Class(in.Class), VMID: in.VMID, Identity: strings.ToLower(strings.TrimSpace(in.Identity)),
		Person: strings.TrimSpace(in.Person), Search: bareSearch(in.Search),
		// Recorded names have no surrounding spaces, but pasted names often do.
		Node: strings.TrimSpace(in.Node), Signer: strings.TrimSpace(in.Signer), OpID: strings.TrimSpace(in.OpID),
		KeepsOnce: in.KeepsOnce, EverFailed: in.EverFailed,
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
		return q, route.InvalidField("query.class", fmt.Errorf("unknown class %q; the classes are %s", in.Class, classNames()))
	}
	a.filterByState(ctx, &q, in.State)

	q.Name = audit.BareGuest(in.Guest)
	if vmid, err := strconv.Atoi(q.Name); err == nil && vmid > 0 && (q.VMID == 0 || q.VMID == vmid) {
		q.VMID, q.Name = vmid, ""
	}
	narrowToGuest(&q, in.Search)
	in.guests, in.unfollowed = a.followRenames(ctx, &q)
	a.followAttempt(ctx, &q)

	var p *route.Problem
	if q.ID, p = a.FilterID(ctx, in.ID); p == nil {
		q.From, q.Until, p = a.ParsePeriod(in.From, in.Until)
	}
	return q, p
}

// withPeriod rejects a query in which until isn't later than from. GET /v1/ops doesn't use it, because released versions return
// an empty list there.
func withPeriod(q status.Query, p *route.Problem) (status.Query, *route.Problem) {
	if p == nil && !q.Until.IsZero() && !q.From.Before(q.Until) {
		p = route.InvalidField("query.until", errors.New("must be later than from"))
	}
	return q, p
}

func (a *api) opsQuery(ctx context.Context, in *opsInput) (status.Query, *route.Problem) {
	q, p := a.query(ctx, &in.Filter)
	q.Limit = in.Limit
	if p != nil || in.Cursor == "" {
		return q, p
	}
	text, ours := strings.CutPrefix(in.Cursor, a.pagePrefix())
	if !ours && strings.Count(in.Cursor, ":") == 2 && strings.Contains(in.Cursor, ":ops-") {
		return q, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor,
			"the cursor belongs to another ledger or store: start again with the first page")
	}
	after, err := status.ParseCursor(text)
	if !ours || err != nil {
		return q, route.InvalidField("query.cursor", errors.New("not a cursor of this list: use the value of next from the previous page"))
	}
	q.After = &after

	if q.Name != "" && in.unfollowed != nil { // the list could end early
		return q, a.Fault(ctx, "follow a guest's renames", in.unfollowed)
	}
	return q, nil
}

func statesOf(asked []string) []status.State {
	var states []status.State
	for _, s := range asked {
		switch s {
		case string(request.PhaseEnded): // filterByState adds those that haven't run
			states = append(states, status.Succeeded, status.Failed)
		case stateInFlight, string(request.PhaseRunning):
			states = append(states, status.InFlight()...)
		case stateFailed:
			states = append(states, status.Failed, status.FailedClean)
		default: // the schema rejects all other values
			states = append(states, status.State(s))
		}
	}
	return states
}

func itemOf(o *status.Op) OpItem {
	return OpItem{
		Nonce: string(o.Nonce), OpID: o.OpID, State: stateName(o.Last), Attempt: o.Attempt, Began: o.Began.UTC(), Since: o.Since.UTC(),
		Class: string(o.Class), Target: TargetOf(o.Target), Name: o.Name, Node: o.Node, UPID: o.UPID,
		Effect: string(o.Effect), Kind: string(o.Kind),
		Detail: detailOf(o), Signers: slices.Clone(o.Signers), Role: o.Role, Keyless: o.Keyless,
		StandingOrder: string(o.Standing), Corrupt: o.Corrupt,
		Outcome: string(o.Outcome), Identity: o.Identity, Reason: o.Reason, RequestedBy: o.RequestedBy, AskedBy: o.AskedBy,
		Origin: OriginOf(o.Origin), SetAside: string(o.SetAside), EndedBy: o.VoidedBy,
		Title: o.Title, Values: o.Values, Retried: o.Retried.UTC(),
	}
}

func detailOf(o *status.Op) string {
	if o.Outcome == status.Unknown && slices.Contains(status.InFlight(), o.State) {
		return fmt.Sprintf("its outcome is unknown; see writ recovery show %.8s", string(o.Nonce))
	}

	switch o.State {
	case status.Started:
		return "claimed; nothing was sent to the host yet"
	case status.Launching:
		return "announced; the call may be in transit, and no task is recorded yet"
	case status.TaskRunning:
		if o.UPID == "" {
			return "the host carried it out immediately; the effect is not verified yet"
		}
		return "the host's task has started; its end is not recorded yet"
	case status.Corrupt:
		return "its stream is corrupt; an operator must check the ledger"
	case status.Succeeded, status.FailedClean, status.Failed, status.Voided:
	}
	return o.Message
}
