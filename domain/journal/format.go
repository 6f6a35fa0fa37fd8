package journal

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A StoreState is what [op.StoreStream] says about a store.
type StoreState struct {
	Format int             // 1 until the first raise
	Closed *op.StoreClosed // nil while the ledger is in this store
}

// ReadStoreState reads the state of a store. It returns an *eventstore.NewerFormatError if the format is too high for this program.
func ReadStoreState(ctx context.Context, store eventstore.Reader) (StoreState, error) {
	s := StoreState{Format: 1}
	for e, err := range store.ReadStream(ctx, op.StoreStream, 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		if err != nil {
			return s, fmt.Errorf("read stream %s: %w", op.StoreStream, err)
		}

		if err := s.apply(e); err != nil {
			why := fmt.Sprintf("%q can't be read: %v", FitText(e.Type), err)
			return s, &op.CorruptStreamError{Stream: op.StoreStream, Revision: uint64(e.Revision), Why: why}
		}
		if s.Format > eventstore.Format { // before any later event, which this program may not know
			return s, &eventstore.NewerFormatError{Format: s.Format}
		}
	}
	return s, nil
}

func (s *StoreState) apply(e eventstore.Recorded) error {
	switch e.Type {
	case op.TypeStoreClosed:
		s.Closed = new(op.StoreClosed)
		return op.Unmarshal(e.Data, s.Closed)
	case op.TypeNewerWritRequired:
		var raised op.NewerWritRequired
		err := op.Unmarshal(e.Data, &raised)
		s.Format = max(s.Format, raised.Format)
		return err
	}
	return op.ErrUnknownEvent
}

// RefuseNewerFormat returns a refusal if the ledger's format is too high for this program. Call it before appending a no, which the
// newer format may record differently. A failed read doesn't hold the no up, because [ConfirmOpen] checks again after the append.
func RefuseNewerFormat(ctx context.Context, store eventstore.Reader) error {
	_, err := ReadStoreState(ctx, store)
	if _, isNewer := errors.AsType[*eventstore.NewerFormatError](err); isNewer {
		return asRefusal(err)
	}
	return nil
}

// asRefusal makes a newer format a refusal that callers don't retry at once. It returns other errors unchanged.
func asRefusal(err error) error {
	if newer, ok := errors.AsType[*eventstore.NewerFormatError](err); ok {
		why := fmt.Sprintf("this instance is too old for the ledger's format %d: use another instance, and upgrade this one", newer.Format)
		return &refusal.UnavailableError{Why: why, Lasting: true}
	}
	return err
}

var errNothingToRequire = errors.New("the store is closed, or has the format already")

// RequireFormat appends [op.NewerWritRequired] with this program's format, unless that is on record. It leaves a closed store as it
// is, because no program leads there anyway.
func RequireFormat(ctx context.Context, store eventstore.Store, instance string, clock Clock) error {
	_, err := NewAppender(store, op.StoreStream).Append(ctx, string(store.LedgerID()), op.TypeNewerWritRequired, func(uint64) ([]byte, error) {
		// The append's revision is chosen before this read. So it fails, and is decided again, if the read has missed an event.
		s, err := ReadStoreState(ctx, store)
		switch {
		case err != nil:
			return nil, err
		case s.Closed != nil, s.Format == eventstore.Format:
			return nil, errNothingToRequire
		}
		return op.Marshal(op.NewerWritRequired{Format: eventstore.Format, Instance: instance, At: clock.Now().UTC()})
	})
	if errors.Is(err, errNothingToRequire) {
		return nil
	}
	return err
}
