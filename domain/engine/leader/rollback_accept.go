package leader

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A Provenance is what a ledger says about itself.
type Provenance struct {
	// Audience is the ledger's part of the audience of writs. It is the ledger's id until a rollback is
	// accepted.
	Audience string
	// Accepted are credentials of attempts that this ledger lacks, which people accepted as lost. The value is
	// the position where they did so.
	Accepted map[string]eventstore.Position
}

// ReadProvenance reads a ledger's provenance. It fails with a *ClosedError if the ledger has moved to another
// store, and with an *eventstore.NewerFormatError if its format is too high.
func ReadProvenance(ctx context.Context, store eventstore.Store) (Provenance, error) {
	state, err := journal.ReadStoreState(ctx, store)
	if err != nil {
		return Provenance{}, err
	}
	if state.Closed != nil {
		return Provenance{}, &ClosedError{*state.Closed}
	}

	p := Provenance{Audience: string(store.LedgerID()), Accepted: make(map[string]eventstore.Position)}
	for rec, err := range store.ReadStream(ctx, op.LedgerStream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return p, nil
		}
		if err != nil {
			return p, fmt.Errorf("read stream %s: %w", op.LedgerStream, err)
		}

		var accepted op.RollbackAccepted
		if rec.Type != op.TypeRollbackAccepted {
			return p, fmt.Errorf("stream %s at revision %d: unknown event %q", op.LedgerStream, rec.Revision, journal.FitText(rec.Type))
		}
		if err := op.Unmarshal(rec.Data, &accepted); err != nil {
			return p, fmt.Errorf("stream %s at revision %d: %w", op.LedgerStream, rec.Revision, err)
		}

		p.Audience = accepted.Audience
		for _, c := range accepted.Attempts {
			p.Accepted[c] = rec.Position
		}
	}
	return p, nil
}

// AcceptRollback records that people accept this copy of the ledger, and makes its end the high-water mark. The
// ledger gets a new audience, which voids all earlier writs: they may have run without this copy's knowledge.
// It may be repeated after an error.
//
// It first supersedes the leader, which uses the old audience.
func AcceptRollback(ctx context.Context, store eventstore.Store, w MarkStore, agent string, accepted op.RollbackAccepted) error {
	identity := journal.Identity{Site: gate.Site{Agent: agent}, Instance: ByAcceptRollback}
	if _, err := TakeOver(ctx, store, identity, fixedClock(accepted.At)); err != nil {
		return err
	}

	j := journal.NewAppender(store, op.LedgerStream)
	_, err := j.Append(ctx, string(store.LedgerID()), op.TypeRollbackAccepted, func(uint64) ([]byte, error) {
		return op.Marshal(accepted)
	})
	if err != nil {
		return fmt.Errorf("record the rollback: %w", err)
	}

	head, err := store.Head(ctx, op.LedgerStream)
	if err != nil {
		return fmt.Errorf("read stream %s: %w", op.LedgerStream, err)
	}
	// If this fails, the ledger still counts as an old copy.
	if err := w.Keep(ctx, Mark{Ledger: store.LedgerID(), Position: head.Position, Event: head.ID, At: accepted.At}); err != nil {
		return fmt.Errorf("keep the high-water mark: %w", err)
	}
	return nil
}

// fixedClock is a clock that has stopped.
type fixedClock time.Time

func (c fixedClock) Now() time.Time { return time.Time(c) }

func (fixedClock) Wait(context.Context, time.Duration) error {
	panic("leader: internal error: a takeover doesn't wait")
}

// A ClosedError says that the ledger has moved to another store, and this one must not be used.
type ClosedError struct{ op.StoreClosed }

func (c *ClosedError) Error() string {
	return fmt.Sprintf("this store was closed on %s: its ledger has moved to %s. Use the configuration that writ store copy got with --to",
		text.Minute(c.At), c.Destination())
}

// CloseStore records in this store that the ledger has moved. Take over first: a leader only notices at its
// next takeover.
func CloseStore(ctx context.Context, store eventstore.Store, c op.StoreClosed) error {
	_, err := journal.NewAppender(store, op.StoreStream).Append(ctx, string(store.LedgerID()), op.TypeStoreClosed,
		func(uint64) ([]byte, error) {
			return op.Marshal(c)
		})
	if err != nil {
		return fmt.Errorf("close the store: %w", err)
	}
	return nil
}

// Vacate ends the present term and leaves the ledger without a leader, so that the next instance needn't wait for the lease.
// It does nothing if this identity has already done that.
func Vacate(ctx context.Context, store eventstore.Store, who journal.Identity, clock journal.Clock) error {
	last, err := readHeartbeat(ctx, store, who.Site.Agent)
	if err != nil {
		return fmt.Errorf("find the leader: %w", err)
	}
	if last.resigned && last.instance == who.Instance {
		return nil
	}

	lead, err := TakeOver(ctx, store, who, clock)
	if err != nil {
		return err
	}

	leaving := op.Alive{Agent: who.Site.Agent, Instance: who.Instance, Epoch: lead.Epoch(), At: clock.Now().UTC(), Leaving: true}
	if err := appendHeartbeat(ctx, store, leaving); err != nil {
		return fmt.Errorf("resign as %s: %w", who.Instance, err)
	}
	return nil
}
