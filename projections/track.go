package projections

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Track is the minimum that a view keeps of an op to check that its next event is
// legal. That keeps nonsense out of lists; only an audit shows whether the record is
// genuine. The zero value is an op without events.
type Track struct {
	State   op.State  `json:"state"`
	Next    uint64    `json:"next"` // revision of the next event
	Attempt int       `json:"attempt"`
	OpID    string    `json:"op_id,omitempty"`
	At      time.Time `json:"at,omitzero"` // when the op came into its state, as its event says
	// Corrupt is why writ can't have written the stream; empty if it can. Once it is
	// set, the track no longer changes.
	Corrupt string `json:"corrupt,omitempty"`
}

// Follow returns the track after an event, and the decoded event. If the event can't
// be decoded or is illegal in its place, the track is marked as corrupt and the event
// is nil.
func (t Track) Follow(rec Event) (Track, op.Event) {
	if t.Corrupt != "" {
		return t, nil
	}

	t.State = cmp.Or(t.State, op.Absent)
	e, to, err := t.next(rec)
	if err != nil {
		t.Corrupt = strings.ToValidUTF8(fmt.Sprintf("revision %d: %v", rec.Revision, err), "?")
		return t, nil
	}

	h := op.HeaderOf(e)
	return Track{State: to, Next: t.Next + 1, Attempt: h.Attempt, OpID: h.OpID, At: h.At}, e
}

func (t Track) next(rec Event) (op.Event, op.State, error) {
	nonce, ok := op.NonceOfStream(string(rec.Stream))
	if !ok {
		return nil, 0, errors.New("the stream's name holds no nonce")
	}
	if uint64(rec.Revision) != t.Next {
		return nil, 0, fmt.Errorf("revision %d was expected: events are missing, or follow an end", t.Next)
	}

	e, err := rec.DecodeOp()
	if err != nil {
		return nil, 0, err
	}

	h := op.HeaderOf(e)
	if h.Nonce != nonce {
		return nil, 0, fmt.Errorf("the event belongs to another op (nonce %s)", h.Nonce.Short())
	}
	if _, offset := h.At.Zone(); h.At.IsZero() || offset != 0 {
		return nil, 0, fmt.Errorf("at: %s is not a time in UTC", h.At)
	}

	to, err := op.Transition(t.State, op.TriggerOf(e))
	if err != nil {
		return nil, 0, err
	}

	attempt := t.Attempt
	if e.Type() == op.TypeStarted {
		attempt++
	}
	if h.Attempt != attempt {
		return nil, 0, fmt.Errorf("attempt %d where %d was expected", h.Attempt, attempt)
	}
	return e, to, nil
}

// OpStreams selects the streams of all ops.
func OpStreams() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}
}

// Key returns the key under which views keep an op: its nonce, or whatever the
// stream's name has in its place.
func Key(s eventstore.StreamID) string {
	return strings.TrimPrefix(string(s), op.StreamPrefix)
}
