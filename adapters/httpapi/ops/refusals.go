package ops

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/projections/audit"
)

// A RefusalQuery selects refused writs. Only Limit is required.
type RefusalQuery struct {
	VMID        int
	From, Until time.Time // Until is excluded
	Limit       int
	Cursor      string // the Next that Config.Refusals has returned: 32 hex digits

	// Selects is a further filter. A page with it may be short, and ends before the first row that is older than PageEnds.
	Selects  func(*audit.RefusedWrit) bool
	PageEnds time.Time
	Count    bool // sets Total
}

// RefusalList is one page of refused writs.
type RefusalList struct {
	Refusals []audit.RefusedWrit `json:"refusals" nullable:"false" doc:"Newest first."`
	Next     string              `json:"next,omitempty" doc:"The cursor for the next page. Omitted on the last page."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer may lack, and why, in sentences. Omitted if it lacks nothing."`

	Total int `json:"total,omitzero" doc:"How many rows the list has without filters. Only set on request."`

	Cursors []string  `json:"-"` // each begins a page with its row
	NextAt  time.Time `json:"-"` // the time of the next page's first row
}

type refusalsInput struct {
	route.Query

	VMID   int    `query:"vmid" minimum:"1" maximum:"999999999" doc:"Only writs that named this VMID, or a volume that is named after it."`
	From   string `query:"from" maxLength:"64" doc:"Only refusals at or after this time. It may also be a day such as 2026-11-23, or an age such as 7d."`
	Until  string `query:"until" maxLength:"64" doc:"Only refusals before this time."`
	Limit  int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of rows to return."`
	Cursor string `query:"cursor" maxLength:"160" doc:"The value of next from the previous page."`
	Total  bool   `query:"total" doc:"Also return the number of all rows."`
}

type refusalsOutput struct{ Body RefusalList }

func (a *api) registerRefusals() {
	if a.Refusals == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-refusals", Path: "/v1/refusals", Summary: "List the writs that the gate has refused, newest first",
		Description: audit.OnlyClaimed + " The list is current. Calls that the gateway has refused are in GET /v1/activity.",
	}, RefusalList{}, "A page of refusals.", map[int]string{
		412: "The cursor belongs to another ledger or store.",
		503: "The service is stopping, the ledger is unreachable, or the view is being built.",
	}, route.ScopeRead), a.listRefusals)
}

// refusalsMark separates the ledger's name from the view's cursor.
const refusalsMark = ":refusals-"

var refusalCursor = regexp.MustCompile(`^(.+)` + refusalsMark + `([0-9a-f]{32})$`)

func (a *api) listRefusals(ctx context.Context, in *refusalsInput) (*refusalsOutput, error) {
	q, p := a.refusalQuery(in)
	if p != nil {
		return nil, p
	}

	page, err := a.Refusals(ctx, q)
	if err != nil {
		return nil, a.Fault(ctx, "list refusals", err)
	}

	if page.Next != "" {
		page.Next = a.LedgerText() + refusalsMark + page.Next
	}
	return &refusalsOutput{Body: page}, nil
}

func (a *api) refusalQuery(in *refusalsInput) (RefusalQuery, *route.Problem) {
	from, until, p := a.ParsePeriod(in.From, in.Until)
	q := RefusalQuery{VMID: in.VMID, From: from, Until: until, Limit: in.Limit, Count: in.Total}
	if p == nil && !until.IsZero() && !from.Before(until) {
		p = route.InvalidField("query.until", errors.New("must be later than from"))
	}
	if p != nil || in.Cursor == "" {
		return q, p
	}

	m := refusalCursor.FindStringSubmatch(in.Cursor)
	switch {
	case m == nil:
		return q, route.InvalidField("query.cursor", errors.New("not a cursor of this list: use the value of next from the previous page"))
	case m[1] != a.LedgerText():
		return q, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor,
			"the cursor belongs to another ledger or store: start again with the first page")
	}
	q.Cursor = m[2]
	return q, nil
}

// refusalsOf returns the newest refusals that named one of the VMIDs. It never fails, because stories don't depend on refusals.
func (a *api) refusalsOf(ctx context.Context, vmids []int) (found audit.RefusedWrits) {
	if a.Refusals == nil {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()

	for _, vmid := range vmids {
		page, err := a.Refusals(ctx, RefusalQuery{VMID: vmid, Limit: audit.NewestRefusals + 1})
		if err != nil {
			found.Incomplete = a.refusalsMissing(ctx, err)
			break
		}

		found.Add(page.Refusals...)
		found.Incomplete = strings.Join(page.Incomplete, " ")
	}
	return found
}

func (a *api) refusalsMissing(ctx context.Context, err error) string {
	return "Refused writs may be missing: " + a.Fault(ctx, "list refusals", err).Detail + "."
}
