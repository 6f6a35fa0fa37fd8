// Package ledger creates, opens, copies and backs up the configured ledger.
package ledger

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/internal/durable"
)

// A Ledger is an open event store.
type Ledger struct {
	eventstore.Store
	// StoreName identifies the store in cursors and checkpoints, which are invalid in other stores.
	StoreName string
	// Embedded is the store if it is in a local folder, or nil.
	Embedded *pebblestore.Store
	// Health returns an error if the store is unusable or damaged.
	Health func(context.Context) error
	close  func() error
}

var _, _ eventstore.Stepper = (*Ledger)(nil), (*pebblestore.Store)(nil)

// Step implements [eventstore.Stepper] if the store does.
func (l *Ledger) Step(after eventstore.Cursor) (eventstore.Cursor, bool) {
	if s, can := l.Store.(eventstore.Stepper); can {
		return s.Step(after)
	}
	return after, false
}

// Close closes the store.
func (l *Ledger) Close() error { return l.close() }

// EmbeddedName is the StoreName of embedded ledgers.
const EmbeddedName = "pebble"

// OpenEmbedded opens a ledger in a folder. reserve is the disk space to keep free.
func OpenEmbedded(dir string, reserve config.ByteSize, log *slog.Logger) (*Ledger, error) {
	return openEmbedded(dir, pebblestore.Options{Logger: log, Reserve: uint64(reserve)})
}

func openEmbedded(dir string, o pebblestore.Options) (*Ledger, error) {
	store, err := pebblestore.Open(dir, o)
	if err != nil {
		return nil, err
	}
	return &Ledger{
		Store:     store,
		StoreName: EmbeddedName,
		Embedded:  store,
		close:     store.Close,
		Health:    func(context.Context) error { return store.HaltReason() },
	}, nil
}

// A Database is an event store that instances share.
type Database interface {
	eventstore.Store
	Name() string
	Health(context.Context) error
	Close() error
}

// OpenDatabase connects to a database. Only tests replace it.
var OpenDatabase = func(ctx context.Context, o esdb.Options) (Database, error) { return esdb.Open(ctx, o) }

// Open opens the configured ledger. It rejects a newer format, and the target of an unfinished move.
func Open(ctx context.Context, c *config.Config, log *slog.Logger) (*Ledger, error) {
	return open(ctx, c, log, false)
}

func open(ctx context.Context, c *config.Config, log *slog.Logger, unfinished bool) (*Ledger, error) {
	if !c.Store.Remote() {
		o := pebblestore.Options{Logger: log, Reserve: uint64(c.Limits.DiskReserve), Unfinished: unfinished}
		return openEmbedded(c.Store.Embedded.Path, o)
	}

	o, err := DatabaseOptions(c.Store.EventStoreDB, log)
	if err != nil {
		return nil, err
	}
	o.Unfinished = unfinished
	store, err := OpenDatabase(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("store.eventstoredb: %w", err)
	}

	if err := checkFormat(ctx, store); err != nil { // an embedded store has its format in the marker
		return nil, errors.Join(fmt.Errorf("store.eventstoredb: %w", err), store.Close())
	}
	return &Ledger{Store: store, StoreName: store.Name(), close: store.Close, Health: store.Health}, nil
}

// ExistsIn reports whether a database holds a ledger, even an unfinished one.
func ExistsIn(ctx context.Context, db config.EventStoreDB) (bool, error) {
	id, err := IDIn(ctx, db)
	return id != "", err
}

// IDIn returns the id of the ledger in a database, even of an unfinished one. It is empty if there is none.
func IDIn(ctx context.Context, db config.EventStoreDB) (eventstore.LedgerID, error) {
	o, err := DatabaseOptions(db, nil)
	if err != nil {
		return "", err
	}
	o.Unfinished = true
	store, err := OpenDatabase(ctx, o)
	if errors.Is(err, esdb.ErrNoLedger) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return store.LedgerID(), store.Close()
}

// How long a service waits for a database that is started with it.
const (
	databaseTimeout       = time.Minute
	databaseRetryInterval = 2 * time.Second
)

// Await is like Open, but retries, because a service may start before its database.
func Await(ctx context.Context, c *config.Config, log *slog.Logger) (*Ledger, error) {
	if !c.Store.Remote() {
		return Open(ctx, c, log)
	}
	for waited := time.Duration(0); ; waited += databaseRetryInterval {
		l, err := Open(ctx, c, log)
		if err == nil || IsUnfinished(err) || IsNewer(err) || waited >= databaseTimeout {
			return l, err
		}
		log.Warn("the database can't be used yet, trying again", "err", err)
		if wait := (clock.System{}).Wait(ctx, databaseRetryInterval); wait != nil {
			return nil, errors.Join(err, wait)
		}
	}
}

// DatabaseOptions returns the connection settings of a database, including the password.
func DatabaseOptions(e config.EventStoreDB, log *slog.Logger) (esdb.Options, error) {
	o := esdb.Options{Connection: esdb.Secret(e.Connection), Username: e.Username, Logger: log}
	if e.PasswordFile == "" {
		return o, nil
	}

	o.PasswordSource = passwordFile(e.PasswordFile)
	password, err := o.PasswordSource.ReadPassword()
	if err != nil {
		return o, fmt.Errorf("store.eventstoredb.password_file: %w", err)
	}
	o.Password = password
	return o, nil
}

// A passwordFile is the path of a file with a password.
type passwordFile string

// ReadPassword implements [esdb.PasswordSource].
func (path passwordFile) ReadPassword() (esdb.Secret, error) {
	password, err := files.ReadSecret(string(path))
	return esdb.Secret(password), err
}

// wholeCache is the store's cache for reading a whole ledger. Events aren't stored in the order of
// reading, so the index should fit in memory.
const wholeCache = 64 << 20

// OpenWhole opens the ledger in a folder for reading it completely.
func OpenWhole(dir string) (*pebblestore.Store, error) {
	s, err := pebblestore.Open(dir, pebblestore.Options{CacheBytes: wholeCache})
	if errors.Is(err, syscall.EAGAIN) { // locked
		return nil, fmt.Errorf("%w. While the service runs, leave --store out, or read a backup or an export of it", err)
	}
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil, fmt.Errorf("%w. Opening a ledger writes to its folder: give --store a writable copy, or read an export", err)
	}
	if within := filepath.Join(dir, "ledger"); err != nil && files.Stat(within) != nil {
		return nil, fmt.Errorf("%w. Or is %s meant?", err, within)
	}
	return s, err
}

// Create creates the ledger in a folder or database.
func Create(ctx context.Context, dir string, id eventstore.LedgerID, db config.EventStoreDB) error {
	if db.Connection == "" {
		return CreateEmbedded(dir, config.DefaultHighWater(dir), id)
	}
	o, err := DatabaseOptions(db, nil)
	if err != nil {
		return err
	}

	// The mark comes first. After a crash or a lost reply, it shows that the database's ledger is this one.
	mark := config.DefaultHighWater(dir)
	if err := markEmpty(ctx, mark, id); err != nil {
		return err
	}

	err = createWithin(ctx, createTimeout, o, id)
	if errors.Is(err, esdb.ErrExists) {
		err = fmt.Errorf("%w: to add an instance, copy the files of another one (docs/high-availability.md, Add an instance)", err)
		err = errors.Join(err, durable.Remove(mark))
	}
	if err != nil {
		return fmt.Errorf("--eventstoredb: %w", err)
	}
	return nil
}

// createTimeout is how long a database may take to create a ledger.
const createTimeout = 30 * time.Second

func createWithin(ctx context.Context, timeout time.Duration, o esdb.Options, id eventstore.LedgerID) error {
	reach, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := esdb.Create(reach, o, id)
	if err != nil && reach.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("the database did not answer within %s: check that it is running at this address. %w", timeout, err)
	}
	return err
}

// CreateEmbedded creates an empty ledger and its high-water mark. The folder is private, because
// the ledger contains complete writs.
func CreateEmbedded(dir, highWater string, id eventstore.LedgerID) error {
	err := durable.CreateFolder(dir, func(folder string) error {
		if err := pebblestore.Create(folder, id, pebblestore.Options{}); err != nil {
			return err
		}
		return markEmpty(context.Background(), highWater, id) // before the ledger has its name, so that it never lacks a mark
	})
	if err != nil {
		return files.Error("make", dir, err)
	}
	return nil
}

func markEmpty(ctx context.Context, highWater string, id eventstore.LedgerID) error {
	return highwater.At(highWater).Keep(ctx, leader.Mark{Ledger: id, At: clock.System{}.Now()})
}

// UnknownAttempts returns the attempts that the host remembers and the ledger has never announced.
// It adds the entries for events that the ledger lacks. It reads the whole ledger.
func UnknownAttempts(ctx context.Context, store eventstore.Store, ask func(known func(string) bool) ([]string, error)) ([]string, error) {
	strangers, err := ask(func(string) bool { return false })
	if err == nil {
		strangers, err = restore.Unwitnessed(ctx, store, strangers)
	}
	if err != nil || len(strangers) == 0 {
		return nil, err
	}
	for rec, err := range store.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		if rec.Type != op.TypeLaunching {
			continue
		}
		if e, err := op.Decode(rec.Type, rec.Data); err == nil {
			if l, ok := e.(*op.Launching); ok {
				strangers = slices.DeleteFunc(strangers, func(c string) bool { return c == l.Credential })
			}
		}
	}
	return strangers, nil
}

// A DiskSpace is the free and the reserved space on a ledger's disk.
type DiskSpace struct {
	Free    config.ByteSize
	Merging config.ByteSize // for compactions; without it appends eventually block
	Ends    config.ByteSize // for the last events of operations
}

// SpaceOf returns the disk space of a ledger, with a reserve for the last events of operations.
func SpaceOf(store *pebblestore.Store, ends config.ByteSize) (DiskSpace, error) {
	free, _, err := store.DiskSpace()
	if err != nil {
		return DiskSpace{}, err
	}
	merging, err := store.CompactionSpace()
	return DiskSpace{Free: config.ByteSize(free), Merging: config.ByteSize(merging), Ends: ends}, err
}

// Kept is the free space that starting an operation requires.
func (r DiskSpace) Kept() config.ByteSize { return r.Merging + r.Ends }

// Enough reports whether operations may start.
func (r DiskSpace) Enough() bool { return r.Free >= r.Kept() }

func (r DiskSpace) String() string {
	return fmt.Sprintf("%s free; %s must stay free to merge the ledger's tables, "+
		"and %s to record how ops end (limits.disk_reserve)", r.Free, r.Merging, r.Ends)
}

// What commands say if [esdb.Store.IsOpenToOthers] reports true.
const (
	OpenRisk   = "other accounts of the database can truncate the ledger, after which a writ could run again"
	OpenRemedy = "use a database of its own, and run writ store allow-account --alone (docs/security.md, A ledger in EventStoreDB)"
)

// What commands say if [esdb.Store.HasProjections] reports true.
const (
	ProjectionsRisk = "the database has system projections, so every account can read whole writs through streams such as " +
		"$ce-op and $et-OpStarted"
	ProjectionsRemedy = "create no account that you don't trust, or use a database without projections " +
		"(docs/security.md, A ledger in EventStoreDB)"
)
