// Package guests lists the guests that wait for the day of an op, in the recycle bin or outside it.
//
// [View] is the projection that builds it. It lags behind the ledger, so decisions read a guest's own stream.
package guests

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections"
)

// A row is what the view stores of a guest.
type row struct {
	Guest bin.Guest `json:"guest"`
	// Corrupt means that writ can't have written the stream. The row no longer changes.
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
type List struct{ view *projections.Runner }

// New returns the list of a view whose projection is View.
func New(view *projections.Runner) *List { return &List{view: view} }

// Streams returns the streams of all guests that need care at a time, in order.
func (l *List) Streams(ctx context.Context, now time.Time) (all []string, err error) {
	err = l.view.ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
		return projections.EachRow(ctx, view, present, func(stream string, r row) {
			if r.Corrupt || r.Guest.NeedsCare(now) {
				all = append(all, stream)
			}
		})
	})
	return all, err
}
