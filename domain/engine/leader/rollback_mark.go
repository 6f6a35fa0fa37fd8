package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A MarkStore keeps a ledger's high-water mark elsewhere, so that both aren't lost or restored together. Its
// methods aren't called concurrently.
type MarkStore interface {
	// Seen returns the last mark, if there is one.
	Seen(ctx context.Context) (Mark, bool, error)
	// Keep replaces the mark durably. After an error, either mark may be there.
	Keep(ctx context.Context, m Mark) error
}

// A Mark is a high-water mark: this event was in the ledger.
type Mark struct {
	Ledger   eventstore.LedgerID
	Position eventstore.Position
	Event    eventstore.EventID
	At       time.Time // the latest trusted time: the next start launches nothing while its clock is before it
}

// compareTimeout bounds reading from the mark to the ledger's end.
const compareTimeout = 10 * time.Minute

// compareWithMark compares the ledger with its mark, and its audience with this process's. It fails if it can't.
func (d *Detector) compareWithMark(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()

	if err := d.suspendIfOld(ctx, d.compareOnce); !d.cfg.Suspension.barsLedger() {
		return err
	}
	return nil
}

// suspendIfOld runs a comparison, and returns its error. It halts launching for good if that shows an old copy. If an old read could
// explain the result, a second comparison with a current read decides.
func (d *Detector) suspendIfOld(ctx context.Context, compare func(context.Context) error) error {
	err := compare(ctx)
	if old, ok := errors.AsType[*oldLedgerError](err); ok && old.missing && d.cfg.InDatabase {
		if unproven := d.proveCurrent(ctx); unproven != nil {
			return unproven
		}
		err = compare(ctx)
	}

	if closed, ok := errors.AsType[*ClosedError](err); ok {
		d.cfg.Suspension.Suspend(OldLedger, closed)
	}
	if newer, ok := errors.AsType[*eventstore.NewerFormatError](err); ok {
		d.cfg.Suspension.Suspend(NewerFormat, newer)
	}
	if old, ok := errors.AsType[*oldLedgerError](err); ok {
		d.cfg.Suspension.Suspend(OldLedger, old)
	}
	return err
}

func (d *Detector) compareOnce(ctx context.Context) error {
	provenance, err := ReadProvenance(ctx, d.cfg.Store)
	if err != nil {
		return fmt.Errorf("find out what the ledger says about itself: %w", err)
	}
	if provenance.Audience != d.cfg.Audience {
		return &oldLedgerError{
			why: fmt.Sprintf("the ledger's audience is %s by now, this process was started for %s: a rollback was accepted",
				provenance.Audience, d.cfg.Audience),
			advice: "Start the service again", missing: true, accepted: true,
		}
	}

	if d.cfg.HighWater == nil {
		return nil
	}
	seen, ok, err := d.cfg.HighWater.Seen(ctx)
	if err != nil {
		return fmt.Errorf("read the high-water mark: %w", err)
	}

	from := seen
	if !ok && d.cfg.Shared {
		if from, ok, err = d.unsavedMark(ctx); err != nil {
			return fmt.Errorf("begin a high-water mark: %w", err)
		}
	}

	found, err := d.readFromMark(ctx, from, ok)
	if err != nil {
		return fmt.Errorf("compare the ledger with its high-water mark: %w", err)
	}

	d.advance(found)

	d.mu.Lock()
	defer d.mu.Unlock()
	d.saved = seen
	d.compared = true
	if seen.At.After(d.agreed) {
		d.agreed = seen.At
	}
	return nil
}

// unsavedMark returns the mark of an instance that has saved none yet, and begins one if necessary. It returns false if no instance
// has ever led: the first takeover begins the mark then.
func (d *Detector) unsavedMark(ctx context.Context) (Mark, bool, error) {
	d.mu.Lock()
	m := d.newest
	m.At = d.earliest
	d.mu.Unlock()
	if m.Ledger != "" {
		return m, true, nil
	}

	end, err := d.findEnd(ctx)
	if err != nil || end.mark.Ledger == "" {
		return Mark{}, false, err
	}

	d.cfg.Log.Warn("this instance has no high-water mark of the ledger yet, and begins one")
	d.advance(end)
	m = end.mark
	m.At = end.at
	return m, true, nil
}

// findEnd returns an event at the ledger's end, with the leader's latest time. It returns the zero value if no instance has ever led.
//
// It appends that event. The newest one on record may be the database's own, which can expire, and would then look like a rollback.
func (d *Detector) findEnd(ctx context.Context) (ledgerEnd, error) {
	agent := d.cfg.Identity.Site.Agent
	takeover, err := d.cfg.Store.Head(ctx, eventstore.StreamID(op.AgentStream(agent)))
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		return ledgerEnd{}, nil
	}
	if err != nil {
		return ledgerEnd{}, err
	}

	if err := d.proveCurrent(ctx); err != nil {
		return ledgerEnd{}, err
	}

	end := ledgerEnd{mark: Mark{Ledger: d.cfg.Store.LedgerID()}}
	end.include(takeover)
	for _, stream := range []string{op.AliveStream(agent), op.StandbyPrefix + agent} {
		switch head, err := d.cfg.Store.Head(ctx, eventstore.StreamID(stream)); {
		case err == nil:
			end.include(head)
		case !errors.Is(err, eventstore.ErrStreamNotFound):
			return ledgerEnd{}, err
		}
	}
	return end, nil
}

// advance notes the newest event and the latest time that a read has found.
func (d *Detector) advance(found ledgerEnd) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if found.mark.Position > d.newest.Position {
		d.newest = found.mark
	}
	if found.at.After(d.earliest) {
		d.earliest = found.at
	}
}

// PassedMark reports whether the ledger was compared with its mark, and isn't known to be an old copy or too new.
func (d *Detector) PassedMark() bool {
	d.mu.Lock()
	compared := d.compared || d.cfg.HighWater == nil
	d.mu.Unlock()

	return compared && !d.cfg.Suspension.barsLedger()
}

// CheckMark returns an error if a ledger's high-water mark shows that it may be an old copy. It is for commands: a service has
// a [Detector]. Only HighWater and Shared of the detection are used.
func CheckMark(ctx context.Context, store eventstore.Store, detection Detection) error {
	seen, marked, err := detection.HighWater.Seen(ctx)
	if err != nil {
		return fmt.Errorf("read the high-water mark: %w", err)
	}

	d := NewDetector(ctx, DetectorConfig{Detection: detection, Store: store, Log: slog.New(slog.DiscardHandler)})
	_, err = d.readFromMark(ctx, seen, marked)
	return err
}

// An oldLedgerError says why the ledger may be an old copy.
type oldLedgerError struct {
	why, advice string
	missing     bool // the cause may be an event that a read has missed
	accepted    bool // people have already accepted the rollback
}

// MissedAcceptance reports whether an instance has halted because it has missed a rollback that people accepted. Such an error names
// both its cause and all steps to take.
func MissedAcceptance(err error) bool {
	old, ok := errors.AsType[*oldLedgerError](err)
	return ok && old.accepted
}

func (o *oldLedgerError) Error() string { return o.why + ". " + o.advice }

const (
	adviceForOldCopy = "Writs that were spent may be unknown to it. Put the newest copy back; or, if there is none, " +
		"run writ store accept-rollback, which makes every writ void that was signed so far"

	// adviceAfterAcceptance is for an instance that has missed a rollback, which people accepted at another one.
	adviceAfterAcceptance = "Don't accept it again. Stop this instance, copy the policy file from the machine that accepted it, " +
		"delete what store.high_water and store.views point to, and start the instance"
)

type ledgerEnd struct {
	mark Mark
	at   time.Time // the latest of the mark's, and of the engine's events after it
}

// engineStreams have the times that the clock is compared with. Other streams are also written while the engine has stopped for
// a wrong clock. A notice dated in the future would otherwise stop launching until that time, even after a restart.
var engineStreams = eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.GateStream(""), op.AgentStream(""), op.AliveStream("")}}

// include skips the events of other programs in a shared database. Those can be deleted, which would look like a rollback.
func (x *ledgerEnd) include(rec eventstore.Recorded) {
	if tail, err := op.TailAfter(journal.RecordOf(rec)); err != nil || tail.Chain == (op.Digest{}) {
		return
	}

	x.mark.Position = rec.Position
	x.mark.Event = rec.ID
	if at, ok := op.TimeOf(rec.Data); ok && at.After(x.at) && engineStreams.Passes(rec.Stream) {
		x.at = at
	}
}

// readFromMark looks for the marked event, and reads the few events after it.
func (d *Detector) readFromMark(ctx context.Context, seen Mark, marked bool) (ledgerEnd, error) {
	found := ledgerEnd{mark: seen, at: seen.At}
	var after eventstore.Cursor
	if marked {
		if err := d.findMarked(ctx, seen); err != nil {
			return found, err
		}
		after = cursorAfter(seen.Position)
	}

	for rec, err := range d.cfg.Store.ReadAll(ctx, after, eventstore.Filter{}) {
		if err != nil {
			return found, err
		}
		if !marked && d.cfg.Shared {
			return found, nil
		}
		if !marked {
			return found, &oldLedgerError{
				why: "the ledger has events, but no high-water mark of it is kept here: it may be a copy", advice: adviceForOldCopy,
			}
		}
		found.include(rec)
	}
	return found, nil
}

// cursorAfter allows position 0, which marks an empty ledger.
func cursorAfter(p eventstore.Position) eventstore.Cursor {
	if p == 0 {
		return eventstore.Cursor{}
	}
	return eventstore.After(p)
}

// findMarked returns an error unless the ledger has the marked event.
func (d *Detector) findMarked(ctx context.Context, seen Mark) error {
	if ledger := d.cfg.Store.LedgerID(); seen.Ledger != ledger {
		return &oldLedgerError{
			why: fmt.Sprintf("the high-water mark is that of ledger %s, this is ledger %s", seen.Ledger, ledger), advice: adviceForOldCopy,
		}
	}
	if seen.Position == 0 {
		return nil
	}

	rec, err := d.cfg.Store.EventFrom(ctx, seen.Position)
	isAnother := err == nil && (rec.Position != seen.Position || rec.ID != seen.Event)
	if isAnother || errors.Is(err, eventstore.ErrNoEvent) {
		return d.explainMissing(ctx, seen)
	}
	return err
}

// explainMissing returns the error for a ledger that lacks the marked event.
func (d *Detector) explainMissing(ctx context.Context, seen Mark) error {
	why := fmt.Sprintf("the ledger does not have the event that was on record at position %d on %s",
		seen.Position, seen.At.UTC().Format(time.RFC3339))

	// Only the advice depends on these times. The instance halts either way.
	if d.cfg.Shared {
		if accepted := lastAcceptance(ctx, d.cfg.Store); accepted.After(seen.At) {
			why += ", and people have already accepted that rollback on " + accepted.UTC().Format(time.RFC3339)
			return &oldLedgerError{why: why, advice: adviceAfterAcceptance, missing: true, accepted: true}
		}
	}
	return &oldLedgerError{why: why + ": it is an old copy, or another one", advice: adviceForOldCopy, missing: true}
}

// lastAcceptance returns when people last accepted a rollback, or the zero time if that isn't known.
func lastAcceptance(ctx context.Context, store eventstore.Reader) time.Time {
	var accepted op.RollbackAccepted
	if head, err := store.Head(ctx, op.LedgerStream); err == nil {
		_ = op.Unmarshal(head.Data, &accepted) // ReadProvenance reports damage
	}
	return accepted.At
}

// SaveMark saves the mark. A rollback could hide events since the last call, but the host's credentials reveal
// attempts among them.
func (d *Detector) SaveMark() {
	d.mu.Lock()
	m := d.newest
	m.At = d.earliest.UTC()
	if d.accepted {
		m.At = d.cfg.Clock.Now().UTC()
	}
	saved := d.saved
	tried := d.tried
	compared := d.compared
	lastErr := d.unsaved
	d.mu.Unlock()

	// Without a comparison, or in doubt, the mark must stay as a witness for the next process. Doubts are
	// checked after the mark was read, so that none of that time is missed.
	mayBeOldCopy := !compared || d.cfg.Suspension.MayBeOldCopy()
	upToDate := m.Position == saved.Position && m.At.Equal(saved.At) && saved.Ledger != ""
	nothingToSave := m.Ledger == "" || upToDate
	if d.cfg.HighWater == nil || mayBeOldCopy || nothingToSave {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(d.running), d.cfg.SaveTimeout)
	defer cancel()
	now, err := d.replaceMark(ctx, m, saved, tried)

	d.mu.Lock()
	d.unsaved = err
	if err == nil {
		d.saved = now
	}
	d.mu.Unlock()

	switch {
	case err != nil && lastErr == nil:
		d.cfg.Log.Error("the high-water mark can't be saved; an old copy of the ledger may be noticed late", "err", err)
	case err == nil && lastErr != nil:
		d.cfg.Log.Info("the high-water mark is saved again")
	}
}

// Unsaved returns why the last attempt to save the mark failed, or nil.
func (d *Detector) Unsaved() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unsaved
}

// replaceMark replaces the saved mark by m, and returns the one that is there afterwards.
func (d *Detector) replaceMark(ctx context.Context, m, saved, tried Mark) (Mark, error) {
	same := func(a, b Mark) bool { return a.Ledger == b.Ledger && a.Position == b.Position && a.Event == b.Event }
	seen, ok, err := d.cfg.HighWater.Seen(ctx)
	if err != nil {
		return Mark{}, err
	}

	if ok && !same(seen, saved) && !same(seen, tried) {
		// Another process has written the mark. If it isn't from this ledger, this machine may have been
		// rolled back while it ran.
		err := d.suspendIfOld(ctx, func(ctx context.Context) error {
			_, err := d.readFromMark(ctx, seen, true)
			return err
		})
		if err != nil {
			return Mark{}, fmt.Errorf("another process has written it, so it is left as it is: %w", err)
		}
		if seen.Position >= m.Position {
			return seen, nil
		}
	}

	// Before the write, which can take effect although it fails. The next call must recognise that mark as its own.
	d.mu.Lock()
	d.tried = m
	d.mu.Unlock()
	return m, d.cfg.HighWater.Keep(ctx, m)
}
