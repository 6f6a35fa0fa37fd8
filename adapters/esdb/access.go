package esdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/grpc/codes"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// allMetadata holds the access list of $all, as its newest event.
	allMetadata eventstore.StreamID = "$$$all"
	// defaultLists holds the access lists for streams without their own.
	defaultLists eventstore.StreamID = "$settings"
)

// An Access says who may use a ledger's database.
type Access struct {
	// Account is the service's.
	Account string
	// Readers may read $all and the streams, and get no other right.
	Readers []string
	// Alone locks all other accounts except administrators out of the streams whose names don't begin with $, unless a stream has
	// its own access list. Accounts that may read $all can still read them.
	Alone bool
}

// Grant permits accounts to read $all, which by default only administrators may. o needs an administrator's credentials. Other
// settings in the access lists are kept. It returns the access that is then in force.
func Grant(ctx context.Context, o Options, wanted Access) (Access, error) {
	s, err := connectWithoutLedger(o)
	if err != nil {
		return Access{}, err
	}
	defer func() { _ = s.Close() }() // never fails

	got := Access{Account: wanted.Account}
	err = s.client.change(ctx, allMetadata, "$metadata", func(all fields) error {
		readers, err := all.addReaders(ownList, append([]string{wanted.Account}, wanted.Readers...)...)
		got.Readers = without(readers, wanted.Account, administrators)
		return err
	})
	if err != nil {
		return Access{}, fmt.Errorf("allow %s to read $all: %w", wanted.Account, err)
	}

	err = s.client.change(ctx, defaultLists, "settings", func(all fields) (err error) {
		if wanted.Alone {
			err = all.reserve(wanted.Account, got.Readers)
		} else if present, _ := all.names(userStreamList, mayRead); present != nil && len(wanted.Readers) > 0 {
			_, err = all.addReaders(userStreamList, wanted.Readers...) // without such a list, every account reads the streams
		}
		got.Alone = all.reserves(wanted.Account)
		return err
	})
	if err != nil {
		return Access{}, fmt.Errorf("change the access to the streams: %w", err)
	}
	return got, nil
}

// reserve replaces the access list for streams without their own.
func (f fields) reserve(account string, readers []string) error {
	list := map[string]any{mayRead: account, "$w": account, "$d": account, "$mr": account, "$mw": account}
	if len(readers) > 0 {
		list[mayRead] = append([]string{account}, readers...)
	}
	return f.set(userStreamList, list)
}

// IsUnshared reports whether a database shows no sign of other users: $settings has no access list, that of $all names no other
// ordinary account, and isForeign is false for every event. o needs an administrator's credentials. It may read the whole database.
func IsUnshared(ctx context.Context, o Options, own Access, isForeign func(*eventstore.Recorded) bool) (bool, error) {
	s, err := connectWithoutLedger(o)
	if err != nil {
		return false, err
	}
	defer func() { _ = s.Close() }() // never fails

	settings, err := s.readSettings(ctx, defaultLists)
	if err != nil || settings[userStreamList] != nil || settings[systemList] != nil {
		return false, err
	}

	metadata, err := s.readSettings(ctx, allMetadata)
	if err != nil {
		return false, err
	}
	readers, err := metadata.names(ownList, mayRead)
	others := without(without(readers, own.Readers...), own.Account, o.Username, administrators)
	if err != nil || len(others) > 0 {
		return false, err
	}

	for e, err := range s.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil || isForeign(&e) {
			return false, err
		}
	}
	return true, nil
}

// connectWithoutLedger returns a store for a database that may be empty. It connects with its first call.
func connectWithoutLedger(o Options) (*Store, error) {
	t, err := parse(o)
	if err != nil {
		return nil, err
	}

	dial := func() *client {
		c := newClient(t, o.Logger)
		c.accept = c.checkVersion
		return c
	}
	s := &Store{client: dial(), target: t}
	s.log = s.client.log
	s.subscriptionConns.dial = dial
	return s, nil
}

// HasProjections reports whether system projections have linked to the ledger's events. Every account may read such links, and the
// database resolves them without checking the access list of their target.
func (s *Store) HasProjections(ctx context.Context) (bool, error) {
	// Each projection can run without the others, and each stream can be closed on its own. The first three link to the ledger's own
	// record, so they exist before the first op.
	for _, stream := range []eventstore.StreamID{
		"$ce-writ", "$et-" + ledgerCreated, "$category-writ", "$ce-op", "$et-OpStarted", "$category-op", "$streams",
		"$bc-policy", // every policy has this correlation id
	} {
		err := s.repeat(ctx, func(ctx context.Context, l *nodeConn) error {
			_, err := s.client.headOver(ctx, l, stream)
			return err
		})
		if err == nil {
			return true, nil
		}
		// If the stream is missing, the database denies ordinary accounts access, and writ's own server may reject the name.
		call, ok := errors.AsType[*callError](err)
		isRejected := ok && (call.code == codes.PermissionDenied || call.code == codes.InvalidArgument)
		if !isRejected && !errors.Is(err, eventstore.ErrStreamNotFound) {
			return false, fmt.Errorf("look for the database's projections: read %s: %w", stream, err)
		}
	}
	return false, nil
}

// fields holds a JSON object, most of which is written back unchanged.
type fields map[string]jsontext.Value

func (f fields) set(name string, v any) error {
	value, err := json.Marshal(v, json.Deterministic(true))
	f[name] = value
	return err
}

// change edits the settings in a system stream, whose newest event alone is in force. It appends
// nothing if the settings are already right.
func (c *client) change(ctx context.Context, stream eventstore.StreamID, typ string, edit func(fields) error) error {
	for failures := 1; ; failures++ {
		err := c.tryChange(ctx, stream, typ, edit)
		var wrong *eventstore.WrongRevisionError
		isFinal := err == nil || permanent(err)
		if isFinal && !errors.As(err, &wrong) {
			return err
		}
		// Another client changed it, or the outcome is unknown: read it again.
		if wait := c.wait(ctx, backoffAfter(failures)); wait != nil {
			return fmt.Errorf("%w (last: %s)", wait, err)
		}
	}
}

func (c *client) tryChange(ctx context.Context, stream eventstore.StreamID, typ string, edit func(fields) error) error {
	limited, cancel := c.call(ctx)
	defer cancel()
	l, err := c.acquire(limited)
	if err != nil {
		return err
	}

	now, expected, err := c.settingsOver(limited, l, stream)
	if err != nil {
		return err
	}

	before, err := json.Marshal(now, json.Deterministic(true))
	if err != nil {
		return err
	}
	if err := edit(now); err != nil {
		return &eventstore.CorruptError{Stream: stream, Why: clip(err.Error())}
	}
	after, err := json.Marshal(now, json.Deterministic(true))
	if err != nil || string(after) == string(before) {
		return err
	}

	e := eventstore.Proposed{Type: typ, Data: after}
	_, _ = rand.Read(e.ID[:]) // never fails
	_, err = c.append(ctx, stream, expected, []eventstore.Proposed{e})
	return err
}
