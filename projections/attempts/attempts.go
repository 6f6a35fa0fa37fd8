// Package attempts finds the op that announced a request with a given credential.
//
// The host remembers the credentials of attempts. If the ledger has never announced one, another
// copy of the ledger has acted.
//
// A credential is created at the host only after its announcement is durable. To recognise
// this ledger's own, ask the host first, and then read this view with
// [projections.Runner.ReadCurrent].
package attempts

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// Announced reads the view, and is the projection that builds it. The zero value is only
// the projection. By may be called concurrently with everything.
type Announced struct{ view projections.ViewReader }

// New returns the credentials in a view.
func New(view projections.ViewReader) *Announced { return &Announced{view: view} }

const prefix = "credential/"

// By returns the last op that announced a request with the credential, and the position of
// the announcement; false if the view has none.
func (a *Announced) By(ctx context.Context, credential string) (op.Nonce, eventstore.Position, bool, error) {
	data, found, err := a.view.Get(ctx, prefix+credential)
	if err != nil {
		return "", 0, false, fmt.Errorf("look up a credential: %w", err)
	}
	if !found {
		return "", 0, false, nil
	}
	at, n, err := parse(data)
	return n, at, err == nil, err
}

// parse decodes an entry: the position of the last announcement in eight bytes, and the nonce.
func parse(data []byte) (eventstore.Position, op.Nonce, error) {
	if len(data) < 8 {
		return 0, "", errors.New("an entry of the view can't be read, clear it to build it again")
	}
	return eventstore.Position(binary.BigEndian.Uint64(data)), op.Nonce(data[8:]), nil
}

// Name implements [projections.Projection].
func (a *Announced) Name() string { return "attempts" }

// Format implements [projections.Projection].
func (a *Announced) Format() int { return 2 }

// Filter implements [projections.Projection].
func (a *Announced) Filter() eventstore.Filter { return projections.OpStreams() }

// Apply implements [projections.Projection]. An announcement that can't be decoded announces
// nothing: its credential counts as foreign, which raises an alarm.
func (a *Announced) Apply(_ context.Context, view *projections.Changes, e projections.Event) error {
	if e.Type != op.TypeLaunching {
		return nil
	}
	ev, err := e.DecodeOp()
	if err != nil {
		return nil //nolint:nilerr // as above
	}
	n, ok := op.NonceOfStream(string(e.Stream))
	if l, is := ev.(*op.Launching); ok && is && l.Credential != "" {
		// With a shared token all ops have the same credential: the last one counts.
		view.Set(prefix+l.Credential, append(binary.BigEndian.AppendUint64(nil, uint64(e.Position)), n...))
	}
	return nil
}
