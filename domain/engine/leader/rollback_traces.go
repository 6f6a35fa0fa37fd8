package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/trace"
)

// This file only keeps released names. Traces belong to package restore.

type (
	// A Trace is the host's entry for a decision.
	Trace = trace.Trace
	// Traces keeps the host's traces up to date.
	Traces = trace.Traces
)

// ParseTrace parses the full name of a credential. It returns false if the credential is no trace.
func ParseTrace(credential string) (Trace, bool) { return trace.Parse(credential) }

// NewTraces is restore.NewTraces without an index, so the first Sync reads the whole ledger.
func NewTraces(ctx context.Context, store eventstore.Reader, entries host.Entries, p Provenance, _ Detection) (*Traces, error) {
	return trace.Follow(ctx, store, entries, p.Accepted, func(context.Context) ([]trace.Ref, eventstore.Position, error) { return nil, 0, nil })
}

// Witness makes sure that the host has a trace of an event. Pass Provenance.Accepted as accepted.
func Witness(
	ctx context.Context, store eventstore.Reader, register host.Entries, accepted map[string]eventstore.Position,
	stream string, revision uint64,
) error {
	return trace.Witness(ctx, store, register, accepted, stream, revision)
}

// Unwitnessed filters out the traces whose events are in the ledger, and returns the remaining credentials.
func Unwitnessed(ctx context.Context, store eventstore.Reader, credentials []string) ([]string, error) {
	return trace.Unwitnessed(ctx, store, credentials)
}
