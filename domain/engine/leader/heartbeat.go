package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A heartbeat is the newest sign of life of a leader.
type heartbeat struct {
	epoch    uint64 // 0 if no instance ever led
	instance string // that took over in this epoch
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
		// Regularly, so that a standby notices a restore.
		if now := e.cfg.Clock.Now().Round(0); now.Sub(compared).Abs() >= e.cfg.Detector.cfg.Every {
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
		e.noteRead(err)
		requested := false
		if err == nil {
			e.noteLeader(now)
			if now.epoch == 0 || now.resigned {
				return now.epoch, true
			}
			requested, err = e.requestHeartbeats(now)
		}

		switch {
		case errors.Is(err, errMustNotLead), e.stopping.Err() != nil:
			return 0, false
		case err != nil:
			e.cfg.Log.Warn("it isn't known whether another instance leads; this one stands by", "err", err)
			since = e.cfg.Clock.Now()
		case first || requested || now != heard:
			heard = now
			since = e.cfg.Clock.Now()
		case e.cfg.Clock.Now().Sub(since) >= e.cfg.Lease && !e.givesWay(now.instance):
			e.cfg.Log.Warn("the leader was silent for the whole lease; taking over", "epoch", now.epoch, "lease", e.cfg.Lease)
			return now.epoch, true
		}

		if e.waitAndKeepMark(e.cfg.Lease/5) != nil {
			return 0, false
		}
	}
}

func (e *Elector) givesWay(leader string) bool {
	return e.cfg.GivesWay != nil && e.cfg.GivesWay(leader)
}

// OnRecord returns the instance that took over last, or "" if that one has resigned or none ever led. It may have crashed since.
func OnRecord(ctx context.Context, store eventstore.Store, agent string) (string, error) {
	h, err := readHeartbeat(ctx, store, agent)
	if err != nil || h.resigned {
		return "", err
	}
	return h.instance, nil
}

func (e *Elector) readHeartbeat() (heartbeat, error) {
	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()
	return readHeartbeat(ctx, e.cfg.Store, e.cfg.Identity.Site.Agent)
}

func readHeartbeat(ctx context.Context, store eventstore.Store, agent string) (heartbeat, error) {
	took, ok, err := journal.NewAppender(store, op.AgentStream(agent)).Head(ctx)
	if err != nil || !ok {
		return heartbeat{}, err
	}
	h := heartbeat{epoch: took.Revision + 1, instance: instanceOf(took)}

	newest, ok, err := journal.NewAppender(store, op.AliveStream(agent)).Head(ctx)
	if err != nil || !ok {
		return h, err
	}
	var alive op.Alive
	if err := op.Unmarshal(newest.Data, &alive); err != nil {
		return h, fmt.Errorf("stream %s: %w", op.AliveStream(agent), err)
	}

	h.count = newest.Revision + 1
	h.resigned = alive.Leaving && alive.Epoch == h.epoch
	return h, nil
}

// keepLeading sends the requested heartbeats while this instance leads. It returns its successor, or nil if the engine
// stops.
//
// A lease has five checks, and a heartbeat follows every third. That leaves one more check for a heartbeat that fails.
func (e *Elector) keepLeading(t *Term) *SupersededError {
	every := e.cfg.CheckEvery
	if e.cfg.Lease > 0 {
		every = e.cfg.Lease / 5
	}

	var sent time.Time
	for e.stopping.Err() == nil {
		err := t.Holds(e.stopping)
		var superseded *SupersededError
		if errors.As(err, &superseded) {
			return superseded
		}

		now := e.cfg.Clock.Now()
		due := e.cfg.Lease > 0 && now.Sub(sent).Abs() > e.cfg.Lease/2
		if due && err == nil {
			switch wasSent, err := e.renewLease(e.stopping, t); {
			case wasSent:
				sent = now
			case err != nil && e.stopping.Err() == nil:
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

// heartbeatTimeout is so short that the next heartbeat is still sent within the lease if one hangs.
func (e *Elector) heartbeatTimeout() time.Duration { return min(e.cfg.AppendTimeout, e.cfg.Lease/6) }

func (e *Elector) sendHeartbeat(ctx context.Context, t *Term, leaving bool) error {
	ctx, cancel := context.WithTimeout(ctx, e.heartbeatTimeout())
	defer cancel()

	// By the clock, even if that is behind the newest event. The later time would halt the other instances again after their restarts.
	who := e.cfg.Identity
	return appendHeartbeat(ctx, e.cfg.Store, op.Alive{
		Agent: who.Site.Agent, Instance: who.Instance, Epoch: t.Epoch(), At: e.cfg.Clock.Now().UTC(), Leaving: leaving,
	})
}

func appendHeartbeat(ctx context.Context, store eventstore.Store, alive op.Alive) error {
	stream := journal.NewAppender(store, op.AliveStream(alive.Agent))
	_, err := stream.Append(ctx, alive.Agent, op.TypeAlive, func(uint64) ([]byte, error) { return op.Marshal(alive) })
	return err
}

// Resign lets a standby take over without waiting for the lease to end. Only the first call does anything.
func (e *Elector) Resign(ctx context.Context) {
	e.mu.Lock()
	t := e.term
	resigned := e.resigned
	e.resigned = true
	e.mu.Unlock()

	if t != nil && e.cfg.Lease > 0 && !resigned {
		if err := e.sendHeartbeat(ctx, t, true); err != nil {
			e.cfg.Log.Warn("could not resign; a standby takes over when the lease ends", "err", err)
		}
	}
}
