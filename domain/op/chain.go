package op

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A Record is a stored event of a stream.
type Record struct {
	Revision uint64
	ID       ID
	Type     string
	Data     []byte // exactly as stored; never re-encoded
	Metadata []byte
}

// Metadata is the metadata of a stored event. EventStoreDB's own projections use the names with a dollar
// sign to link events.
type Metadata struct {
	Schema      int    `json:"schema"` // version of the event's data; 1
	Correlation string `json:"$correlationId"`
	Causation   string `json:"$causationId,omitempty"` // id of the previous event in the stream
	Chain       Digest `json:"chain"`
}

// Schema is the version of the event data that this program writes.
const Schema = 1

// A Tail is the end of a stream, to which the next event is chained. The zero value is the tail of an empty
// stream.
type Tail struct {
	Next  uint64 // revision of the next event
	Last  ID     // id of the last event
	Chain Digest // chain hash of the last event
}

// Chain returns the chain hash of an event, which covers its place, its exact bytes and all previous events
// of its stream. It is the SHA-256 of the tag "writ-chain-v1" and then, each preceded by its length, ledger
// id, stream, revision, type, data and the previous event's chain hash.
//
// The chain reveals accidents and careless edits. It doesn't protect against an attacker who can rewrite the
// whole store, including all later hashes.
func Chain(ledger, stream string, revision uint64, typ string, data []byte, prev Digest) Digest {
	return hashFields("writ-chain-v1", []byte(ledger), []byte(stream), uint64Bytes(revision), []byte(typ), data, prev[:])
}

// Seal returns the next record of a stream, and the stream's tail after that record is appended.
func (t Tail) Seal(ledger, stream, correlation, typ string, data []byte) (Record, Tail, error) {
	rec := Record{
		Revision: t.Next,
		ID:       EventID(stream, t.Next, typ, data),
		Type:     typ,
		Data:     data,
	}

	meta := Metadata{
		Schema:      Schema,
		Correlation: correlation,
		Causation:   t.causation(),
		Chain:       Chain(ledger, stream, t.Next, typ, data, t.Chain),
	}
	var err error
	rec.Metadata, err = Marshal(meta)
	if err != nil {
		return Record{}, Tail{}, fmt.Errorf("seal %s: %w", typ, err)
	}

	return rec, Tail{Next: t.Next + 1, Last: rec.ID, Chain: meta.Chain}, nil
}

// causation returns the id of the last event, empty if there is none.
func (t Tail) causation() string {
	if t.Next == 0 {
		return ""
	}
	return t.Last.String()
}

// Check verifies that a record is the next one in the stream and chained to all previous ones, and returns
// the new tail. It doesn't check the meaning of the event.
func (t Tail) Check(ledger, stream string, rec Record) (Tail, error) {
	corrupt := func(format string, args ...any) (Tail, error) {
		return Tail{}, &CorruptStreamError{Stream: stream, Revision: rec.Revision, Why: fmt.Sprintf(format, args...)}
	}

	if rec.Revision != t.Next {
		return corrupt("got revision %d, want %d: events were deleted or truncated", rec.Revision, t.Next)
	}
	if want := EventID(stream, rec.Revision, rec.Type, rec.Data); rec.ID != want {
		return corrupt("event id %s does not match the event's place and bytes", rec.ID)
	}

	next := Tail{Next: rec.Revision + 1, Last: rec.ID, Chain: Chain(ledger, stream, rec.Revision, rec.Type, rec.Data, t.Chain)}
	nonce, ofOp := NonceOfStream(stream)
	isAsSealed := ofOp && t.isUsualMetadata(rec.Metadata, nonce, next.Chain)
	if isAsSealed {
		return next, nil
	}

	var meta Metadata
	if err := Unmarshal(rec.Metadata, &meta); err != nil {
		return corrupt("metadata: %s", clipError(err))
	}
	if meta.Schema != Schema {
		return corrupt("unknown schema %d, this program supports %d", meta.Schema, Schema)
	}
	if meta.Chain != next.Chain {
		return corrupt("broken chain: %s recorded, %s computed", meta.Chain, next.Chain)
	}

	// The chain doesn't cover these two. A reader that follows them instead of the stream must not end up
	// in another operation.
	if meta.Causation != t.causation() {
		return corrupt("metadata: $causationId is %q, but the previous event is %q", clip(meta.Causation), t.causation())
	}
	if ofOp && meta.Correlation != string(nonce) {
		return corrupt("metadata: $correlationId is not the nonce")
	}
	return next, nil
}

// isUsualMetadata reports whether the metadata of an operation's next event is byte for byte what Seal writes.
// Comparing is much faster than decoding.
func (t Tail) isUsualMetadata(metadata []byte, n Nonce, chain Digest) bool {
	want := append(make([]byte, 0, 320), `{"schema":`...)
	want = strconv.AppendInt(want, Schema, 10)
	want = append(want, `,"$correlationId":"`...)
	want = append(want, n...)
	if t.Next > 0 {
		want = append(want, `","$causationId":"`...)
		want = append(want, t.causation()...)
	}
	want = append(want, `","chain":"`...)
	want = hex.AppendEncode(want, chain[:])
	want = append(want, `"}`...)
	return bytes.Equal(metadata, want)
}

// TailAfter returns the tail of a stream that ends with a record, so that a writer can continue its own
// stream. It trusts the record: only Check, from the first record on, verifies a stream.
func TailAfter(rec Record) (Tail, error) {
	var meta Metadata
	if err := Unmarshal(rec.Metadata, &meta); err != nil {
		return Tail{}, fmt.Errorf("metadata of revision %d: %w", rec.Revision, err)
	}
	return Tail{Next: rec.Revision + 1, Last: rec.ID, Chain: meta.Chain}, nil
}

// A CorruptStreamError means that this version of the program can't have written the stream. Such an operation
// is never run, and never repaired silently.
type CorruptStreamError struct {
	Stream   string
	Revision uint64
	Why      string
	Newer    bool // the event is intact, and a newer version has written it
}

func (e *CorruptStreamError) Error() string {
	name := clip(e.Stream)
	if n, ok := strings.CutPrefix(e.Stream, StreamPrefix); ok {
		name = StreamPrefix + Nonce(n).Short()
	}

	if e.Newer {
		return fmt.Sprintf("a newer writ has written stream %s at revision %d, so upgrade this one: %s", name, e.Revision, e.Why)
	}
	return fmt.Sprintf("stream %s corrupt at revision %d: %s", name, e.Revision, e.Why)
}

// hashFields hashes a tag and fields. The length of each field precedes it, in eight bytes, so that different
// lists of fields never have the same input.
func hashFields(tag string, fields ...[]byte) Digest {
	h := sha256.New()
	b := append(make([]byte, 0, sha256.Size), tag...)
	for _, f := range fields {
		h.Write(binary.BigEndian.AppendUint64(b, uint64(len(f))))
		h.Write(f)
		b = b[:0]
	}
	return Digest(h.Sum(b[:0]))
}

func uint64Bytes(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
