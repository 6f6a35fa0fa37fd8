// Package appliedkeys lists the nonces that have run or can't run any more, newest first.
//
// The view lags behind the ledger. A nonce that it lacks may have run, so nothing is launched
// because of it: that decision reads the op's own stream.
package appliedkeys

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// MaxLimit is the largest page size.
const MaxLimit = 500

// An Entry is a spent nonce, or one whose stream is corrupt.
type Entry struct {
	Nonce op.Nonce
	// State is the op's last: succeeded, failed with an effect, or voided. If Corrupt is set, it
	// is the last that could be decoded.
	State   op.State
	OpID    string    // of the newest attempt; empty if there was none
	Attempt int       // the number of attempts
	At      time.Time // when the op entered its state
	// Corrupt is why writ can't have written the stream. Such an op never runs.
	Corrupt string
}

// Applied reports whether the op has taken effect.
func (e Entry) Applied() bool { return e.State == op.StateSucceeded && e.Corrupt == "" }

// A Page is part of the list.
type Page struct {
	Entries []Entry
	// Next is where the list continues; zero at its end.
	Next eventstore.Position
	// Lag is the progress of the view. The page is at least that recent.
	Lag projections.Lag
}

// Keys reads the view.
type Keys struct{ view *projections.Runner }

// New returns the keys of a view whose projection is View.
func New(view *projections.Runner) *Keys { return &Keys{view: view} }

// List returns a page that begins after the position of the previous page's Next, or with the
// newest entry if that is zero.
func (k *Keys) List(ctx context.Context, after eventstore.Position, limit int) (page Page, err error) {
	if limit < 1 || limit > MaxLimit {
		return Page{}, fmt.Errorf("list applied keys: limit %d is not within 1 to %d", limit, MaxLimit)
	}
	from := byEnd
	if after != 0 {
		from = endKey(after - 1)
	}
	page.Lag = k.view.Lag() // before the snapshot, which is then at least as recent
	err = k.view.Read(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		var last eventstore.Position
		for e, err := range view.ScanFrom(ctx, byEnd, from) {
			if err != nil {
				return err
			}
			if len(page.Entries) == limit {
				page.Next = last
				return nil
			}
			n := op.Nonce(e.Value)
			data, found, err := view.Get(ctx, rows+string(n))
			if err == nil && !found {
				err = errors.New("the view lacks a row that it lists, rebuild the view")
			}
			var r row
			if err == nil {
				r, err = parse(data)
			}
			if err != nil {
				return err
			}
			page.Entries = append(page.Entries, Entry{
				Nonce: n, State: r.State, OpID: r.OpID, Attempt: r.Attempt, At: r.At, Corrupt: r.Corrupt,
			})
			last = r.Position
		}
		return nil
	})
	if err != nil {
		return Page{}, fmt.Errorf("list applied keys: %w", err)
	}
	return page, nil
}

// A row is what the view stores of an op, spent or not, to check its next event.
type row struct {
	projections.Track

	Position eventstore.Position `json:"position"` // of the newest event
	// Keyless ops have no signature. Their nonces aren't listed.
	Keyless bool `json:"keyless,omitzero"`
}

func (r row) listed() bool { return (r.State.Final() || r.Corrupt != "") && !r.Keyless }

// Keys: an op's row is stored by its nonce. The position of the event that spent a nonce leads to
// it, inverted so that the newest comes first.
const (
	rows  = "op/"
	byEnd = "end/"
)

func endKey(p eventstore.Position) string { return fmt.Sprintf("%s%016x", byEnd, ^uint64(p)) }

func parse(data []byte) (row, error) {
	var r row
	if err := op.Unmarshal(data, &r); err != nil {
		return row{}, fmt.Errorf("an entry of the view can't be read, rebuild the view: %w", err)
	}
	return r, nil
}

// View is the projection that builds the view.
type View struct{}

// Name implements [projections.Projection].
func (View) Name() string { return "appliedkeys" }

// Format implements [projections.Projection].
func (View) Format() int { return 2 }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter { return projections.OpStreams() }

// Apply implements [projections.Projection].
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	key := projections.Key(e.Stream)
	var r row
	data, found, err := view.Get(ctx, rows+key)
	if err == nil && found {
		r, err = parse(data)
	}
	if err != nil || r.Corrupt != "" {
		return err
	}
	if r.listed() { // an event after the end shows that the stream is corrupt
		view.Delete(endKey(r.Position))
	}
	var event op.Event
	r.Track, event = r.Follow(e)
	if started, ok := event.(*op.Started); ok {
		r.Keyless = started.Keyless
	}
	r.Position = e.Position
	if data, err = op.Marshal(r); err != nil {
		return err
	}
	view.Set(rows+key, data)
	if _, ok := op.NonceOfStream(string(e.Stream)); ok && r.listed() {
		view.Set(endKey(r.Position), []byte(key))
	}
	return nil
}
