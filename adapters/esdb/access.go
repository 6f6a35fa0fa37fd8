package esdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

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

// Allow permits an account to read $all, which by default only administrators may. o needs an
// administrator's credentials. If exclusive is set, all other accounts except administrators lose access
// to streams whose names don't begin with $, unless the stream has its own access list. Other settings in
// these lists are kept.
func Allow(ctx context.Context, o Options, account string, exclusive bool) error {
	t, err := parse(o)
	if err != nil {
		return err
	}
	c := newClient(t, o.Logger)
	c.accept = c.checkVersion
	defer c.close()

	if err := c.change(ctx, allMetadata, "$metadata", func(all fields) error { return all.allow("$acl", account) }); err != nil {
		return fmt.Errorf("allow %s to read $all: %w", account, err)
	}
	if !exclusive {
		return nil
	}

	if err := c.change(ctx, defaultLists, "settings", func(all fields) error {
		only, err := json.Marshal(account)
		if err != nil {
			return err
		}
		list := fields{}
		for _, right := range []string{"$r", "$w", "$d", "$mr", "$mw"} {
			list[right] = only
		}
		return all.set("$userStreamAcl", list)
	}); err != nil {
		return fmt.Errorf("restrict access to %s: %w", account, err)
	}
	return nil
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

// allow adds an account to the readers in an access list.
func (f fields) allow(list, account string) error {
	acl := fields{}
	if f[list] != nil {
		if err := json.Unmarshal(f[list], &acl); err != nil {
			return fmt.Errorf("its %s is not an access list: %w", list, err)
		}
	}

	var readers []string
	if given := acl["$r"]; given.Kind() == '"' {
		readers = make([]string, 1)
		if err := json.Unmarshal(given, &readers[0]); err != nil {
			return err
		}
	} else if given != nil {
		if err := json.Unmarshal(given, &readers); err != nil {
			return err
		}
	}

	if !slices.Contains(readers, account) {
		readers = append(readers, account)
	}
	if err := acl.set("$r", readers); err != nil {
		return err
	}
	return f.set(list, acl)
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

	expected, now := eventstore.NoStream(), fields{}
	head, err := c.headOver(limited, l, stream)
	switch {
	case errors.Is(err, eventstore.ErrStreamNotFound):
	case err != nil:
		return err
	default:
		expected = eventstore.At(head.Revision)
		if err := json.Unmarshal(head.Data, &now); err != nil {
			return &eventstore.CorruptError{Stream: stream, Why: "its newest event is not a JSON object: " + clip(err.Error())}
		}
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
