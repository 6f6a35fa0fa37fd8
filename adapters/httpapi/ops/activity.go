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
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

// Changes lists the changes that passed the gateway.
type Changes interface {
	List(ctx context.Context, q change.Query) (change.Page, error)
}

type activityInput struct {
	Filter

	Kind   string `query:"kind" enum:"operation,change" doc:"Only operations, or only changes."`
	Limit  int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of items to return."`
	Cursor string `query:"cursor" maxLength:"300" doc:"The value of next from the previous page. It also works with different filters."`

	// Decisions are only listed on request, because older clients don't expect them in an item.
	Decisions bool `query:"decisions" doc:"Also list approvals, standing orders, freezes and changes of the policy, unless kind or outcome is given."`
	Orders    bool `query:"orders" doc:"Also list the orders that have no operation, and refused writs. An operation is then listed at the time in changed, and the class guest-destroy also selects the guests that were destroyed outside writ."`
}

// An Activity is one page of operations and changes.
type Activity struct {
	CaughtUp       bool           `json:"caught_up" doc:"True if the answer includes every event that was acknowledged before the call."`
	RecordsChanges bool           `json:"records_changes" doc:"Whether this instance records changes. It does if its gateway is on."`
	Items          []ActivityItem `json:"items" nullable:"false" doc:"Newest first."`
	Next           string         `json:"next,omitempty" doc:"The cursor for the next page. Omitted on the last page. Earlier pages may also have few items, or none."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// An ActivityItem has exactly one member set.
type ActivityItem struct {
	Op     *OpItem     `json:"op,omitempty" doc:"A destructive operation."`
	Change *ChangeItem `json:"change,omitempty" doc:"A change that passed the gateway, or an attempt that was refused there."`
	Gap    *ChangeGap  `json:"gap,omitempty" doc:"Changes that passed the gateway without being recorded."`
	// Outside needs no gateway.
	Outside *Destroyed `json:"destroyed_outside,omitempty" doc:"Something that was destroyed outside writ, or a late call."`

	Decision *Decision `json:"decision,omitempty" doc:"What people decided. Only listed on request."`

	Order       *OpItem            `json:"order,omitempty" doc:"An order that has no operation. began is the time of its call, its request or its end. Only listed on request."`
	RefusedWrit *audit.RefusedWrit `json:"refused_writ,omitempty" doc:"A writ that the gate has refused. Only listed on request."`
}

// A Decision is an approval, a freeze, the end of a freeze, or a change of the policy.
type Decision struct {
	ID     string    `json:"id"`
	At     time.Time `json:"at"`
	Kind   string    `json:"kind" enum:"approval,freeze,unfreeze,policy"`
	By     []string  `json:"by,omitempty" nullable:"false" doc:"Who decided. The author of a policy isn't on record."`
	Text   string    `json:"text" doc:"What was decided, in a sentence."`
	Detail string    `json:"detail,omitempty" doc:"The reason for a freeze, the terms of a standing order, or how the policy changed. Long texts are truncated."`
	Nonce  string    `json:"nonce,omitempty" doc:"The request that was approved."`
}

// A ChangeItem is a change in a list.
type ChangeItem struct {
	ID           string        `json:"id"`
	At           time.Time     `json:"at" doc:"When it was recorded, right before the host received it."`
	User         string        `json:"user" doc:"The user on the host. For a failed sign-in, it is empty unless the user exists."`
	Token        string        `json:"token,omitempty" doc:"The name of the user's API token."`
	Client       string        `json:"client,omitempty" doc:"The name of the credential at the gateway."`
	Address      string        `json:"address" doc:"The client's address."`
	ForwardedFor string        `json:"forwarded_for,omitempty" doc:"The client's address according to a trusted proxy. address is then the proxy's."`
	Method       string        `json:"method"`
	Path         string        `json:"path" doc:"The path in the Proxmox VE API." example:"/nodes/pve1/qemu/105/config"`
	Name         string        `json:"name,omitempty" doc:"The guest's name before the change, if known."`
	Params       []ChangeParam `json:"params" nullable:"false" doc:"All parameters, by name."`
	Outcome      string        `json:"outcome" enum:"running,started,done,failed,unknown,refused" doc:"started: the host started a task, which writ doesn't follow, so it may have failed. unknown: the host didn't respond. refused: nothing was done."`
	Reason       string        `json:"reason,omitempty" doc:"Why the attempt was refused."`
	Count        int           `json:"count,omitzero" doc:"If set, the item stands for this many refusals that were only counted, and has no caller or call."`
	Status       int           `json:"status,omitzero" doc:"The HTTP status of the response."`
	Task         string        `json:"task,omitempty" doc:"The host's task."`
	Ended        time.Time     `json:"ended,omitzero" doc:"When the host responded."`
}

// A ChangeParam is a parameter of a change.
type ChangeParam struct {
	Name  string  `json:"name"`
	Value *string `json:"value,omitzero" nullable:"false" doc:"Omitted if the value may be secret, or if the setting is removed."`
	Old   *string `json:"old,omitzero" nullable:"false" doc:"The previous value, if it was read."`
}

// A ChangeGap is a period in which changes passed without being recorded.
type ChangeGap struct {
	From   time.Time `json:"from"`
	Until  time.Time `json:"until"`
	Missed int       `json:"missed" doc:"The number of changes."`
}

type activityOutput struct{ Body Activity }

func (a *api) registerActivity() {
	if a.Status == nil || a.Changes == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-activity", Path: "/v1/activity", Summary: "List operations and other changes, newest first",
		Description: "Besides operations, the list has the changes that passed the gateway for Proxmox VE, " +
			"the attempts that it refused, and what was destroyed outside writ. Items must match all filters. " +
			"An operation that has the member retried is listed at that time. " +
			"Changes have no state, class, identity, signer, id or attempt, so these filters exclude them.",
	}, Activity{}, "A page of operations and changes.", map[int]string{
		412: "The cursor belongs to another ledger, store or version of the view.",
		503: "The service is stopping, the ledger is unreachable, or the call has a cursor and the view is being built.",
	}, route.ScopeRead), a.listActivity)
}

// An activityPart is part of one of the lists, newest first.
type activityPart struct {
	items []datedItem
	// next is the cursor for the rest of the list, and rest is the newest time in it. Both are empty at the end.
	next string
	rest time.Time
	// lag says how recent the part is. It is nil unless the part comes from a view.
	lag *projections.Lag
	// gaps say what else the part may lack.
	gaps []string
}

type datedItem struct {
	ActivityItem

	at     time.Time
	cursor string // begins a part with this item
}

func (p *activityPart) newest() time.Time {
	if len(p.items) > 0 {
		return p.items[0].at
	}
	return p.rest
}

// fewestLists is the number of lists in the oldest cursors that still work.
const fewestLists = 4

var errActivityCursor = errors.New("the cursor doesn't belong to this list: start again with the first page")

func (a *api) listActivity(ctx context.Context, in *activityInput) (*activityOutput, error) {
	q, p := withPeriod(a.query(ctx, &in.Filter))
	if p != nil {
		return nil, p
	}
	q.Limit = in.Limit
	q.WithVolumes = true
	q.ByChange = in.Orders

	prefix := a.LedgerText() + ":activity-"
	out := &activityOutput{Body: Activity{RecordsChanges: a.RecordsChanges}}
	lists := []func(context.Context, status.Query, string) (activityPart, error){
		a.activeOps, a.activeChanges, a.activeOutside, a.activeDecisions, a.activeStandingOrders, a.activeLateCalls,
	}
	if in.Orders {
		lists = append(lists, a.activeOrders, a.activeRefusals)
	}
	parts := make([]activityPart, len(lists))

	beginning := "0" + strings.Repeat("_0", len(lists)-1)
	text, ours := strings.CutPrefix(cmp.Or(in.Cursor, prefix+beginning), prefix)
	from := strings.Split(text, "_")
	for len(from) >= fewestLists && len(from) < len(lists) { // from a version without the last lists
		from = append(from, "")
	}
	if !ours || len(from) != len(lists) {
		return nil, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor, errActivityCursor.Error())
	}

	if in.Cursor != "" && q.Name != "" && in.unfollowed != nil { // the list could end early
		return nil, a.Fault(ctx, "follow a guest's renames", in.unfollowed)
	}

	excluded, noChanges := in.excludedLists(q)
	for i, list := range lists {
		if from[i] == "" || excluded[i] {
			continue
		}
		var err error
		parts[i], err = list(ctx, q, from[i])
		q.PageEnds = parts[0].rest // see merge
		out.Body.Incomplete = append(out.Body.Incomplete, parts[i].gaps...)
		if errors.Is(err, errActivityCursor) || errors.As(err, new(*status.ForeignCursorError)) {
			return nil, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor, err.Error())
		}
		if err != nil {
			return nil, a.Fault(ctx, "list operations and changes", err)
		}
	}

	lag := a.lagOf(parts)
	out.Body.CaughtUp = in.isCurrent(lag)

	var next string
	if out.Body.Items, next = merge(parts, in.Limit); next != "" {
		out.Body.Next = prefix + next
	}
	a.nameDestroyed(ctx, out.Body.Items)

	lacksStatus := slices.ContainsFunc(out.Body.Items, func(item ActivityItem) bool {
		row := cmp.Or(item.Op, item.Order)
		return row != nil && row.Status == nil
	})
	out.Body.Incomplete = append(a.gapsOf(lag, &in.Filter, lacksStatus), out.Body.Incomplete...)
	for _, item := range out.Body.Items {
		if row := cmp.Or(item.Op, item.Order); row != nil {
			row.ensureStatus()
		}
	}
	if !noChanges {
		out.Body.Incomplete = append(out.Body.Incomplete, a.changesElsewhere(q.From)...)
	}
	return out, nil
}

// excludedLists says for each list whether the filters rule all its items out.
func (in *activityInput) excludedLists(q status.Query) (excluded []bool, noChanges bool) {
	filtersByAttempt := len(q.States) > 0 || q.OpID != "" || q.EverFailed
	onlyOps := in.Kind == "operation" || filtersByAttempt || q.Identity != "" || q.ID != ""
	noOps := in.Kind == "change"

	noDecisions := onlyOps || q.Class != "" || !in.Decisions || in.Kind != "" || len(q.Outcomes) > 0

	// Changes have no signer and no class. But a destroy outside writ counts as one of the class guest-destroy.
	onlySigned := onlyOps || q.Signer != ""
	noChanges = onlySigned || q.Class != ""
	wantsDestroys := in.Orders && q.Class == op.GuestDestroy
	noOutside := onlySigned || (noChanges && !wantsDestroys)

	noOrders := noOps || filtersByAttempt
	wantsOtherOutcomes := len(q.Outcomes) > 0 && !slices.Contains(q.Outcomes, status.Refused)
	noRefusals := noOrders || q.Identity != "" || q.Signer != "" || wantsOtherOutcomes
	return []bool{noOps, noChanges, noOutside, noDecisions, noDecisions, noChanges, noOrders, noRefusals}, noChanges
}

// changesElsewhere says whose changes a list lacks. Each instance only has those that passed its own gateway.
func (a *api) changesElsewhere(since time.Time) (gaps []string) {
	if a.OtherGateways == nil {
		return nil
	}
	for _, name := range a.OtherGateways(since) {
		gaps = append(gaps, change.MissingFrom(name))
	}
	return gaps
}

// lagOf returns the lag of the first part that may lack events, if there is one.
func (a *api) lagOf(parts []activityPart) projections.Lag {
	for _, p := range parts {
		if p.lag != nil && !p.lag.CaughtUp {
			return *p.lag
		}
	}
	return a.Status.Lag()
}

// merge returns the newest items of the lists' parts, and the cursor of the next page.
//
// A part can end early because a filter examined many rows. Older items of the other parts then have to wait: the rest
// of the short part could have newer items.
func merge(parts []activityPart, limit int) (items []ActivityItem, next string) {
	items = make([]ActivityItem, 0, limit)
	for len(items) < limit {
		first := &parts[0]
		for i := range parts[1:] {
			p := &parts[i+1]
			order := p.newest().Compare(first.newest())
			winsTie := order == 0 && len(first.items) == 0
			if order > 0 || winsTie {
				first = p
			}
		}
		if len(first.items) == 0 {
			break
		}

		items = append(items, first.items[0].ActivityItem)
		first.items = first.items[1:]
	}

	cursors := make([]string, len(parts))
	for i, p := range parts {
		cursors[i] = p.next
		if len(p.items) > 0 {
			cursors[i] = p.items[0].cursor
		}
	}
	if strings.Join(cursors, "") == "" {
		return items, ""
	}
	return items, strings.Join(cursors, "_")
}

func (a *api) activeOps(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	if q.After, err = viewCursor(cursor); err != nil {
		return p, err
	}
	q.ByEffect = true
	page, err := a.Status.List(ctx, q)
	p.lag = &page.Lag

	items := a.itemsOf(ctx, page.Ops)
	if q.ByChange {
		a.addChangesAndRemovals(ctx, items, page.Ops)
	}
	for i, o := range page.Ops {
		p.items = append(p.items, datedItem{ActivityItem{Op: &items[i]}, cmp.Or(items[i].Changed, o.Retried, o.Began), o.Cursor.String()})
	}
	if page.Next != nil {
		p.next, p.rest = page.Next.String(), page.Next.Began()
	}
	return p, err
}

func (a *api) activeDecisions(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	if q.After, err = viewCursor(cursor); err != nil {
		return p, err
	}
	page, err := a.Status.Decisions(ctx, q)
	p.lag = &page.Lag
	for _, d := range page.Decisions {
		item := &Decision{
			ID: d.Cursor.String(), At: d.At, Kind: string(d.Kind), By: d.By, Text: d.Text, Detail: d.Detail, Nonce: string(d.Nonce),
		}
		p.items = append(p.items, datedItem{ActivityItem{Decision: item}, d.At, item.ID})
	}
	if page.Next != nil {
		p.next, p.rest = page.Next.String(), page.Next.Began()
	}
	return p, err
}

// viewCursor parses a cursor of the status view. The first page has none.
func viewCursor(cursor string) (*status.Cursor, error) {
	if cursor == "0" {
		return nil, nil //nolint:nilnil // see above
	}
	at, err := status.ParseCursor(cursor)
	if err != nil {
		return nil, errActivityCursor
	}
	return &at, nil
}

func (a *api) activeChanges(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	after, err := strconv.ParseInt(cursor, 10, 64)
	if err != nil {
		return p, errActivityCursor
	}
	of := changeQuery(q)
	of.Name, of.Lives = q.Name, q.Lives
	of.After = change.Position(after)
	page, err := a.Changes.List(ctx, of)
	for i := range page.Changes {
		c := &page.Changes[i]
		p.items = append(p.items, datedItem{itemOfChange(c), c.At, fmt.Sprint(c.Cursor)})
	}
	if page.Next != 0 {
		p.next, p.rest = fmt.Sprint(page.Next), page.Newest
	}
	return p, err
}

func (a *api) activeOutside(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	before, err := strconv.ParseUint(cursor, 10, 64)
	if err != nil {
		return p, errActivityCursor
	}
	page, err := outside.List(ctx, a.Ledger, eventstore.Revision(before))
	for _, r := range page.Reports {
		// The service notices a destroy late, so the time of the task counts.
		during := func(l change.Life) bool { return l.VMID == r.Target.Owner() && l.Includes(r.Time) }
		isFollowed := slices.ContainsFunc(q.Lives, during)
		named := q.Name == "" || strings.EqualFold(r.Name, q.Name) || isFollowed
		of := outsideQuery(q, isFollowed)
		isOfClass := q.Class == "" || (r.Target.Guest != nil && !r.Replaced) // no other class gets here than guest-destroy
		if named && isOfClass && r.Matches(&of) {
			p.items = append(p.items, datedItem{ActivityItem{Outside: new(destroyedOf(r.Destroyed))}, r.At, fmt.Sprint(r.Revision + 1)})
		}
	}
	if page.Next != 0 && !page.Oldest.Before(q.From) {
		p.next, p.rest = fmt.Sprint(page.Next), page.Oldest
	}
	return p, err
}

// outcomeBypassed is a filter for everything that has happened outside writ, whatever its own outcome.
const outcomeBypassed status.Outcome = "bypassed"

// outsideQuery is changeQuery for something that has happened outside writ. isFollowed says that its guest has had the name in q.
func outsideQuery(q status.Query, isFollowed bool) change.Query {
	of := changeQuery(q)
	if slices.Contains(q.Outcomes, outcomeBypassed) {
		of.Outcomes = nil
	}
	if isFollowed && q.Name == "" {
		of.Search = ""
	}
	return of
}

// changeQuery returns the filters that apply to changes. An outcome that only ops can have matches no change.
func changeQuery(q status.Query) change.Query {
	of := change.Query{
		VMID: q.VMID, Type: q.Type, Node: q.Node, Person: q.Person, Search: q.Search, From: q.From, Until: q.Until, Limit: q.Limit,
	}
	for _, o := range q.Outcomes {
		of.Outcomes = append(of.Outcomes, change.Outcome(o))
	}
	return of
}

func itemOfChange(c *change.Change) ActivityItem {
	if c.Gap != nil {
		return ActivityItem{Gap: (*ChangeGap)(c.Gap)}
	}
	params := make([]ChangeParam, 0, len(c.Params))
	for _, p := range c.Params {
		params = append(params, ChangeParam(p))
	}
	return ActivityItem{Change: &ChangeItem{
		ID: c.ID, At: c.At, User: c.User, Token: c.Token, Client: c.Client, Address: c.Address, Method: c.Method,
		Path: c.Path, Name: c.Name, Params: params,
		Outcome: string(c.Outcome), Status: c.Status, Task: c.Task, Ended: c.Ended, ForwardedFor: c.ForwardedFor,
		Reason: c.Reason, Count: c.Count,
	}}
}
