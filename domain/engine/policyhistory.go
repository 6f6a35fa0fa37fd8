package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A PolicyHistory follows all policies on record. Its methods may be called concurrently.
type PolicyHistory struct {
	store eventstore.Reader

	mu       sync.Mutex
	next     eventstore.Revision
	all      gate.History
	removals atomic.Pointer[gate.Removals]
}

// NewPolicyHistory returns a history that hasn't read anything yet.
func NewPolicyHistory(store eventstore.Reader) *PolicyHistory { return &PolicyHistory{store: store} }

// Read catches up with the ledger, and returns the policies. It leaves out damaged ones, which the audit reports.
func (h *PolicyHistory) Read(ctx context.Context) (gate.History, error) {
	// Before the lock, so that callers don't queue behind a database that hangs.
	head, err := h.store.Head(ctx, gate.PolicyStream)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return nil, nil
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	for err == nil && h.next <= head.Revision {
		err = h.readOn(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("read stream %s: %w", gate.PolicyStream, err)
	}
	return h.all, nil
}

// readOn advances by at least one event, or fails.
func (h *PolicyHistory) readOn(ctx context.Context) error {
	from := h.next
	defer func() {
		removals := h.all.Removals()
		h.removals.Store(&removals)
	}()

	for rec, err := range h.store.ReadStream(ctx, gate.PolicyStream, from) {
		if _, damaged := errors.AsType[*eventstore.CorruptError](err); damaged {
			h.next++
			return nil
		} else if err != nil {
			return err
		}

		var loaded gate.Loaded
		if op.Unmarshal(rec.Data, &loaded) == nil {
			h.all = append(h.all, loaded)
		}
		h.next = rec.Revision + 1
	}

	if h.next == from {
		return fmt.Errorf("revision %d is missing", from)
	}
	return nil
}

// Removed reports whether the removal of a person has ended their credential, as of the last Read. made is when the credential
// was made, or zero if that is unknown.
func (h *PolicyHistory) Removed(person string, made time.Time) bool {
	removals := h.removals.Load()
	return removals != nil && removals.End(person, made)
}

// AnyRemoved reports whether a person was ever removed from the policy, as of the last Read.
func (h *PolicyHistory) AnyRemoved() bool {
	removals := h.removals.Load()
	return removals != nil && len(*removals) > 0
}

// Adopt puts the newest policy on record in force at this instance. It records nothing, so it can't undo a change.
func (b *PolicyBook) Adopt(ctx context.Context, check func(gate.PolicyDocument) error) (*gate.Policy, error) {
	b.enforcing.Lock()
	defer b.enforcing.Unlock()

	p, err := b.OnRecord(ctx)
	if err != nil {
		return nil, err
	}
	if err := check(p.Document()); err != nil {
		return nil, err
	}

	b.current.Store(p)
	return p, nil
}

// LoadPolicy reads a policy that is or was in force.
func LoadPolicy(ctx context.Context, store eventstore.Reader, serial uint64) (gate.Loaded, error) {
	var loaded gate.Loaded
	err := fmt.Errorf("stream %s is too short", gate.PolicyStream)
	for e, readErr := range store.ReadStream(ctx, gate.PolicyStream, eventstore.Revision(serial-1)) {
		if err = readErr; err == nil {
			err = op.Unmarshal(e.Data, &loaded)
		}
		break
	}
	if err != nil {
		return loaded, refusal.Unavailable("policy %d can't be read: %v", serial, err)
	}
	return loaded, nil
}
