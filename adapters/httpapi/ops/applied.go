package ops

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/appliedkeys"
)

// AppliedKeys lists spent nonces. *appliedkeys.Keys implements it.
type AppliedKeys interface {
	List(ctx context.Context, guest string, after eventstore.Position, limit int) (appliedkeys.Page, error)
}

type appliedInput struct {
	RowFilter

	State  string `query:"state" enum:"succeeded,failed,voided,corrupt,ended,stranded,kept,declined,replaced,expired,refused,vanished,canceled" doc:"Only nonces with this state, status.phase or status.outcome."`
	Limit  int    `query:"limit" minimum:"1" maximum:"500" default:"100" doc:"The maximum number of nonces to return."`
	Cursor string `query:"cursor" maxLength:"160" doc:"The value of next from the previous page."`
}

// AppliedList is one page of spent nonces.
type AppliedList struct {
	AsOf     string       `json:"as_of" doc:"The position in the ledger that the view has reached, as in GET /v1/ops."`
	CaughtUp bool         `json:"caught_up" doc:"True if the answer includes every event that was acknowledged before the call. Otherwise a missing nonce may have run."`
	Nonces   []SpentNonce `json:"nonces" nullable:"false" doc:"Newest first."`
	Next     string       `json:"next,omitempty" doc:"The cursor for the next page. Omitted on the last page. With a filter, earlier pages may be empty."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// A SpentNonce has run, or can't run any more.
type SpentNonce struct {
	Nonce   string    `json:"nonce"`
	Applied bool      `json:"applied" doc:"The op has taken effect."`
	State   string    `json:"state" enum:"absent,started,launching,task-running,succeeded,failed,voided" doc:"The operation's state. If corrupt is set, this is the last readable state."`
	OpID    string    `json:"op_id,omitempty" doc:"The newest attempt."`
	Attempt int       `json:"attempt" doc:"The number of attempts."`
	Since   time.Time `json:"since,omitzero" doc:"The time of the operation's newest event."`
	Corrupt string    `json:"corrupt,omitempty" doc:"Why the operation's stream is corrupt. A corrupt operation never runs."`

	Status *request.Status `json:"status,omitempty" doc:"The status of the whole order. It is marked as incomplete if it can't be read in time."`
}

type appliedListOutput struct{ Body AppliedList }

func (a *api) registerApplied() {
	if a.Applied == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-applied", Path: "/v1/applied", Summary: "List nonces that have run or can't run any more",
		Description: "The list is current if caught_up is true. GET /v1/applied/{nonce} is always current.",
	}, AppliedList{}, "A page of nonces.", map[int]string{
		412: "The cursor belongs to another ledger or store.",
		503: "The service is stopping, the ledger is unreachable, or the call has a cursor and the view is being built.",
	}, route.ScopeRead), a.listApplied)
}

func (a *api) listApplied(ctx context.Context, in *appliedInput) (*appliedListOutput, error) {
	matches, invalid := in.CompileFor(ctx, a.Routes)
	if invalid != nil {
		return nil, invalid
	}

	prefix := a.LedgerText() + ":applied-"
	var after eventstore.Position
	if in.Cursor != "" {
		text, ours := strings.CutPrefix(in.Cursor, prefix)
		if !ours && strings.Count(in.Cursor, ":") == 2 && strings.Contains(in.Cursor, ":applied-") {
			return nil, route.NewProblem(http.StatusPreconditionFailed, route.ForeignCursor,
				"the cursor belongs to another ledger or store: start again with the first page")
		}

		p, err := strconv.ParseUint(text, 10, 64)
		if !ours || err != nil || p == 0 {
			return nil, route.InvalidField(
				"query.cursor", errors.New("not a cursor of this list: use the value of next from the previous page"),
			)
		}
		after = eventstore.Position(p)
	}

	page, err := a.Applied.List(ctx, strings.TrimSpace(in.Guest), after, in.Limit)
	if err != nil {
		return nil, a.Fault(ctx, "list applied nonces", err)
	}
	out := &appliedListOutput{Body: AppliedList{
		AsOf: a.AsOf(page.Lag), CaughtUp: page.Lag.CaughtUp, Nonces: make([]SpentNonce, 0, len(page.Entries)),
	}}

	var nonces []op.Nonce
	for _, e := range page.Entries {
		nonces = append(nonces, e.Nonce)
	}
	statuses := a.statusesOf(ctx, nonces...)
	out.Body.Incomplete = a.gapsOf(page.Lag, new(Filter), slices.Contains(statuses, nil))

	for i, s := range statuses {
		e, known := page.Entries[i], cmp.Or(s, &request.Status{Name: in.Guest}) // a nonce that may match is listed, without a status
		states := map[string]bool{"": true, stateName(e.State): true, "corrupt": e.Corrupt != ""}
		hasState := states[in.State] || known.Is(in.State) || (s == nil && e.Corrupt == "")
		if !hasState || !matches(string(e.Nonce), known.Name, TargetOf(known.Target), e.At) {
			continue
		}
		out.Body.Nonces = append(out.Body.Nonces, SpentNonce{
			Nonce: string(e.Nonce), Applied: e.Applied(), State: stateName(e.State), OpID: e.OpID, Attempt: e.Attempt,
			Since: e.At.UTC(), Corrupt: e.Corrupt, Status: cmp.Or(s, partialStatus(e.Nonce, stateName(e.State), "", e.At.UTC())),
		})
	}

	if page.Next != 0 {
		out.Body.Next = prefix + strconv.FormatUint(uint64(page.Next), 10)
	}
	return out, nil
}
