// Package keyuse finds when each key was last used. The result is only for display.
package keyuse

import (
	"bytes"
	"context"
	"maps"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/wait"
)

// A Reader reads the ledger when it is asked, and continues where it stopped. Its methods may be called concurrently.
type Reader struct {
	ledger eventstore.Reader

	lock   chan struct{} // guards the fields below
	cursor eventstore.Cursor
	last   map[string]time.Time
	// signedEarlier has the ops whose signatures were recorded before their start, which may be weeks later.
	signedEarlier map[op.Nonce]bool
}

// NewReader returns the reader of a ledger.
func NewReader(ledger eventstore.Reader) *Reader {
	return &Reader{ledger: ledger, lock: make(chan struct{}, 1), last: map[string]time.Time{}, signedEarlier: map[op.Nonce]bool{}}
}

// LastUses returns when the service last accepted a signature or sign-in of each key, by fingerprint.
func (r *Reader) LastUses(ctx context.Context) (map[string]time.Time, error) {
	if !wait.ForSlot(ctx, r.lock) {
		return nil, ctx.Err()
	}
	defer func() { <-r.lock }()
	for e, err := range r.ledger.ReadAll(ctx, r.cursor, Streams()) {
		if err != nil {
			return nil, err
		}
		use := In(e)
		if use.Approves != "" {
			r.signedEarlier[use.Approves] = true
		}
		if !r.signedEarlier[use.Starts] {
			maps.Copy(r.last, use.Keys)
		}
		delete(r.signedEarlier, use.Starts)
		r.cursor = eventstore.After(e.Position)
	}
	return maps.Clone(r.last), nil
}

// Streams selects the streams whose events can name keys.
func Streams() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix, request.StreamPrefix, standing.Register, signin.PasskeyPrefix}}
}

func mayNameKeys(e eventstore.Recorded) bool {
	switch e.Type {
	case request.TypeApproved, signin.TypePasskeySignedIn, op.TypeStarted, standing.TypeMade, standing.TypeUsed, standing.TypeUnfrozen:
		return true
	case op.TypeSucceeded, op.TypeFailed:
		return bytes.Contains(e.Data, []byte(`"resolution"`))
	}
	return false
}

// A Use is what one event says about keys.
type Use struct {
	Keys map[string]time.Time // by fingerprint
	// Approves is the op whose signatures the event records, and Starts the op that it starts. The start of an approved op only
	// repeats the signatures, so its Keys don't count.
	Approves, Starts op.Nonce
}

// In returns the use of keys in an event.
func In(e eventstore.Recorded) (use Use) {
	var said struct {
		At         time.Time   `json:"at"`
		Nonce      op.Nonce    `json:"nonce"`
		Attempt    int         `json:"attempt"`
		Key        string      `json:"key"`
		Signers    []op.Signer `json:"signers"`
		Resolution struct {
			Signers []op.Signer `json:"signers"`
		} `json:"resolution"`
	}
	if !mayNameKeys(e) || json.Unmarshal(e.Data, &said) != nil {
		return use // the audit reports damaged events
	}

	switch e.Type {
	case request.TypeApproved, standing.TypeUsed:
		use.Approves = said.Nonce
	case op.TypeStarted:
		use.Starts = said.Nonce
		if said.Attempt > 1 {
			return use
		}
	}

	use.Keys = make(map[string]time.Time)
	if said.Key != "" {
		use.Keys[said.Key] = said.At
	}
	for _, s := range append(said.Signers, said.Resolution.Signers...) {
		use.Keys[s.Key] = said.At
	}
	return use
}
