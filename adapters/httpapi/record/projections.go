package record

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// A View is a projection that the service runs.
type View struct {
	Name, Purpose string
	Runner        *projections.Runner
}

// The states of a projection.
const (
	ViewCurrent  = "current"
	ViewBehind   = "behind"
	ViewBuilding = "building"
	ViewFailing  = "failing"
	ViewUnknown  = "unknown"
)

// usualLag is how long an event may wait before its view counts as behind. A busy view always lacks the very newest events.
const usualLag = time.Second

// ProjectionList has the projections of one instance.
type ProjectionList struct {
	LedgerPosition *uint64      `json:"ledger_position,omitzero" nullable:"false" doc:"The ledger's newest position. Omitted if the ledger doesn't answer."`
	Projections    []Projection `json:"projections" nullable:"false" doc:"In the order in which they are built."`
}

// A Projection says how far one view is.
type Projection struct {
	Name       string   `json:"name" example:"appliedkeys"`
	Purpose    string   `json:"purpose" doc:"What the view holds."`
	State      string   `json:"state" enum:"current,behind,building,failing,unknown" doc:"behind: one of its events has waited for more than a second. building: it is catching up, or a rebuild is about to begin. failing: it is retrying after last_error. unknown: the ledger doesn't answer."`
	Position   uint64   `json:"position" doc:"The view has all of its events up to this position."`
	LagSeconds *float64 `json:"lag_seconds,omitzero" nullable:"false" doc:"The age of the oldest event that the view lacks, or 0. Omitted during a build, and if it is unknown."`
	Percent    *int     `json:"percent,omitzero" nullable:"false" doc:"During a build: how much of the ledger the view has read."`
	LastError  string   `json:"last_error,omitempty" doc:"The newest error since the service started. Unless state is failing, the view has recovered."`
}

type projectionsOutput struct{ Body ProjectionList }

func (a *api) registerProjections() {
	if a.Views == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-projections", Path: "/v1/projections", Summary: "Show how far each projection is",
		Description: "Answers for this instance, even during a build or while the ledger is down.",
	}, ProjectionList{}, "The projections.", nil, route.ScopeRead, route.ScopeBackup), a.listProjections)
}

func (a *api) listProjections(ctx context.Context, _ *struct{}) (*projectionsOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, route.BriefRead)
	defer cancel()

	views := a.Views()
	list := ProjectionList{Projections: make([]Projection, len(views))}
	if newest, err := a.Ledger.Newest(ctx); err == nil {
		list.LedgerPosition = new(uint64(newest))
	}

	var reads sync.WaitGroup // a database's round trips would add up
	for i, v := range views {
		reads.Go(func() { list.Projections[i] = a.describeView(ctx, v, list.LedgerPosition) })
	}
	reads.Wait()
	return &projectionsOutput{Body: list}, nil
}

// describeView compares a view with the ledger, whose end is nil if it is unknown.
func (a *api) describeView(ctx context.Context, v View, end *uint64) Projection {
	isPending := v.Runner.RebuildPending() // before Lag, or a rebuild could begin between the two unnoticed
	lag := v.Runner.Lag()
	applied, _ := lag.Applied.Position()

	p := Projection{Name: v.Name, Purpose: v.Purpose, Position: uint64(applied)}
	if err := v.Runner.LastError(); err != nil {
		p.LastError = audit.SafeLine(err.Error())
	}

	if lag.Err == nil && (isPending || !lag.CaughtUp) {
		p.State = ViewBuilding
		p.Percent = new(0)
		if behind, ok := errors.AsType[*projections.BehindError](lag.Behind()); ok && !isPending {
			p.Percent = &behind.Percent
		}
		return p
	}

	if end != nil {
		a.measureLag(ctx, &p, lag.Applied, v.Runner.Filter(), *end)
	}
	switch {
	case lag.Err != nil:
		p.State = ViewFailing
	case p.LagSeconds == nil:
		p.State = ViewUnknown
	case *p.LagSeconds > usualLag.Seconds():
		p.State = ViewBehind
	default:
		p.State = ViewCurrent
	}
	return p
}

// measureLag looks for the first event that a view lacks. Positions can't tell: a quiet view's checkpoint rarely moves.
func (a *api) measureLag(ctx context.Context, p *Projection, applied eventstore.Cursor, filter eventstore.Filter, end uint64) {
	for e, err := range a.Ledger.ReadAll(ctx, applied, filter) {
		if err == nil {
			p.LagSeconds = new(max(0, a.Now().Sub(e.RecordedAt).Seconds()))
		}
		return
	}

	p.LagSeconds = new(0.0)
	p.Position = max(p.Position, end)
}
