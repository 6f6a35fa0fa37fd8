package journal

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// LoadOp folds an op from its stream. If there is no stream, the op is absent, which is no error.
func LoadOp(ctx context.Context, store eventstore.Reader, ledger eventstore.LedgerID, n op.Nonce) (op.Op, error) {
	o, err := op.Fold(string(ledger), n, Records(store.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0)))
	if errors.Is(err, eventstore.ErrStreamNotFound) {
		if o.Tail.Next > 0 {
			return o, &op.CorruptStreamError{Stream: n.Stream(), Revision: o.Tail.Next, Why: "the stream was deleted while it was read"}
		}
		return o, nil
	}
	var corrupt *eventstore.CorruptError
	if errors.As(err, &corrupt) {
		return o, &op.CorruptStreamError{Stream: n.Stream(), Revision: o.Tail.Next, Why: corrupt.Why}
	}
	return o, err
}

// OnlyFencedSince reports whether all events of an op after a revision are fences. The engine may record one and
// then fail to settle the op, so a resolution that was signed at the revision must still work.
func OnlyFencedSince(ctx context.Context, store eventstore.Reader, o *op.Op, revision uint64) bool {
	if revision >= o.Tail.Next-1 {
		return revision == o.Tail.Next-1
	}
	for e, err := range store.ReadStream(ctx, eventstore.StreamID(o.Nonce.Stream()), eventstore.Revision(revision+1)) {
		if err != nil || e.Type != op.TypeFenced {
			return false
		}
	}
	return true
}

// Records converts stored events for package op.
func Records(events iter.Seq2[eventstore.Recorded, error]) iter.Seq2[op.Record, error] {
	return func(yield func(op.Record, error) bool) {
		for e, err := range events {
			if !yield(RecordOf(e), err) {
				return
			}
		}
	}
}

// RecordOf converts a stored event for package op.
func RecordOf(e eventstore.Recorded) op.Record {
	return op.Record{Revision: uint64(e.Revision), ID: op.ID(e.ID), Type: e.Type, Data: e.Data, Metadata: e.Metadata}
}

func proposed(rec op.Record) eventstore.Proposed {
	return eventstore.Proposed{ID: eventstore.EventID(rec.ID), Type: rec.Type, Data: rec.Data, Metadata: rec.Metadata}
}

func expectBefore(revision uint64) eventstore.Expected {
	if revision == 0 {
		return eventstore.NoStream()
	}
	return eventstore.At(eventstore.Revision(revision - 1))
}

// AppendRecord appends consecutive records, all or none of them.
func AppendRecord(ctx context.Context, store eventstore.Appender, stream string, recs ...op.Record) Appended {
	events := make([]eventstore.Proposed, len(recs))
	for i, rec := range recs {
		events[i] = proposed(rec)
	}

	rec := recs[len(recs)-1]
	got, err := store.Append(ctx, eventstore.StreamID(stream), expectBefore(recs[0].Revision), events...)
	var wrong *eventstore.WrongRevisionError
	switch {
	case err == nil && uint64(got.Revision) == rec.Revision:
		return Appended{Outcome: AppendOK}
	case err == nil:
		// The store mistook it for a repetition of another append. Our record isn't in its place.
		return Appended{
			Outcome: AppendLost,
			Err:     fmt.Errorf("append at revision %d was answered with revision %d", rec.Revision, got.Revision),
		}
	case errors.As(err, &wrong):
		return Appended{Outcome: AppendLost, Err: err}
	case eventstore.Definite(err):
		return Appended{Outcome: AppendRefused, Err: err}
	default:
		return Appended{Outcome: AppendUnknown, Err: err}
	}
}

// AppendOutcome is what is certain about an append.
type AppendOutcome uint8

// The outcomes of an append.
const (
	// AppendOK: our record is at its place.
	AppendOK AppendOutcome = iota + 1
	// AppendLost: not on record and never will be, as other events are there.
	AppendLost
	// AppendRefused: not on record and never will be, as the store rejects it.
	AppendRefused
	// AppendUnknown: it may be on record. Repeat exactly this append to find out.
	AppendUnknown
)

// An Appended is the result of an append.
type Appended struct {
	Outcome AppendOutcome
	Err     error
}

// ProposeAll makes consecutive records for one append.
func ProposeAll(o op.Op, events []op.Event) (recs []op.Record, after op.Op, err error) {
	for _, ev := range events {
		rec, next, err := o.Propose(ev)
		if err != nil {
			return nil, o, err
		}
		recs, o = append(recs, rec), next
	}
	return recs, o, nil
}

// Identity names the writer of events.
type Identity struct {
	Site     gate.Site
	Instance string
	Epoch    uint64 // of the present term
}

// In returns the identity for a term.
func (i Identity) In(epoch uint64) Identity {
	i.Epoch = epoch
	return i
}

// Limits for text from a host. An event that the store rejects, for its size or for invalid UTF-8, would
// leave its op without an end.
const (
	maxTextBytes = 4 << 10
	maxLines     = 100
	maxListBytes = 64 << 10 // of all lines of a list together
	maxNameBytes = 128
)

// FitText returns text that can be recorded.
func FitText(s string) string { return fitToBytes(s, maxTextBytes) }

// FitName returns a name that can be recorded.
func FitName(s string) string { return fitToBytes(s, maxNameBytes) }

func fitToBytes(s string, most int) string {
	s = text.Shorten(s, 4*most) // the host may send megabytes
	// In JSON, a control character takes six bytes.
	s = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) && r != '\n' && r != '\t' {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, "\uFFFD"))
	return text.Shorten(s, most)
}

// FitLines returns the last lines that can be recorded.
func FitLines(all []string) []string {
	if len(all) > maxLines {
		all = all[len(all)-maxLines:]
	}
	out := make([]string, 0, len(all))
	size := 0
	for _, s := range slices.Backward(all) {
		s = FitText(s)
		size += len(s)
		if size > maxListBytes {
			break
		}
		out = append(out, s)
	}
	slices.Reverse(out)
	return out
}

// Redacted shortens the nonce in an error for callers and logs. Stores name streams in their errors, and an
// op's stream contains the nonce.
func Redacted(n op.Nonce, err error) string {
	if n == "" {
		return err.Error()
	}
	return strings.ReplaceAll(err.Error(), string(n), n.Short())
}

// Redact is [Redacted] for callers that pass the error on. The result wraps it.
func Redact(n op.Nonce, err error) error { return redactedError{n, err} }

type redactedError struct {
	nonce op.Nonce
	cause error
}

func (e redactedError) Error() string { return Redacted(e.nonce, e.cause) }
func (e redactedError) Unwrap() error { return e.cause }
