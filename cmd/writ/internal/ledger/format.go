package ledger

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// IsNewer reports whether a ledger was refused because its format is too high for this program.
func IsNewer(err error) bool {
	_, isNewer := errors.AsType[*eventstore.NewerFormatError](err)
	return isNewer
}

// checkFormat returns an error unless this program knows the ledger's format. Damage is left to the commands that report it.
func checkFormat(ctx context.Context, store eventstore.Reader) error {
	_, err := journal.ReadStoreState(ctx, store)
	if errors.As(err, new(*op.CorruptStreamError)) || errors.As(err, new(*eventstore.CorruptError)) {
		return nil
	}
	return err
}

// RaiseFormat gives the ledger this program's format, and skips the steps that are done. A standby of an older version may be about
// to take over. So on a database, the caller must take over after this call, and before it records anything of the new format.
func (l *Ledger) RaiseFormat(ctx context.Context, who journal.Identity) error {
	err := l.raiseMarker()
	if err == nil {
		err = feature.RecordFormat(ctx, l, who, clock.System{})
	}
	if err == nil { // last, because a takeover that finds this event skips the raise
		err = journal.RequireFormat(ctx, l, who.Instance, clock.System{})
	}

	if err != nil {
		return fmt.Errorf("raise the ledger's format to %d: %w", eventstore.Format, err)
	}
	return nil
}

// raiseTarget is RaiseFormat for the target of a move, which gets the feature from its source.
func (l *Ledger) raiseTarget(ctx context.Context, who journal.Identity) error {
	err := l.raiseMarker()
	if err == nil {
		err = journal.RequireFormat(ctx, l, who.Instance, clock.System{})
	}

	if err != nil {
		return fmt.Errorf("raise the target's format to %d: %w", eventstore.Format, err)
	}
	return nil
}

func (l *Ledger) raiseMarker() error {
	if l.Embedded == nil {
		return nil
	}
	return l.Embedded.RaiseFormat()
}
