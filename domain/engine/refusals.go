package engine

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// flushRefusalsAfter is the time until counts are recorded.
const flushRefusalsAfter = time.Minute

// refusals records what the gate refused, in the stream of this instance.
type refusals struct {
	journal  *journal.Appender
	identity journal.Identity
	// flushing makes a flush wait for the one before it, so that Stop leaves all counts on record.
	flushing chan struct{} // a mutex would block synctest's clock while an append pauses
	counting chan struct{} // has an element if there are counts to record

	mu     sync.Mutex // guards what follows
	limit  refusalLimit
	counts map[string]int // of refusals not recorded one by one
	from   time.Time
}

func newRefusals(store eventstore.Store, identity journal.Identity) *refusals {
	return &refusals{
		journal:  journal.NewAppender(store, op.GateStream(identity.Instance)),
		identity: identity, limit: newRefusalLimit(), flushing: make(chan struct{}, 1), counting: make(chan struct{}, 1),
	}
}

// record records a refusal, or counts it if there are too many.
func (r *refusals) record(ctx context.Context, now time.Time, refused op.Refused) error {
	admitted := r.admit(now, keyOfRefusal(refused))
	if !admitted {
		return nil
	}

	_, err := r.journal.Append(ctx, refused.NonceShort, op.TypeRefused, func(uint64) ([]byte, error) {
		return op.Marshal(refused)
	})
	return err
}

func (r *refusals) admit(now time.Time, key refusalKey) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.limit.allow(now, key) {
		return true
	}

	if r.counts == nil {
		r.counts = make(map[string]int)
		r.from = now
	}
	r.count(key.reason, 1)
	return false
}

// count requires r.mu.
func (r *refusals) count(reason string, n int) {
	r.counts[reason] += n
	select {
	case r.counting <- struct{}{}:
	default:
	}
}

// flush records the counts. If that fails, they are kept for the next time.
func (r *refusals) flush(ctx context.Context, now time.Time) error {
	r.flushing <- struct{}{}
	defer func() { <-r.flushing }()

	r.mu.Lock()
	counts, from := r.counts, r.from
	r.counts = nil
	r.mu.Unlock()
	if counts == nil {
		return nil
	}

	_, err := r.journal.Append(ctx, "refusals", op.TypeRefusalsCounted, func(uint64) ([]byte, error) {
		return op.Marshal(op.RefusalsCounted{
			Agent: r.identity.Site.Agent, Instance: r.identity.Instance, From: from.UTC(), To: now.UTC(), ByReason: counts,
		})
	})
	if err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.counts == nil {
			r.counts = make(map[string]int)
		}
		for reason, n := range counts {
			r.count(reason, n)
		}
		r.from = from
	}
	return err
}

func (e *Engine) recordRefusal(r op.Refused) error {
	ctx, cancel := context.WithTimeout(e.running, e.cfg.AppendTimeout)
	defer cancel()

	err := e.refusals.record(ctx, e.detector.Now(), r)
	if err != nil {
		// Nothing runs. Only the record is missing.
		e.cfg.Log.Error("a refusal could not be recorded", "reason", r.Reason, "nonce", r.NonceShort, "err", err)
	}
	return err
}

// RecordContested records a task that the host has started for an attempt that had ended, and raises an alarm.
func (e *Engine) RecordContested(c op.Contested) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.running), e.cfg.AppendTimeout)
	defer cancel()

	journal.Alarm(e.cfg.Log, "the host started a task for an op that has ended",
		"op_id", c.OpID, "nonce", c.NonceShort, "upid", c.UPID, "state", c.State)

	_, err := e.refusals.journal.Append(ctx, c.NonceShort, op.TypeContested, func(uint64) ([]byte, error) { return op.Marshal(c) })
	if err != nil {
		journal.Alarm(e.cfg.Log, "the contested task could not be recorded", "op_id", c.OpID, "err", err)
	}
	return err
}

func (e *Engine) flushRefusals() {
	for {
		select {
		case <-e.refusals.counting:
		case <-e.stopping.Done():
		}

		if e.cfg.Clock.Wait(e.stopping, flushRefusalsAfter) != nil {
			return // Stop flushes last
		}
		e.flushCounts()
	}
}

func (e *Engine) flushCounts() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.running), e.cfg.AppendTimeout)
	defer cancel()

	if err := e.refusals.flush(ctx, e.detector.Now()); err != nil {
		e.cfg.Log.Error("counts of refusals could not be recorded", "err", err)
	}
}
