package leader

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A Lead is the right to launch. It belongs to the instance that wrote the newest AgentTookOver in the agent's
// stream. Every event of an op names the epoch under which it was written.
type Lead struct {
	journal *journal.Appender
	epoch   uint64
	// successor is the newest successor that this instance knows of, if any.
	successor atomic.Pointer[SupersededError]
	// renewed is when the lease last started. No standby counts it from an earlier time.
	renewed atomic.Pointer[time.Time]
}

// TakeOver makes this instance the leader, whichever led before. After an error it may be called again.
func TakeOver(ctx context.Context, store eventstore.Store, identity journal.Identity, clock journal.Clock) (*Lead, error) {
	return takeOver(ctx, store, identity, clock, func(uint64) error { return nil })
}

// takeOverFrom is TakeOver, but fails with a *SupersededError unless the newest epoch is the given one; 0
// means that no instance ever led.
func takeOverFrom(
	ctx context.Context, store eventstore.Store, identity journal.Identity, clock journal.Clock, epoch uint64,
) (*Lead, error) {
	lead, err := takeOver(ctx, store, identity, clock, func(newest uint64) error {
		if newest != epoch {
			return &SupersededError{Epoch: newest, Held: epoch}
		}
		return nil
	})

	var overtaken *SupersededError
	if errors.As(err, &overtaken) {
		rec, ok, headErr := journal.NewAppender(store, op.AgentStream(identity.Site.Agent)).Head(ctx)
		if headErr == nil && ok && rec.Revision+1 == overtaken.Epoch {
			overtaken.Instance = instanceOf(rec)
		}
	}
	return lead, err
}

func takeOver(
	ctx context.Context, store eventstore.Store, identity journal.Identity, clock journal.Clock,
	checkEpoch func(newest uint64) error,
) (*Lead, error) {
	var began time.Time
	j := journal.NewAppender(store, op.AgentStream(identity.Site.Agent))
	revision, err := j.Append(ctx, identity.Site.Agent, op.TypeTookOver, func(revision uint64) ([]byte, error) {
		if err := checkEpoch(revision); err != nil {
			return nil, err
		}
		began = clock.Now()
		return op.Marshal(op.TookOver{Agent: identity.Site.Agent, Instance: identity.Instance, Epoch: revision + 1, At: began.UTC()})
	})
	if err != nil {
		return nil, fmt.Errorf("take over as %s: %w", identity.Instance, err)
	}

	lead := &Lead{journal: j, epoch: revision + 1}
	lead.renewed.Store(&began)
	return lead, nil
}

// Epoch grows with every takeover.
func (l *Lead) Epoch() uint64 { return l.epoch }

// Holds fails with a *SupersededError once another instance has taken over. Any other error means that this
// isn't known, and nothing may be launched either. That includes a store that doesn't have our own takeover
// yet: it can't know of a successor.
func (l *Lead) Holds(ctx context.Context) error {
	rec, ok, err := l.journal.Head(ctx)
	newest := rec.Revision + 1
	if ok && newest > l.epoch {
		l.successor.Store(&SupersededError{Epoch: newest, Held: l.epoch, Instance: instanceOf(rec)})
	}

	// A delayed answer may be older than a successor that another call has found.
	lost := l.successor.Load()
	switch {
	case lost != nil:
		return lost
	case err != nil:
		return fmt.Errorf("read stream %s: %w", l.journal.Stream, err)
	case !ok || newest < l.epoch:
		return fmt.Errorf("stream %s ends before revision %d, which is on record", l.journal.Stream, l.epoch-1)
	}
	return nil
}

// instanceOf returns the instance that took over; empty if that can't be read.
func instanceOf(rec op.Record) string {
	var took op.TookOver
	if op.Unmarshal(rec.Data, &took) != nil {
		return ""
	}
	return took.Instance
}

// A SupersededError says that another instance has taken over.
type SupersededError struct {
	Instance    string // empty if it can't be read
	Epoch, Held uint64
}

func (e *SupersededError) Error() string {
	return fmt.Sprintf("instance %q has taken over as leader number %d, this one was number %d", e.Instance, e.Epoch, e.Held)
}

// A Term is a time during which this instance leads. An op that it claims carries the term's epoch, and is
// launched in this term or not at all.
type Term struct {
	*Lead
	ctx       context.Context //nolint:containedctx // the life of the term
	end       context.CancelFunc
	ready     chan struct{}
	hostAsked chan struct{}
	asked     sync.Once // closes hostAsked
}

// Context ends with the term.
func (t *Term) Context() context.Context { return t.ctx }

// End ends the term because there is a successor.
func (t *Term) End() { t.end() }

// Ready is closed when recovery has taken up all ops that were in flight when the term began.
func (t *Term) Ready() <-chan struct{} { return t.ready }

// IsReady reports whether Ready is closed.
func (t *Term) IsReady() bool {
	select {
	case <-t.ready:
		return true
	default:
		return false
	}
}

// SetReady closes Ready. It must be called only once.
func (t *Term) SetReady() { close(t.ready) }

// HostAsked is closed after the first comparison with the host's tokens and clock, even if that failed.
func (t *Term) HostAsked() <-chan struct{} { return t.hostAsked }

// SetHostAsked closes HostAsked.
func (t *Term) SetHostAsked() { t.asked.Do(func() { close(t.hostAsked) }) }
