// Package guests lists the guests that wait for the day of an op, in the recycle bin or outside it.
//
// [View] is the projection that builds it. It lags behind the ledger, so decisions read a guest's own stream.
package guests

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// A row is what the view stores of a guest.
type row struct {
	Guest bin.Guest `json:"guest"`
	// Corrupt: writ can't have written the stream. The row no longer changes.
	Corrupt bool `json:"corrupt,omitzero"`
}

// A row's key is its stream. Guests that are gone have their rows elsewhere, so that lists needn't read them.
const (
	present = "p"
	gone    = "g"
)

// View is the projection that builds the view.
type View struct{}

// Name implements [projections.Projection].
func (View) Name() string { return "guests" }

// Format implements [projections.Projection].
func (View) Format() int { return 4 }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{bin.StreamPrefix}}
}

// Apply implements [projections.Projection].
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	stream := string(e.Stream)
	if !bin.IsStream(stream) {
		return nil
	}
	r := row{Guest: bin.New(stream)}
	for _, key := range []string{present + stream, gone + stream} {
		stored, err := projections.Row[row](ctx, view, key)
		if err != nil {
			return err
		}
		if stored.Guest.Stream != "" {
			r = stored
			view.Delete(key)
			break
		}
	}
	if !r.Corrupt {
		event, err := bin.Decode(e.Type, e.Data)
		if err == nil {
			r.Guest, err = r.Guest.Apply(event)
		}
		r.Corrupt = err != nil
	}
	if r.Guest.State == bin.StateGone {
		view.SetValue(gone+stream, r)
	} else {
		view.SetValue(present+stream, r)
	}
	return nil
}

// A List reads the view. Its methods may be called concurrently with everything.
type List struct {
	view   *projections.Runner
	ledger eventstore.Reader
}

// New returns the list of a view whose projection is View. What the view lacks is read from the ledger.
func New(view *projections.Runner, ledger eventstore.Reader) *List {
	return &List{view: view, ledger: ledger}
}

// Streams returns at least the streams of all guests that need care at a time: those in the view, and all with events that the
// view doesn't have yet.
func (l *List) Streams(ctx context.Context, now time.Time) ([]string, error) {
	var all []string
	from, err := scan(ctx, l.view, func(r *row) {
		if r.Corrupt || r.Guest.NeedsCare(now) {
			all = append(all, r.Guest.Stream)
		}
	})
	if err != nil {
		return nil, err
	}
	for e, err := range l.ledger.ReadAll(ctx, from, View{}.Filter()) {
		if err != nil {
			return nil, err
		}
		if bin.IsStream(string(e.Stream)) {
			all = append(all, string(e.Stream))
		}
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// scan calls each for the guests that aren't gone, and returns how much of the ledger the view holds.
func scan(ctx context.Context, view *projections.Runner, each func(*row)) (from eventstore.Cursor, err error) {
	err = view.ReadCaughtUp(ctx, func(view projections.ViewReader, applied eventstore.Cursor) error {
		from = applied
		for e, err := range view.Scan(ctx, present) {
			var r row
			if err == nil {
				err = op.Unmarshal(e.Value, &r)
			}
			if err != nil {
				return fmt.Errorf("list the guests that wait: %w", err)
			}
			each(&r)
		}
		return nil
	})
	return from, err
}
