package leader

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// DetectorConfig configures a Detector. All fields are required.
type DetectorConfig struct {
	Detection
	Store       eventstore.Store
	Audience    string // when this process started
	Clock       journal.Clock
	Log         *slog.Logger
	Suspension  *Suspension
	SaveTimeout time.Duration // of a mark, and of an append

	// InDatabase means that a read may come from an old state. The detector then calls ProveCurrent, as Identity.
	InDatabase bool
	Identity   journal.Identity
}

// A Detector suspends launching if the ledger or the clock was set back. Its methods may be called
// concurrently, except SaveMark.
type Detector struct {
	cfg     DetectorConfig
	running context.Context //nolint:containedctx // the life of the engine

	mu       sync.Mutex // guards what follows
	earliest time.Time  // of the newest event: Now returns nothing earlier
	agreed   time.Time  // what earliest was when the host last agreed with the clock
	accepted bool       // people have accepted a clock that is before earliest
	newest   Mark       // of the newest event that this process knows
	saved    Mark       // the newest one in the MarkStore
	tried    Mark       // the last one that was to be saved
	unsaved  error      // why the mark could not be saved the last time
	compared bool       // the ledger was compared with its mark
	askedAt  time.Time  // when the last complete comparison with the host's credentials began
}

// NewDetector returns a detector that works until running ends.
func NewDetector(running context.Context, cfg DetectorConfig) *Detector {
	return &Detector{cfg: cfg, running: running}
}

// Watch returns the store, with appends that advance the mark.
func (d *Detector) Watch(s eventstore.Store) eventstore.Store { return watchedStore{s, d} }

type watchedStore struct {
	eventstore.Store
	detector *Detector
}

// Append implements eventstore.Appender.
func (w watchedStore) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	got, err := w.Store.Append(ctx, stream, expected, events...)
	if err == nil && len(events) > 0 {
		w.detector.noteAppend(got.Position, events[len(events)-1].ID)
	}
	return got, err
}

func (d *Detector) noteAppend(p eventstore.Position, id eventstore.EventID) {
	now := d.cfg.Clock.Now().Round(0)
	d.mu.Lock()
	defer d.mu.Unlock()

	if p > d.newest.Position || d.newest.Ledger == "" {
		d.newest = Mark{Ledger: d.cfg.Store.LedgerID(), Position: p, Event: id}
	}
	if now.After(d.earliest) && !d.cfg.Suspension.Any(ClockSkew) {
		d.earliest = now
	}
}

// A Detection configures how rollbacks are detected. Checks that are nil are skipped.
type Detection struct {
	// HighWater keeps the ledger's high-water mark.
	HighWater MarkStore
	// Foreign returns credentials of attempts that the host remembers and this ledger lacks.
	Foreign func(context.Context) ([]string, error)
	// Register is the host's memory of attempts, from which recovery removes what is no longer needed.
	// Announced returns where this ledger announced a credential, if it did.
	Register  host.Register
	Announced func(ctx context.Context, credential string) (Announcement, bool, error)
	// HostFull returns why the host has no room for more credentials.
	HostFull func(context.Context) error
	// HostTime returns the host's time.
	HostTime func(context.Context) (time.Time, error)
	// Shared means that instances on other machines use this ledger, too, each with its own MarkStore. So an instance without a
	// mark is new, and isn't running on a copy of the ledger.
	Shared bool
	// CheckSpace fails once the ledger only has room to finish running ops.
	CheckSpace func() error
	// Checked gets the result of each comparison with the host, and Swept that of each cleanup of the Register.
	Checked, Swept func(error)

	// Skew is the maximum clock skew between service and host; 0 means 30 s.
	Skew time.Duration
	// Every is the time between two checks; 0 means a minute.
	Every time.Duration
}

// WithDefaults returns the detection with its times set.
func (d Detection) WithDefaults() Detection {
	if d.Checked == nil {
		d.Checked = func(error) {}
	}
	if d.Skew == 0 {
		d.Skew = 30 * time.Second
	}
	if d.Every == 0 {
		d.Every = time.Minute
	}
	return d
}

// An Announcement is where the ledger announced a credential.
type Announcement struct {
	// Nonce is the op's; empty if people accepted the credential as lost.
	Nonce op.Nonce
	// Position orders announcements, which their times don't do reliably.
	Position eventstore.Position
}
