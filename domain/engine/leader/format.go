package leader

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// The first instance that takes over raises the ledger's format:
//
//  1. It takes over, so no older program leads.
//  2. It calls RaiseFormat. Older programs check the format before each takeover, and stop there from now on.
//  3. It takes over again. An older standby may have passed that check before step 2, but it appends at the epoch that it saw
//     before the check, and that epoch is now outdated. If its append was faster, this step supersedes it.
//
// Only then does the term begin. So an older program that leads between the steps finds no record that it can't read. After a crash,
// the next takeover either repeats the steps, or is step 3 itself.

func (e *Elector) mustRaise(ctx context.Context) (bool, error) {
	if e.cfg.RaiseFormat == nil {
		return false, nil
	}

	state, err := journal.ReadStoreState(ctx, e.cfg.Store)
	return state.Format < eventstore.Format, err
}

// raiseAndBeginTerm tries steps 2 and 3 until they succeed. It returns nil if the engine stops, or this instance must not lead.
func (e *Elector) raiseAndBeginTerm(first *Lead) *Term {
	for pause := e.cfg.Intervals.AppendRetry; ; pause = min(2*pause, e.cfg.Intervals.AppendRetryMax) {
		lead, err := e.tryRaise(first)
		switch {
		case err == nil:
			e.cfg.Log.Info("the ledger's format is raised, and older versions refuse it from now on", "format", eventstore.Format)
			return e.beginTerm(lead)
		case errors.Is(err, errMustNotLead):
			return nil
		case e.stopping.Err() == nil:
			e.cfg.Log.Error("the ledger's format could not be raised, trying again; nothing is launched until it is", "err", err)
		}

		if e.waitToTryAgain(e.stopping, pause) != nil {
			return nil
		}
	}
}

func (e *Elector) tryRaise(first *Lead) (*Lead, error) {
	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()

	err := e.cfg.RaiseFormat(ctx)
	if _, isNewer := errors.AsType[*eventstore.NewerFormatError](err); isNewer {
		e.cfg.Suspension.Suspend(NewerFormat, err)
		return nil, errMustNotLead
	}
	if err != nil || e.cfg.Lease == 0 { // without a lease, the store has no standbys
		return first, err
	}
	return e.takeOverAgain()
}

// takeOverAgain supersedes any other instance, but no command. Like every takeover, it appends at the epoch that it saw before it
// checked the ledger. A move of the ledger relies on that.
func (e *Elector) takeOverAgain() (*Lead, error) {
	last, err := e.readHeartbeat()
	if err != nil {
		return nil, err
	}
	if isCommand(last.instance) {
		return nil, errMustNotLead
	}
	if err := e.checkLedger(); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(e.stopping, e.cfg.AppendTimeout)
	defer cancel()
	return takeOverFrom(ctx, e.cfg.Store, e.cfg.Identity, e.cfg.Clock, last.epoch)
}
