// Package traceview indexes the events that leave a trace on the host, so that a start needn't search the ledger for them.
package traceview

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
)

const (
	prefix = "subject/"
	// timeout limits how long a view that is being built delays new traces.
	timeout = 2 * time.Second
)

// View is the projection that builds the index.
type View struct{}

// Name implements [projections.Projection].
func (View) Name() string { return "traces" }

// Format implements [projections.Projection].
func (View) Format() int { return 1 }

// Filter implements [projections.Projection]. The register's name is also a prefix of each standing order's stream.
func (View) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.LateNoPrefix, bin.StreamPrefix, standing.Register, gate.PolicyStream}}
}

// Apply implements [projections.Projection].
func (View) Apply(_ context.Context, view *projections.Changes, e projections.Event) error {
	subject, traced := restore.TraceSubject(e.Recorded)
	if !traced {
		return nil
	}
	data, err := op.Marshal(restore.TraceRef{Stream: string(e.Stream), Revision: uint64(e.Revision), Position: e.Position})
	view.Set(prefix+subject, data)
	return err
}

// Index reads a view whose projection is View.
func Index(view *projections.Runner) restore.TraceIndex {
	return func(ctx context.Context) (refs []restore.TraceRef, upTo eventstore.Position, _ error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := view.ReadCaughtUp(ctx, func(rows projections.ViewReader, applied eventstore.Cursor) error {
			upTo, _ = applied.Position()
			return projections.EachRow(ctx, rows, prefix, func(_ string, ref restore.TraceRef) { refs = append(refs, ref) })
		})
		if err != nil {
			return nil, 0, fmt.Errorf("read the view of traces, which may still be building: %w", err)
		}
		return refs, upTo, nil
	}
}
