package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A heartbeat is the newest sign of life of a leader.
type heartbeat struct {
	epoch    uint64 // 0 if no instance ever led
	count    uint64 // of heartbeats on record
	resigned bool
}

// awaitLeaderFailure waits until no instance leads, and returns the last epoch. failed is false if the engine
// stops or the ledger is an old copy.
//
// Time during which the ledger can't be read doesn't count as silence. Taking over too early is harmless: the
// predecessor loses its appends, and its requests are fenced.
func (e *Elector) awaitLeaderFailure() (seen uint64, failed bool) {
	if e.cfg.Lease == 0 {
		return 0, true
	}
	var heard heartbeat
	var compared time.Time
	since := e.cfg.Clock.Now()
	for first := true; ; first = false {
		// Regularly, so that a takeover has little left to read.
		if now := e.cfg.Clock.Now(); !now.Before(compared.Add(e.cfg.Detector.cfg.Every)) {
			compared = now
			if err := e.cfg.Detector.compareWithMark(e.stopping); err != nil && e.stopping.Err() == nil {
				e.cfg.Log.Warn("the ledger could not be compared with its high-water mark, trying again", "err", err)
			}
			if e.mustNotLead() {
				return 0, false
			}
			e.cfg.Detector.SaveMark()
		}
		now, err := e.readHeartbeat()
		switch {
		case err != nil:
			e.cfg.Log.Warn("it isn't known whether another instance leads; this one stands by", "err", err)
			since = e.cfg.Clock.Now()
		case now.epoch == 0 || now.resigned:
			return now.epoch, true
		case first || now != heard:
			heard, since = now, e.cfg.Clock.Now()
		case e.cfg.Clock.Now().Sub(since) >= e.cfg.Lease:
			e.cfg.Log.Warn("the leader was silent for the whole lease; taking over", "epoch", now.epoch, "lease", e.cfg.Lease)
			return now.epoch, true
		}
		if e.cfg.Clock.Wait(e.stopping, e.cfg.Lease/5) != nil {
			return 0, false
		}
	}
}

func (e *Elector) readHeartbeat() (heartbeat, error) {
	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()
	agent := e.cfg.Identity.Site.Agent
	took, ok, err := journal.NewAppender(e.cfg.Store, op.AgentStream(agent)).Head(ctx)
	if err != nil || !ok {
		return heartbeat{}, err
	}
	h := heartbeat{epoch: took.Revision + 1}
	newest, ok, err := journal.NewAppender(e.cfg.Store, op.AliveStream(agent)).Head(ctx)
	if err != nil || !ok {
		return h, err
	}
	var alive op.Alive
	if err := op.Unmarshal(newest.Data, &alive); err != nil {
		return h, fmt.Errorf("stream %s: %w", op.AliveStream(agent), err)
	}
	h.count, h.resigned = newest.Revision+1, alive.Leaving && alive.Epoch == h.epoch
	return h, nil
}

// keepLeading sends heartbeats while this instance leads. It returns its successor, or nil if the engine
// stops.
func (e *Elector) keepLeading(t *Term) *SupersededError {
	every := e.cfg.CheckEvery
	if e.cfg.Lease > 0 {
		every = e.cfg.Lease / 5
	}
	for e.stopping.Err() == nil {
		err := t.Holds(e.stopping)
		var superseded *SupersededError
		if errors.As(err, &superseded) {
			return superseded
		}
		if e.cfg.Lease > 0 && err == nil {
			if err := e.sendHeartbeat(e.stopping, t, false); err != nil && e.stopping.Err() == nil {
				e.cfg.Log.Warn("no heartbeat could be sent; another instance may take over", "err", err)
			}
		}
		if t.ctx.Err() != nil || e.cfg.Clock.Wait(t.ctx, every) != nil {
			// The term was ended because there is a successor, which Holds will find soon.
			_ = e.cfg.Clock.Wait(e.stopping, e.cfg.Intervals.AppendRetry)
		}
	}
	return nil
}

func (e *Elector) sendHeartbeat(ctx context.Context, t *Term, leaving bool) error {
	// If one hangs, the next must still be sent within the lease.
	ctx, cancel := context.WithTimeout(ctx, min(e.cfg.AppendTimeout, e.cfg.Lease/5))
	defer cancel()
	agent := e.cfg.Identity.Site.Agent
	_, err := journal.NewAppender(e.cfg.Store, op.AliveStream(agent)).Append(ctx, agent, op.TypeAlive, func(uint64) ([]byte, error) {
		return op.Marshal(op.Alive{
			Agent: agent, Instance: e.cfg.Identity.Instance, Epoch: t.Epoch(), At: e.cfg.Detector.Now().UTC(), Leaving: leaving,
		})
	})
	return err
}

// Resign lets a standby take over without waiting for the lease to end. Only the first call does anything.
func (e *Elector) Resign(ctx context.Context) {
	e.mu.Lock()
	t, resigned := e.term, e.resigned
	e.resigned = true
	e.mu.Unlock()
	if t != nil && e.cfg.Lease > 0 && !resigned {
		if err := e.sendHeartbeat(ctx, t, true); err != nil {
			e.cfg.Log.Warn("could not resign; a standby takes over when the lease ends", "err", err)
		}
	}
}
