package op

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"
)

// An Op is the state of an operation, folded from its stream. Apply changes only its receiver, not copies of it.
// Callers must not change the fields.
type Op struct {
	Ledger string
	Nonce  Nonce

	State   State
	Attempt int // 0 while absent
	OpID    string
	// Payload is the digest of the document that the first OpStarted pinned. Pinned is false before.
	Payload Digest
	Pinned  bool

	// Launches lists all attempts with an OpLaunching, ascending: those whose request may have reached the
	// host.
	Launches []int

	// The events of the newest attempt, nil until they happen.
	Started   *Started
	Launching *Launching
	Running   *TaskRunning
	Succeeded *Succeeded
	Failed    *Failed
	Voided    *Voided
	Fenced    *Fenced // the newest
	Released  *FenceReleased

	// FoundUnprotected reports whether any OpFenced of the newest attempt planned to protect the guest. The newest one doesn't show
	// that: after a second crash, it may no longer claim the write.
	FoundUnprotected bool

	// Since is the time of the newest event.
	Since time.Time
	Tail  Tail
}

// New returns an operation without events.
func New(ledger string, n Nonce) Op {
	return Op{Ledger: ledger, Nonce: n, State: Absent}
}

// Fold returns the operation with this stream, which must start with the first event. It stops at the first error,
// the iterator's or a *CorruptStreamError, and returns the state before it: to show the operation, never to act on
// it.
func Fold(ledger string, n Nonce, records iter.Seq2[Record, error]) (Op, error) {
	var o *Op // allocated with the first record, because most nonces have no stream
	var failed error
	for rec, err := range records {
		if err == nil {
			if o == nil {
				first := New(ledger, n)
				o = &first
			}
			err = o.Apply(rec)
		}
		if err != nil {
			failed = err
			break
		}
	}

	if o == nil {
		return New(ledger, n), failed
	}
	return *o, failed
}

// Apply applies the next record of the stream. After an error the operation is unchanged.
func (o *Op) Apply(rec Record) error { return o.ApplyDecoded(rec.Decode()) }

// A DecodedRecord is a record of an operation's stream, with the result of decoding it.
type DecodedRecord struct {
	record Record
	event  Event
	err    error
}

// Decode does the part of Op.Apply that depends on no earlier record, so callers can do it ahead.
func (r Record) Decode() DecodedRecord {
	event, err := Decode(r.Type, r.Data)
	return DecodedRecord{record: r, event: event, err: err}
}

// Event returns the record's unchecked event; nil if it can't be decoded.
func (d DecodedRecord) Event() Event { return d.event }

// ApplyDecoded is Apply for a record that is already decoded.
func (o *Op) ApplyDecoded(d DecodedRecord) error {
	stream := o.Nonce.Stream()
	rec := d.record
	tail, err := o.Tail.Check(o.Ledger, stream, rec)
	if err != nil {
		return err
	}

	corrupt := func(why string) error {
		return &CorruptStreamError{Stream: stream, Revision: rec.Revision, Why: why, Newer: IsOfNewerVersion(d.err)}
	}
	if d.err != nil {
		return corrupt(d.err.Error())
	}

	next := *o
	if err := next.happen(d.event); err != nil {
		return corrupt(err.Error())
	}

	next.Tail = tail
	*o = next
	return nil
}

// Propose returns the record that appends an event to the stream, or an error if the state machine forbids it. It
// also returns the operation's state after that append, so that callers needn't read it back. The receiver stays
// unchanged.
func (o *Op) Propose(e Event) (Record, Op, error) {
	next := *o
	if err := next.happen(e); err != nil {
		return Record{}, Op{}, fmt.Errorf("propose %s for %s: %w", e.Type(), o.Nonce.Short(), err)
	}

	data, err := Marshal(e)
	if err != nil {
		return Record{}, Op{}, fmt.Errorf("propose %s for %s: %w", e.Type(), o.Nonce.Short(), err)
	}

	rec, tail, err := o.Tail.Seal(o.Ledger, o.Nonce.Stream(), string(o.Nonce), e.Type(), data)
	next.Tail = tail
	return rec, next, err
}

// happen applies an event. Nothing else changes an operation.
func (o *Op) happen(e Event) error {
	to, err := Transition(o.State, TriggerOf(e))
	if err != nil {
		return err
	}
	h := e.header()
	if err := o.checkHeader(e, h); err != nil {
		return err
	}

	switch e := e.(type) {
	case *Started:
		if err := o.begin(e); err != nil {
			return err
		}
	case *Launching:
		o.Launching = e
		// Clip, so that copies of the operation don't share the new element.
		o.Launches = append(slices.Clip(o.Launches), h.Attempt)
	case *TaskRunning:
		o.Running = e
	case *Succeeded:
		if err := e.check(); err != nil {
			return err
		}
		o.Succeeded = e
	case *Failed:
		if err := e.check(); err != nil {
			return err
		}
		o.Failed = e
	case *Voided:
		o.Voided = e
	case *Fenced:
		if err := o.fence(e); err != nil {
			return err
		}
	case *FenceReleased:
		if err := o.release(e); err != nil {
			return err
		}
	}

	o.State = to
	o.Since = h.At
	return nil
}

// begin starts an attempt, and clears the events of the previous one.
func (o *Op) begin(e *Started) error {
	if o.Pinned && e.PayloadSHA256 != o.Payload {
		return fmt.Errorf("attempt %d has another document than attempt 1", e.Attempt)
	}
	if want := OpID(e.Nonce, e.Attempt, e.Claim); e.OpID != want {
		return fmt.Errorf("op id %q does not match the claim", clip(e.OpID))
	}
	if o.FenceStands() {
		return fmt.Errorf("the fence of attempt %d is not released yet", o.Attempt)
	}
	if e.Class != e.Intent.Class || !e.Target.Equal(e.Intent.Target) {
		return errors.New("class or target differs from the intent")
	}

	o.Payload = e.PayloadSHA256
	o.Pinned = true
	o.Attempt = e.Attempt
	o.OpID = e.OpID
	o.Started = e

	o.Launching = nil
	o.Running = nil
	o.Succeeded = nil
	o.Failed = nil
	o.Fenced = nil
	o.FoundUnprotected = false
	o.Released = nil
	return nil
}

// checkHeader checks an event's header against the stream and the current attempt.
func (o *Op) checkHeader(e Event, h *Header) error {
	if h.Nonce != o.Nonce {
		return fmt.Errorf("the event belongs to another op (nonce %s)", h.Nonce.Short())
	}
	if _, offset := h.At.Zone(); h.At.IsZero() || offset != 0 {
		return fmt.Errorf("at: %s is not a time in UTC", h.At)
	}
	if h.At.Before(o.Since) {
		return fmt.Errorf("at: %s is before the previous event, %s", h.At, o.Since)
	}

	_, starts := e.(*Started)
	_, voids := e.(*Voided)
	want := o.Attempt
	if starts {
		want++
	}
	if h.Attempt != want {
		return fmt.Errorf("got attempt %d, want %d", h.Attempt, want)
	}

	if starts || voids {
		return nil // begin checks the rest, and a writ can be revoked by its nonce alone
	}
	if h.OpID != o.OpID {
		return fmt.Errorf("op id is %q, but the attempt has %q", clip(h.OpID), o.OpID)
	}
	if h.Class != o.Started.Class || !h.Target.Equal(o.Started.Target) {
		return errors.New("class or target differs from OpStarted")
	}
	return nil
}

// Applied reports whether the operation succeeded and its nonce is an applied key. Keyless operations have no key.
func (o *Op) Applied() bool { return o.State == StateSucceeded && !o.Keyless() }

// Keyless reports whether the operation ran without a signature.
func (o *Op) Keyless() bool { return o.Started != nil && o.Started.Keyless }

// Spent reports whether the nonce can never run again.
func (o *Op) Spent() bool { return o.State.Final() }
