package viewtest

import (
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// Start is the time of the first event of every [Story].
var Start = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// Nonce returns the n-th nonce.
func Nonce(n uint64) op.Nonce {
	return op.Nonce(fmt.Sprintf("%032x", n))
}

// A Story writes the events of one op to a ledger. Each method appends an event one second after the previous
// one.
type Story struct {
	Op op.Op

	t     testing.TB
	store eventstore.Store
	now   time.Time
	vmid  int
	class op.Class
}

// NewStory returns a story without events.
func NewStory(t testing.TB, store eventstore.Store, n op.Nonce) *Story {
	t.Helper()
	return &Story{Op: op.New(string(store.LedgerID()), n), t: t, store: store, now: Start, vmid: 105, class: op.GuestDestroy}
}

// At sets the time of the next event.
func (s *Story) At(now time.Time) *Story {
	s.now = now
	return s
}

// On sets the number of the guest that the op is about.
func (s *Story) On(vmid int) *Story {
	s.vmid = vmid
	return s
}

// Of sets the class of the op.
func (s *Story) Of(class op.Class) *Story {
	s.class = class
	return s
}

// Header returns the header for the next event of the current attempt.
func (s *Story) Header() op.Header {
	return op.Header{
		OpID: s.Op.OpID, Nonce: s.Op.Nonce, Attempt: s.Op.Attempt, Class: s.class,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: s.vmid}},
		Agent:  "lab", Instance: "i-1", At: s.now,
	}
}

// Append appends an event and returns it as stored.
func (s *Story) Append(e op.Event) eventstore.Recorded {
	s.t.Helper()
	rec, _, err := s.Op.Propose(e)
	if err != nil {
		s.t.Fatal(err)
	}
	if err := s.Op.Apply(rec); err != nil {
		s.t.Fatal(err)
	}
	s.now = s.now.Add(time.Second)
	return put(s.t, s.store, eventstore.StreamID(s.Op.Nonce.Stream()), rec)
}

// Write puts any bytes on record as the next event of the op's stream, as a
// damaged or newer program would.
func (s *Story) Write(typ string, data []byte) eventstore.Recorded {
	s.t.Helper()
	rec, tail, err := s.Op.Tail.Seal(s.Op.Ledger, s.Op.Nonce.Stream(), string(s.Op.Nonce), typ, data)
	if err != nil {
		s.t.Fatal(err)
	}
	s.Op.Tail = tail
	return put(s.t, s.store, eventstore.StreamID(s.Op.Nonce.Stream()), rec)
}

func put(t testing.TB, store eventstore.Store, stream eventstore.StreamID, rec op.Record) eventstore.Recorded {
	t.Helper()
	expected := eventstore.NoStream()
	if rec.Revision > 0 {
		expected = eventstore.At(eventstore.Revision(rec.Revision - 1))
	}
	done, err := store.Append(t.Context(), stream, expected, eventstore.Proposed{
		ID: eventstore.EventID(rec.ID), Type: rec.Type, Data: rec.Data, Metadata: rec.Metadata,
	})
	if err != nil {
		t.Fatal(err)
	}
	return eventstore.Recorded{
		Stream: stream, Revision: done.Revision, Position: done.Position, ID: eventstore.EventID(rec.ID),
		Type: rec.Type, Data: rec.Data, Metadata: rec.Metadata,
	}
}

// Started claims the op for the next attempt.
func (s *Story) Started() eventstore.Recorded {
	s.t.Helper()
	return s.started("")
}

// StartedKeyless claims an unsigned op of a caller.
func (s *Story) StartedKeyless(by string) eventstore.Recorded {
	s.t.Helper()
	return s.started(by)
}

func (s *Story) started(keylessBy string) eventstore.Recorded {
	s.t.Helper()
	h := s.Header()
	h.Attempt++
	var claim op.Claim
	binary.BigEndian.PutUint64(claim[:], uint64(h.Attempt))
	h.OpID = op.OpID(h.Nonce, h.Attempt, claim)
	return s.Append(&op.Started{
		Header: h, Claim: claim, Intent: op.Intent{Class: h.Class, Target: h.Target},
		Role: "operator", Keyless: keylessBy != "", SubmittedBy: keylessBy,
		Facts: op.Facts{Found: true, Name: fmt.Sprintf("guest-%d", s.vmid)},
	})
}

// Launching announces the request.
func (s *Story) Launching() eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.Launching{
		Header: s.Header(), Node: "pve2", Credential: "writ@pve!x",
		Request: op.Request{Method: "DELETE", Path: fmt.Sprintf("/nodes/pve2/qemu/%d", s.vmid)},
	})
}

// Fenced records that a fence against a late call stands.
func (s *Story) Fenced() eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.Fenced{Header: s.Header(), VoidAt: s.now, Protection: &op.Protection{Before: "d0", After: "d1"}})
}

// FenceReleased records that the fence is over.
func (s *Story) FenceReleased() eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.FenceReleased{Header: s.Header(), Lifted: true, Reason: "lifted"})
}

// Running records the host's task; an empty UPID if there is none.
func (s *Story) Running(upid string) eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.TaskRunning{Header: s.Header(), UPID: upid})
}

// Succeeded ends the op.
func (s *Story) Succeeded() eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.Succeeded{
		Header: s.Header(), ExitStatus: "OK", Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}},
	})
}

// Failed ends the attempt.
func (s *Story) Failed(kind op.FailureKind, effect op.Effect) eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.Failed{
		Header: s.Header(), Kind: kind, Effect: effect, Message: "it failed",
		Evidence: &op.Evidence{Effect: effect, Reasons: []string{"seen"}},
	})
}

// Voided takes the writ back.
func (s *Story) Voided() eventstore.Recorded {
	s.t.Helper()
	return s.Append(&op.Voided{Header: s.Header(), Reason: "not needed any more", VoidedBy: "alice"})
}
