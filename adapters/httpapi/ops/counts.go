package ops

import (
	"context"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

type countsInput struct{ Filter }

// OpCounts are numbers of ops, for filters and charts.
type OpCounts struct {
	AsOf     string    `json:"as_of" doc:"The position in the ledger that the view has reached, as in GET /v1/ops."`
	CaughtUp bool      `json:"caught_up" doc:"True if the answer includes every event that was acknowledged before the call."`
	Complete bool      `json:"complete" doc:"False if there are more than 20,000 ops. The oldest are then not counted."`
	Groups   []OpGroup `json:"groups" nullable:"false" doc:"Newest day first. Days without operations are omitted."`
	People   []string  `json:"people" nullable:"false" doc:"Everyone who was involved in one of the operations. The filter person doesn't affect this list."`

	Incomplete []string `json:"incomplete,omitempty" nullable:"false" doc:"What this answer lacks, and why, in sentences. Omitted if it lacks nothing."`
}

// An OpGroup counts the ops of one day, class and outcome.
type OpGroup struct {
	Day     time.Time `json:"day" doc:"When the day begins. Days have 24 hours and begin at the time of day of from, or at midnight UTC."`
	Class   string    `json:"class,omitempty" doc:"Omitted if unknown, such as for writs that were voided before they ran."`
	Outcome string    `json:"outcome" enum:"running,done,blocked,failed,unknown,withdrawn"`
	Ops     int       `json:"ops"`
}

type countsOutput struct{ Body OpCounts }

func (a *api) registerCounts() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "count-ops", Path: "/v1/ops/counts", Summary: "Count operations by day, class and outcome",
		Description: "Accepts the same filters as GET /v1/ops.",
	}, OpCounts{}, "The counts.", nil, route.ScopeRead), func(ctx context.Context, in *countsInput) (*countsOutput, error) {
		q, p := withPeriod(a.query(ctx, &in.Filter))
		if p != nil {
			return nil, p
		}
		c, err := a.Status.Count(ctx, q)
		if err != nil {
			return nil, a.Fault(ctx, "count ops", err)
		}
		out := &countsOutput{Body: OpCounts{
			AsOf: a.AsOf(c.Lag), CaughtUp: in.isCurrent(c.Lag), Complete: c.Complete, Incomplete: a.gapsOf(c.Lag, &in.Filter, false),
			Groups: make([]OpGroup, 0, len(c.Groups)), People: append([]string{}, c.People...),
		}}
		for _, g := range c.Groups {
			out.Body.Groups = append(out.Body.Groups, OpGroup{Day: g.Day, Class: string(g.Class), Outcome: string(g.Outcome), Ops: g.Ops})
		}
		return out, nil
	})
}
