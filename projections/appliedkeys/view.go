package appliedkeys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections"
)

// View is the projection that builds the view.
type View struct{}

// Filter selects the events of ops and of their requests.
func (View) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, op.RequestPrefix}}
}

// Apply updates the row of the event's nonce. An op's events decide whether the nonce is listed. A request only adds its guest.
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	key, isRequest := strings.CutPrefix(string(e.Stream), op.RequestPrefix)
	switch {
	case !isRequest:
		return update(ctx, view, projections.Key(e.Stream), func(r *row) { r.followOp(e) })
	case e.Type == requestMade:
		return update(ctx, view, key, func(r *row) { r.followRequest(e.Data) })
	}
	return nil
}

// update changes a row, and replaces its entries in the lists. A corrupt row never changes again.
func update(ctx context.Context, view *projections.Changes, key string, change func(*row)) error {
	r, err := projections.Row[row](ctx, view, rows+key)
	if err != nil || r.Corrupt != "" {
		return err
	}
	r.State = cmp.Or(r.State, op.Absent)

	for _, old := range r.endKeys() { // an event after the end shows that the stream is corrupt
		view.Delete(old)
	}

	change(&r)
	view.SetValue(rows+key, r)

	if _, ok := op.NonceOfStream(op.StreamPrefix + key); ok {
		for _, end := range r.endKeys() {
			view.Set(end, []byte(key))
		}
	}
	return nil
}

func (r *row) followOp(e projections.Event) {
	var event op.Event
	r.Track, event = r.Follow(e)
	if started, ok := event.(*op.Started); ok {
		r.Keyless = started.Keyless
		r.addGuest(started.Target, started.Facts.Name)
	}
	r.Position = e.Position
}

// requestMade is request.TypeMade. Importing that package would bring in the engine and the recycle bin.
const requestMade = "RequestMade"

// followRequest notes the guest of a request, because a void doesn't name it. The audit reports a request that can't be read.
func (r *row) followRequest(data []byte) {
	var made struct {
		Document []byte `json:"document"`
	}
	var doc signedop.Document
	if json.Unmarshal(data, &made) == nil && op.Unmarshal(made.Document, &doc) == nil {
		r.addGuest(doc.Target, doc.Expect.Name)
	}
}

func (r *row) addGuest(target op.Target, name string) {
	for _, guest := range []string{strconv.Itoa(target.Owner()), name} {
		if guest != "" && guest != "0" && !slices.Contains(r.Guests, guest) {
			r.Guests = append(slices.Clip(r.Guests), guest)
		}
	}
}

// A row is what the view stores of an op, spent or not, to check its next event.
type row struct {
	projections.Track

	Position eventstore.Position `json:"position"` // of the newest event
	// Keyless ops have no signature. Their nonces aren't listed.
	Keyless bool `json:"keyless,omitzero"`
	// Guests are the names and VMIDs under which it is listed.
	Guests []string `json:"guests,omitempty"`
}

func (r row) listed() bool { return (r.State.Final() || r.Corrupt != "") && !r.Keyless }

// Keys: an op's row is stored by its nonce. The position of the event that spent a nonce leads to
// it, inverted so that the newest comes first.
const (
	rows  = "op/"
	byEnd = "end/"
)

func listOf(guest string) string { return byEnd + strconv.Quote(strings.ToLower(guest)) }

func endKey(guest string, p eventstore.Position) string {
	return fmt.Sprintf("%s%016x", listOf(guest), ^uint64(p))
}

// endKeys returns the row's key in each of its lists.
func (r row) endKeys() (keys []string) {
	if !r.listed() {
		return nil
	}

	for _, guest := range append([]string{""}, r.Guests...) {
		keys = append(keys, endKey(guest, r.Position))
	}
	return keys
}

// Name implements [projections.Projection].
func (View) Name() string { return "appliedkeys" }

// Format implements [projections.Projection].
func (View) Format() int { return 3 }
