package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// ElectorConfig configures an Elector. Only RaiseFormat, OnLead and GivesWay are optional.
type ElectorConfig struct {
	Identity   journal.Identity
	Store      eventstore.Store
	Clock      journal.Clock
	Intervals  journal.Intervals
	Log        *slog.Logger
	Suspension *Suspension
	Detector   *Detector

	// Lease is how long the leader must be silent before this instance takes over. 0: no other
	// instance can use the store.
	Lease         time.Duration
	AppendTimeout time.Duration
	// CheckEvery is the time between two leadership checks without a lease, and between two tries of OnLead.
	CheckEvery time.Duration
	// RaiseFormat gives the ledger this program's format. It must end with [journal.RequireFormat], and may be repeated. It is
	// called before OnLead, if the ledger had a lower format before the takeover.
	RaiseFormat func(context.Context) error
	// OnLead is called after each takeover until it succeeds. Nothing is recovered or launched before.
	OnLead func(context.Context) error
	// BeforeTerm is called right before a new term becomes visible.
	BeforeTerm func()
	// GivesWay reports whether another instance should follow the present leader, which may be this one. As the leader, this
	// instance then holds its heartbeats back. It doesn't resign, so it still leads if the other one has died. As a standby, it
	// lets the lease pass.
	GivesWay func(leader string) bool
}

// An Elector takes over when no other instance leads, and leads until another one takes over. Its methods
// may be called concurrently.
type Elector struct {
	cfg ElectorConfig
	// stopping ends terms; running ends everything.
	stopping, running context.Context //nolint:containedctx // the life of the engine

	mu       sync.Mutex    // guards what follows
	term     *Term         // nil while another instance leads
	began    chan struct{} // closed when there is a term, or this instance becomes a standby
	ready    chan struct{} // of the present term, or else of the next one
	standby  bool          // another instance leads, or may lead; false during the first try to take over
	leader   string        // see Leader
	resigned bool
	unread   error               // see ReadError
	followed eventstore.Position // how far follow has read, including other programs' events
}

// NewElector returns an elector that does nothing until Run is called. Terms end with stopping,
// which ends with running at the latest.
func NewElector(stopping, running context.Context, cfg ElectorConfig) *Elector {
	return &Elector{
		cfg: cfg, stopping: stopping, running: running,
		began: make(chan struct{}), ready: make(chan struct{}),
	}
}

var errMustNotLead = errors.New("this instance must not lead on this ledger")

// Run takes over and steps down as often as needed, until the engine stops. The duties run during each term.
func (e *Elector) Run(duties ...func(*Term)) {
	for {
		seen, failed := e.awaitLeaderFailure()
		if !failed {
			return
		}

		t := e.takeOver(seen)
		if t == nil {
			if e.stopping.Err() != nil || e.mustNotLead() || e.cfg.Lease == 0 {
				return // until the service is started again
			}
			continue // another instance was faster
		}

		e.runTerm(t, duties)
		if e.cfg.Lease == 0 {
			return // no other instance should use the store
		}
	}
}

// takeOver tries to begin a term until the outcome is definite. It returns nil if the engine stops, the ledger
// is an old copy, or another instance has taken over since the epoch last seen.
//
// An append of unknown outcome begins no term. If it is on record, the next try finds it and takes over from
// there.
func (e *Elector) takeOver(seen uint64) *Term {
	for pause := e.cfg.Intervals.AppendRetry; ; pause = min(2*pause, e.cfg.Intervals.AppendRetryMax) {
		lead, mustRaise, err := e.tryTakeOver(seen)
		var overtaken *SupersededError
		switch {
		case err == nil && mustRaise:
			return e.raiseAndBeginTerm(lead)
		case err == nil:
			return e.beginTerm(lead)
		case errors.Is(err, errMustNotLead):
			return nil
		case errors.As(err, &overtaken):
			if overtaken.Instance != e.cfg.Identity.Instance {
				return nil
			}
			// Our own append, whose outcome was unknown, is on record.
			seen = overtaken.Epoch
			continue
		}

		if e.stopping.Err() == nil {
			e.cfg.Log.Error("this instance could not take over, trying again; nothing is launched until it can", "err", err)
		}
		if e.waitToTryAgain(e.stopping, pause) != nil {
			return nil
		}
	}
}

// tryTakeOver also reports whether the format has yet to be raised.
func (e *Elector) tryTakeOver(seen uint64) (_ *Lead, mustRaise bool, _ error) {
	// Before our first append, which must not hide missing events, nor be dated by a wrong clock.
	if err := e.checkLedger(); err != nil {
		return nil, false, err
	}
	if err := e.checkClock(); err != nil {
		return nil, false, err
	}

	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()

	// Before the takeover, because a raise is only complete with a takeover that follows it.
	mustRaise, err := e.mustRaise(ctx)
	if err != nil {
		return nil, false, err
	}

	if e.cfg.Lease == 0 {
		lead, err := TakeOver(ctx, e.cfg.Store, e.cfg.Identity, e.cfg.Clock)
		return lead, mustRaise, err
	}
	lead, err := takeOverFrom(ctx, e.cfg.Store, e.cfg.Identity, e.cfg.Clock, seen)
	return lead, mustRaise, err
}

// checkLedger returns an error unless this instance may lead on the ledger.
func (e *Elector) checkLedger() error {
	if err := e.cfg.Detector.compareWithMark(e.stopping); err != nil {
		return err
	}
	if e.mustNotLead() {
		return errMustNotLead
	}
	return nil
}

// mustNotLead reports whether the ledger is an old copy, has a newer format, or has left its store. It wakes callers that
// wait for a term.
func (e *Elector) mustNotLead() bool {
	if !e.cfg.Suspension.barsLedger() {
		return false
	}

	e.standBy()
	return true
}

// waitToTryAgain waits between two tries to lead. If the ledger is shared, this instance is a standby from its first wait on,
// so that its callers can turn to another one. Until then they wait, because the first try usually succeeds.
func (e *Elector) waitToTryAgain(ctx context.Context, d time.Duration) error {
	if e.cfg.Lease > 0 {
		e.standBy()
	}
	return e.cfg.Clock.Wait(ctx, d)
}

// standBy makes this instance a standby, and wakes the callers that are waiting for a term. It does nothing during a term.
func (e *Elector) standBy() {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.standby || e.term != nil {
		return
	}
	e.standby = true
	close(e.began)
	e.began = make(chan struct{})
}

// hostTimeTimeout is how long a takeover waits for the host's time. Callers wait for the takeover.
const hostTimeTimeout = 2 * time.Second

// checkClock compares the clock with the host's, if the host answers. A takeover dated in the future would
// stop launching until then.
func (e *Elector) checkClock() error {
	ctx, cancel := context.WithTimeout(e.stopping, hostTimeTimeout)
	defer cancel()

	if err := e.cfg.Detector.CheckClock(ctx); err != nil {
		return nil // the host is asked again before anything is launched
	}
	return e.cfg.Suspension.reasonFor(ClockSkew)
}

// beginTerm calls OnLead until it succeeds, and begins the term. It returns nil if another instance has taken
// over meanwhile, or the engine stops.
func (e *Elector) beginTerm(lead *Lead) *Term {
	t := &Term{Lead: lead, hostAsked: make(chan struct{})}
	t.ctx, t.end = context.WithCancel(e.stopping)

	for e.cfg.OnLead != nil {
		var superseded *SupersededError
		if errors.As(lead.Holds(t.ctx), &superseded) || t.ctx.Err() != nil {
			t.end()
			if superseded != nil && e.cfg.Lease == 0 {
				e.suspendUsurped(superseded)
			}
			return nil
		}

		err := e.cfg.OnLead(t.ctx)
		if err == nil {
			break
		}
		e.cfg.Log.Error("this instance leads, but is not ready to; nothing is launched until it is", "err", err)
		// No heartbeat meanwhile, so that another instance can take over.
		_ = e.waitToTryAgain(t.ctx, e.cfg.CheckEvery)
	}

	e.cfg.BeforeTerm()

	e.mu.Lock()
	defer e.mu.Unlock()
	t.ready = e.ready
	e.term = t
	e.standby = false
	e.leader = ""
	close(e.began)

	e.cfg.Log.Info("this instance leads", "epoch", lead.Epoch())
	return t
}

// runTerm leads until the term is over.
func (e *Elector) runTerm(t *Term, duties []func(*Term)) {
	var running sync.WaitGroup
	for _, duty := range duties {
		running.Go(func() { duty(t) })
	}

	superseded := e.keepLeading(t)
	t.end()

	if superseded != nil {
		e.mu.Lock()
		e.term = nil
		e.standby = true
		e.leader = superseded.Instance
		e.ready = make(chan struct{})
		e.began = make(chan struct{})
		e.mu.Unlock()
		if e.cfg.Lease == 0 {
			e.suspendUsurped(superseded)
		} else {
			e.cfg.Log.Warn("this instance has stepped down and stands by", "err", superseded)
		}
	}

	running.Wait()
	if superseded != nil && e.cfg.Lease > 0 {
		// The leader checks these. This instance does so again when it leads, before it launches anything.
		for _, c := range []Cause{HostNotAsked, ClockSkew, HostFull} {
			e.cfg.Suspension.resume(c)
		}
	}
}

// suspendUsurped stops launching if another instance uses a store that should be ours alone. Taking over again
// could go on for ever.
func (e *Elector) suspendUsurped(by *SupersededError) {
	e.cfg.Suspension.Suspend(Usurped, fmt.Errorf("%w, although no other instance should use this ledger; find out which one does", by))
}
