package engine

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// People must be able to stop a guest at a standby, and while the ledger is unavailable. So each instance remembers the last
// policy that it saw in force. Nothing signed runs under that policy: ops need PolicyBook.Current.

// People are waiting for a refresh. So it has a short timeout, and there is a pause after a failure.
const (
	refreshTimeout = time.Second
	refreshPause   = 5 * time.Second
)

// seenPolicy is the newest policy that an instance has seen on record.
type seenPolicy struct {
	mu      sync.Mutex
	serial  uint64
	policy  *gate.Policy // nil if there is none, or this version can't read it
	retryAt time.Time
}

func (s *seenPolicy) note(serial uint64, p *gate.Policy) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if serial > s.serial {
		s.serial = serial
		s.policy = p
	}
}

// LastSeen returns the last policy that this instance saw in force; nil if there is none. It doesn't read the ledger.
func (b *PolicyBook) LastSeen() *gate.Policy {
	b.seen.mu.Lock()
	defer b.seen.mu.Unlock()
	return b.seen.policy
}

// Refresh updates LastSeen from the ledger, if that answers soon.
func (b *PolicyBook) Refresh(ctx context.Context) {
	b.seen.mu.Lock()
	known := b.seen.serial
	retryAt := b.seen.retryAt
	b.seen.mu.Unlock()
	if b.clock.Now().Before(retryAt) {
		return
	}

	brief, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	rec, found, err := b.journal.Head(brief)
	switch {
	case err != nil && ctx.Err() == nil: // a caller that has left says nothing about the ledger
		b.seen.mu.Lock()
		defer b.seen.mu.Unlock()
		b.seen.retryAt = b.clock.Now().Add(refreshPause)
	case found && rec.Revision+1 > known:
		b.seen.note(rec.Revision+1, policyIn(rec))
	}
}

// policyIn returns a recorded policy, or nil if it can't be read. It has replaced the one before in any case.
func policyIn(rec op.Record) *gate.Policy {
	var loaded gate.Loaded
	if rec.Type != gate.TypeLoaded || op.Unmarshal(rec.Data, &loaded) != nil {
		return nil
	}

	p, err := gate.Compile(loaded.Policy, rec.Revision+1)
	if err != nil {
		return nil
	}
	return p
}
