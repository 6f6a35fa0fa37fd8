package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/trace"
)

type (
	// A Trace is the host's entry for a decision.
	//
	// Deprecated: Package restore handles traces.
	Trace trace.Trace
	// Traces keeps the host's traces up to date.
	//
	// Deprecated: Use restore.NewTraces.
	Traces struct{ *trace.Traces }
)

// ParseTrace parses the full name of a credential. It returns false if the credential is no trace.
//
// Deprecated: Package restore handles traces.
func ParseTrace(credential string) (Trace, bool) {
	t, ok := trace.Parse(credential)
	return Trace(t), ok
}

// IsPolicy reports whether the trace stands for a whole policy, rather than one of its keys.
func (t Trace) IsPolicy() bool { return trace.Trace(t).IsPolicy() }

// AttachedPolicy returns the policy that a trace stands for. It returns false if the host has no intact copy of it.
func (t Trace) AttachedPolicy(ctx context.Context, store eventstore.Reader, entries host.Entries) (gate.Loaded, bool, error) {
	return trace.Trace(t).AttachedPolicy(ctx, store, entries)
}

// NewTraces is restore.NewTraces without an index, so the first Sync reads the whole ledger.
//
// Deprecated: Use restore.NewTraces.
func NewTraces(ctx context.Context, store eventstore.Reader, entries host.Entries, p Provenance, _ Detection) (*Traces, error) {
	empty := func(context.Context) ([]trace.Ref, eventstore.Position, error) { return nil, 0, nil }
	t, err := trace.Follow(ctx, store, entries, p.Accepted, empty)
	return &Traces{t}, err
}

// Witness makes sure that the host has a trace of an event. Pass Provenance.Accepted as accepted.
//
// Deprecated: Use the traces that restore.NewTraces returns.
func Witness(
	ctx context.Context, store eventstore.Reader, register host.Entries, accepted map[string]eventstore.Position,
	stream string, revision uint64,
) error {
	return trace.Witness(ctx, store, register, accepted, stream, revision)
}

// Unwitnessed filters out the traces whose events are in the ledger, and returns the remaining credentials.
//
// Deprecated: Use restore.Unwitnessed.
func Unwitnessed(ctx context.Context, store eventstore.Reader, credentials []string) ([]string, error) {
	return trace.Unwitnessed(ctx, store, credentials)
}

// ReasonNotToSend is like ObstacleToSending, but returns the obstacle's text.
//
// Deprecated: Use [Elector.ObstacleToSending].
func (e *Elector) ReasonNotToSend(epoch uint64) string { return e.ObstacleToSending(epoch).String() }

// AwaitTerm is like AwaitTermOrObstacle, but returns the obstacle's text.
//
// Deprecated: Use [Elector.AwaitTermOrObstacle].
func (e *Elector) AwaitTerm(ctx context.Context) (t *Term, why string) {
	t, obstacle := e.AwaitTermOrObstacle(ctx)
	return t, obstacle.String()
}

// CheckHost is like [Elector.CheckHost] until ctx ends, and calls asked after each check.
//
// Deprecated: Use [Elector.CheckHost], which doesn't mistake a successor for another copy of the ledger.
func (d *Detector) CheckHost(ctx context.Context, asked func()) {
	d.checkHost(ctx, asked, d.proveCurrent)
}
