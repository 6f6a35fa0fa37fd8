package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A PolicyBook holds the policy in force. A policy is recorded in the stream "policy" before it comes into
// force. Its serial is its place there.
type PolicyBook struct {
	journal  *journal.Appender
	identity journal.Identity
	clock    journal.Clock

	enforcing sync.Mutex // held by Enforce, so that the last policy on record is the last one applied
	current   atomic.Pointer[gate.Policy]
	seen      seenPolicy
}

// Errors of a PolicyBook.
var (
	ErrNoPolicy = errors.New("no policy is in force")
	// ErrStalePolicy means that a newer policy is on record. This instance runs nothing signed until it has
	// loaded that one.
	ErrStalePolicy = errors.New("this instance's policy is not the newest on record")
)

// NewPolicyBook returns a book without a policy.
func NewPolicyBook(store eventstore.Store, identity journal.Identity, clock journal.Clock) *PolicyBook {
	return &PolicyBook{journal: journal.NewAppender(store, gate.PolicyStream), identity: identity, clock: clock}
}

// Enforce puts a policy in force after recording it, unless it equals the newest one on record. source is the
// digest of its file. After an error, the old policy stays in force. But if the new one is on record, nothing
// signed runs here until Enforce succeeds.
func (b *PolicyBook) Enforce(ctx context.Context, doc gate.PolicyDocument, source op.Digest) (*gate.Policy, error) {
	// Check it before it is recorded.
	if _, err := gate.Compile(doc, 1); err != nil {
		return nil, err
	}

	b.enforcing.Lock()
	defer b.enforcing.Unlock()

	if p, err := b.sameAsNewest(ctx, doc); p != nil || err != nil {
		return p, err
	}

	revision, err := b.journal.Append(ctx, gate.PolicyStream, gate.TypeLoaded, func(revision uint64) ([]byte, error) {
		return op.Marshal(gate.Loaded{
			Serial: revision + 1, Agent: b.identity.Site.Agent, Instance: b.identity.Instance, At: b.clock.Now().UTC(),
			SourceSHA256: source, Policy: doc,
		})
	})
	if err != nil {
		return nil, fmt.Errorf("record policy: %w", err)
	}

	return b.apply(doc, revision+1)
}

func (b *PolicyBook) apply(doc gate.PolicyDocument, serial uint64) (*gate.Policy, error) {
	p, err := gate.Compile(doc, serial)
	if err != nil {
		return nil, err
	}

	b.current.Store(p)
	b.seen.note(serial, p)
	return p, nil
}

func (b *PolicyBook) sameAsNewest(ctx context.Context, doc gate.PolicyDocument) (*gate.Policy, error) {
	rec, ok, err := b.journal.Head(ctx)
	if err != nil || !ok {
		return nil, err
	}

	var newest gate.Loaded
	if rec.Type != gate.TypeLoaded {
		return nil, fmt.Errorf("stream %s: newest event is %q, not %s", gate.PolicyStream, rec.Type, gate.TypeLoaded)
	}
	if err := op.Unmarshal(rec.Data, &newest); err != nil {
		return nil, fmt.Errorf("stream %s at revision %d: %w", gate.PolicyStream, rec.Revision, err)
	}

	had, err := op.Marshal(newest.Policy)
	if err != nil {
		return nil, err
	}
	want, err := op.Marshal(doc)
	if err != nil || string(had) != string(want) {
		return nil, err
	}

	return b.apply(doc, rec.Revision+1)
}

// Current returns the policy in force if it is the newest one on record.
func (b *PolicyBook) Current(ctx context.Context) (*gate.Policy, error) {
	p := b.current.Load()
	if p == nil {
		return nil, ErrNoPolicy
	}

	rec, ok, err := b.journal.Head(ctx)
	if err != nil {
		return nil, fmt.Errorf("read stream %s: %w", gate.PolicyStream, err)
	}
	if !ok || rec.Revision+1 != p.Serial() {
		return nil, fmt.Errorf("%w: serial %d here, %d on record; reload the policy", ErrStalePolicy, p.Serial(), rec.Revision+1)
	}
	return p, nil
}

// OnRecord returns the newest policy on record, whichever instance has put it in force. A standby answers by that policy.
// Nothing signed runs under it: ops need Current.
func (b *PolicyBook) OnRecord(ctx context.Context) (*gate.Policy, error) {
	rec, found, err := b.journal.Head(ctx)
	if err != nil {
		return nil, fmt.Errorf("read stream %s: %w", gate.PolicyStream, err)
	}
	if !found {
		return nil, ErrNoPolicy
	}

	serial := rec.Revision + 1
	if p := b.LastSeen(); p != nil && p.Serial() == serial {
		return p, nil
	}

	p := policyIn(rec)
	b.seen.note(serial, p)
	if p == nil {
		return nil, fmt.Errorf("this version can't read policy %d, which is in force: upgrade this instance", serial)
	}
	return p, nil
}
