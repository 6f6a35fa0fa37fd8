package esdb

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/serverfeatures"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/shared"
	"github.com/go-json-experiment/json"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// LedgerStream holds the ledger's own record, as its first event. Callers can't read or write it.
	LedgerStream eventstore.StreamID = "writ-ledger"

	// ledgerCreated is the type of that event.
	ledgerCreated = "LedgerCreated"

	// oldestMajor is the first server version whose subscriptions report that they have caught up.
	oldestMajor = 23
)

// An identity is the data of the ledger's own record. It has the format in which the ledger was created, and never changes.
type identity struct {
	Format       int    `json:"format"`
	OldestWriter int    `json:"oldest_writer"`
	Ledger       string `json:"ledger"`
	Store        string `json:"store"` // identifies this copy of the ledger
	// Copy means that the ledger is unfinished until copyFinished follows. It is part of the record, so no crash can separate the two.
	Copy bool `json:"copy,omitzero"`
}

var sixteenHex = regexp.MustCompile(`^[0-9a-f]{16}$`)

func (id identity) check() error {
	switch {
	case id.OldestWriter > eventstore.Format:
		return &eventstore.NewerFormatError{Format: id.OldestWriter}
	case id.Format < 1 || !sixteenHex.MatchString(id.Ledger) || !sixteenHex.MatchString(id.Store):
		return &eventstore.CorruptError{Stream: LedgerStream, Why: "revision 0 is not the record of a ledger"}
	}
	return nil
}

// ErrExists means that the database already holds a ledger.
var ErrExists = errors.New("the database holds a ledger already")

// ErrNoLedger means that the database has answered, and holds no ledger.
var ErrNoLedger = errors.New("the database holds no ledger: create one with writ init")

// Create creates a ledger by appending its record, the first event of [LedgerStream]. When it returns nil,
// the ledger is durable. If the database already holds a ledger, it returns ErrExists. After any other
// error the ledger may exist: try [Open].
func Create(ctx context.Context, o Options, ledger eventstore.LedgerID) error {
	refuse := func(err error) error { return fmt.Errorf("create ledger %s: %w", ledger, err) }
	if !sixteenHex.MatchString(string(ledger)) {
		return refuse(errors.New("the id must be 16 lower-case hex digits"))
	}
	t, err := parse(o)
	if err != nil {
		return refuse(err)
	}
	var store [8]byte
	_, _ = rand.Read(store[:]) // never fails
	data, err := json.Marshal(identity{
		Format: eventstore.Format, OldestWriter: eventstore.Format,
		Ledger: string(ledger), Store: hex.EncodeToString(store[:]), Copy: o.Unfinished,
	})
	if err != nil {
		return refuse(err)
	}
	id := sha256.Sum256(data)
	record := eventstore.Proposed{ID: eventstore.EventID(id[:16]), Type: ledgerCreated, Data: data}

	c := newClient(t, o.Logger)
	c.accept = c.checkVersion
	defer c.close()
	for failures := 1; ; failures++ {
		_, err := c.append(ctx, LedgerStream, eventstore.NoStream(), []eventstore.Proposed{record})
		var wrong *eventstore.WrongRevisionError
		switch {
		case err == nil:
			return nil
		case errors.As(err, &wrong):
			return refuse(fmt.Errorf("%s: %w", t, ErrExists))
		case permanent(err) && !errors.Is(err, errTimeout):
			return refuse(err)
		}
		// The outcome is unknown: repeat the same event until the answer is definite.
		if wait := c.wait(ctx, backoffAfter(failures)); wait != nil {
			return refuse(fmt.Errorf("%w (last: %s)", wait, err))
		}
	}
}

// checkVersion rejects servers that are too old.
func (c *client) checkVersion(ctx context.Context, l *nodeConn) error {
	got, err := serverfeatures.NewServerFeaturesClient(l.conn).GetSupportedMethods(ctx, &shared.Empty{})
	switch status.Code(err) {
	case codes.OK:
	case codes.Unimplemented, codes.NotFound:
		return fmt.Errorf("the server is older than EventStoreDB %d", oldestMajor)
	default:
		if ctx.Err() != nil {
			return contextError(ctx)
		}
		return c.target.callErrorOf(err)
	}
	l.sawMessage()
	version := got.GetEventStoreServerVersion()
	major, _, _ := strings.Cut(version, ".")
	n, err := strconv.Atoi(major)
	if err != nil {
		return invalidReply("version %q", clip(version))
	}
	if n < oldestMajor {
		return fmt.Errorf("the server is EventStoreDB %s: at least %d.10 is needed", clip(version), oldestMajor)
	}
	return nil
}

// readIdentity reads the ledger's own record.
func (c *client) readIdentity(ctx context.Context, l *nodeConn) (identity, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	page, err := c.pageOver(ctx, l, LedgerStream, 0, 1)
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return identity{}, ErrNoLedger
	}
	if err != nil {
		return identity{}, err
	}
	e := page.events[0] // pageOver never returns an empty page from revision 0
	if e.Type != ledgerCreated {
		return identity{}, &eventstore.CorruptError{
			Stream: LedgerStream, Why: fmt.Sprintf("revision 0 is %.60q, not %s", e.Type, ledgerCreated),
		}
	}
	var id identity
	if err := json.Unmarshal(e.Data, &id); err != nil {
		return identity{}, &eventstore.CorruptError{Stream: LedgerStream, Why: fmt.Sprintf("revision 0: %s", clip(err.Error()))}
	}
	return id, id.check()
}
