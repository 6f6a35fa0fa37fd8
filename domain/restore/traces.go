package restore

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/trace"
	"github.com/writ-pve/writ/domain/journal"
)

type (
	// Traces keeps the host's traces up to date.
	Traces = trace.Traces
	// A TraceRef locates an event that leaves a trace.
	TraceRef = trace.Ref
	// A TraceIndex returns the newest event of each [TraceSubject] up to a position, and that position.
	TraceIndex = trace.Index
)

// NewTraces follows the ledger from its end, and finds earlier events in the index. accepted is leader.Provenance.Accepted.
func NewTraces(
	ctx context.Context, store journal.Ledger, entries host.Entries, accepted map[string]eventstore.Position, index TraceIndex,
) (*Traces, error) {
	return trace.Follow(ctx, store, entries, accepted, index)
}

// TraceSubject returns the key under which an index stores an event. It returns false if the event leaves no trace.
func TraceSubject(e eventstore.Recorded) (string, bool) { return trace.Subject(e) }

// Unwitnessed filters out the traces whose events are in the ledger, and returns the remaining credentials.
func Unwitnessed(ctx context.Context, store eventstore.Reader, credentials []string) ([]string, error) {
	return trace.Unwitnessed(ctx, store, credentials)
}
