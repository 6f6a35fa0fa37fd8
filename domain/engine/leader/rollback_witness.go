package leader

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
)

// An event that cancels an order launches nothing, so it leaves no trace on the host. A ledger restored from an earlier backup
// would lack the event, and carry out the order. So the event gets its own entry on the host. The entry's name contains the
// event's stream, its revision and a digest of its content.
var entryForm = regexp.MustCompile(`!k-(.+)-r(\d+)-([0-9a-f]{16})$`)

func digestOf(e eventstore.Recorded) string {
	sum := sha256.Sum256(append([]byte(e.Type+"\x00"), e.Data...))
	return fmt.Sprintf("%x", sum[:8])
}

// Witness makes sure that the host has an entry for an event, or for a later one, and removes the entries that are then
// redundant. It is idempotent, and calls may be concurrent or out of order. Pass Provenance.Accepted as accepted.
func Witness(
	ctx context.Context, store eventstore.Reader, register host.Entries, accepted map[string]eventstore.Position,
	stream string, revision uint64,
) error {
	e, found, err := eventAt(ctx, store, stream, revision)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("stream %s has no event at revision %d", stream, revision)
	}
	known, newest, err := knownEntries(ctx, store, register, accepted)
	if err == nil && (newest == nil || *newest < e.Position) {
		if err = register.Enter(ctx, fmt.Sprintf("k-%s-r%d-%s", stream, revision, digestOf(e))); err == nil {
			known, newest, err = knownEntries(ctx, store, register, accepted)
		}
	}
	if err != nil || newest == nil {
		return err
	}
	// A ledger that has the newest entry's event has all earlier ones. An entry is only removed after a later one was seen on
	// the host, so the newest always stays. Entries that this ledger doesn't know stay too: they reveal another copy.
	for _, credential := range slices.Sorted(maps.Keys(known)) {
		if known[credential] < *newest {
			err = errors.Join(err, register.Forget(ctx, credential))
		}
	}
	return err
}

// knownEntries maps each of the host's entries to the position at which the ledger recorded or accepted it. newest is the
// highest position among the recorded ones, or nil if there are none.
func knownEntries(
	ctx context.Context, store eventstore.Reader, register host.Entries, accepted map[string]eventstore.Position,
) (known map[string]eventstore.Position, newest *eventstore.Position, err error) {
	all, err := register.Entries(ctx)
	if err != nil {
		return nil, nil, err
	}
	known = make(map[string]eventstore.Position)
	for _, credential := range all {
		at, found, err := entryPosition(ctx, store, credential)
		if err != nil {
			return nil, nil, err
		}
		if found && (newest == nil || at > *newest) {
			newest = &at
		}
		if !found {
			at, found = accepted[credential]
		}
		if found {
			known[credential] = at
		}
	}
	return known, newest, nil
}

// entryPosition returns the position of the event that an entry on the host stands for. It returns false if the ledger lacks that
// exact event, or if the credential isn't an entry.
func entryPosition(ctx context.Context, store eventstore.Reader, credential string) (eventstore.Position, bool, error) {
	m := entryForm.FindStringSubmatch(credential)
	if m == nil {
		return 0, false, nil
	}
	revision, _ := strconv.ParseUint(m[2], 10, 63) // on overflow this is the maximum, which no stream reaches
	e, found, err := eventAt(ctx, store, m[1], revision)
	return e.Position, found && digestOf(e) == m[3], err
}

func eventAt(ctx context.Context, store eventstore.Reader, stream string, revision uint64) (eventstore.Recorded, bool, error) {
	for e, err := range store.ReadStream(ctx, eventstore.StreamID(stream), eventstore.Revision(revision)) {
		if err != nil && !errors.Is(err, eventstore.ErrStreamNotFound) {
			return eventstore.Recorded{}, false, fmt.Errorf("read stream %s: %w", stream, err)
		}
		return e, err == nil, nil
	}
	return eventstore.Recorded{}, false, nil
}

// Unwitnessed filters out the entries whose events are in the ledger, and returns the remaining credentials.
func Unwitnessed(ctx context.Context, store eventstore.Reader, credentials []string) ([]string, error) {
	var rest []string
	for _, credential := range credentials {
		_, found, err := entryPosition(ctx, store, credential)
		if err != nil {
			return nil, err
		}
		if !found {
			rest = append(rest, credential)
		}
	}
	return rest, nil
}
