package pebblestore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/domain/eventstore"
)

// The first byte of a key. README.md describes keys and values.
const (
	eventPrefix    = 'e'
	positionPrefix = 'p'
	metaPrefix     = 'm'
)

const recordVersion = 1

// Offsets in the value of an event, version 1.
const (
	checksumAt = 1
	positionAt = 5
	timeAt     = 13 // nanoseconds since 1970
	idAt       = 21
	typeAt     = 37 // type and data follow their lengths, then the metadata

	checksumLen = 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// endOfName keeps the keys of a stream apart from those of a stream whose name begins with
// the same bytes.
var endOfName = []byte{0x00, 0x01}

// streamKey is the prefix of the keys of a stream's events.
func streamKey(stream eventstore.StreamID) []byte {
	key := make([]byte, 0, len(stream)+16)
	key = append(key, eventPrefix)
	for i := range len(stream) {
		key = append(key, stream[i])
		if stream[i] == 0x00 {
			key = append(key, 0xff) // so that no name contains endOfName
		}
	}
	return append(key, endOfName...)
}

func eventKey(stream eventstore.StreamID, r eventstore.Revision) []byte {
	return binary.BigEndian.AppendUint64(streamKey(stream), uint64(r))
}

func positionKey(p eventstore.Position) []byte {
	return binary.BigEndian.AppendUint64([]byte{positionPrefix}, uint64(p))
}

func metaKey(name string) []byte { return append([]byte{metaPrefix}, name...) }

func splitEventKey(key []byte) (eventstore.StreamID, eventstore.Revision, error) {
	end := len(key) - 8
	if end <= len(endOfName) || key[0] != eventPrefix || !bytes.Equal(key[end-len(endOfName):end], endOfName) {
		return "", 0, fmt.Errorf("key %x is not an event's", key)
	}
	name := bytes.ReplaceAll(key[1:end-len(endOfName)], []byte{0x00, 0xff}, []byte{0x00})
	return eventstore.StreamID(name), eventstore.Revision(binary.BigEndian.Uint64(key[end:])), nil
}

// putEvent adds an event to a batch, under its stream and under its position.
func putEvent(b *pebble.Batch, e eventstore.Recorded) {
	key, place := eventKey(e.Stream, e.Revision), positionKey(e.Position)
	// Set fails only on indexed or closed batches.
	_ = b.Set(key, encodeEvent(key, e), nil)
	_ = b.Set(place, encodeLocation(place, e.Stream, e.Revision), nil)
}

// encodeEvent returns the value of an event. The checksum also covers the key, so a value
// under a wrong key is detected.
func encodeEvent(key []byte, e eventstore.Recorded) []byte {
	value := make([]byte, idAt, typeAt+2*binary.MaxVarintLen32+len(e.Type)+len(e.Data)+len(e.Metadata))
	value[0] = recordVersion
	binary.BigEndian.PutUint64(value[positionAt:], uint64(e.Position))
	binary.BigEndian.PutUint64(value[timeAt:], uint64(e.RecordedAt.UnixNano()))
	value = append(value, e.ID[:]...)
	value = binary.AppendUvarint(value, uint64(len(e.Type)))
	value = append(value, e.Type...)
	value = binary.AppendUvarint(value, uint64(len(e.Data)))
	value = append(value, e.Data...)
	value = append(value, e.Metadata...)
	binary.BigEndian.PutUint32(value[checksumAt:], checksum(key, value))
	return value
}

func checksum(key, value []byte) uint32 {
	sum := crc32.Update(0, castagnoli, key)
	sum = crc32.Update(sum, castagnoli, value[:checksumAt])
	return crc32.Update(sum, castagnoli, value[checksumAt+checksumLen:])
}

// decodeEvent returns the event of a key and its value. It copies the value.
func decodeEvent(key, value []byte) (eventstore.Recorded, error) {
	stream, revision, err := splitEventKey(key)
	if err != nil {
		return eventstore.Recorded{}, &eventstore.CorruptError{Why: err.Error()}
	}

	corrupt := func(why string) (eventstore.Recorded, error) {
		return eventstore.Recorded{}, &eventstore.CorruptError{Stream: stream, Why: fmt.Sprintf("revision %d: %s", revision, why)}
	}
	if len(value) < typeAt {
		return corrupt(fmt.Sprintf("its record has %d bytes, want at least %d", len(value), typeAt))
	}
	if got, want := checksum(key, value), binary.BigEndian.Uint32(value[checksumAt:]); got != want {
		return corrupt(fmt.Sprintf("its checksum is %08x, want %08x", got, want))
	}
	if value[0] != recordVersion {
		return corrupt(fmt.Sprintf("its record has version %d, this program reads version %d", value[0], recordVersion))
	}

	e := eventstore.Recorded{
		Stream:     stream,
		Revision:   revision,
		Position:   eventstore.Position(binary.BigEndian.Uint64(value[positionAt:])),
		ID:         eventstore.EventID(value[idAt:typeAt]),
		RecordedAt: time.Unix(0, int64(binary.BigEndian.Uint64(value[timeAt:]))).UTC(),
	}

	rest := bytes.Clone(value[typeAt:])
	var eventType []byte
	if eventType, rest, err = cut(rest); err != nil {
		return corrupt("its type: " + err.Error())
	}
	e.Type = string(eventType)
	if e.Data, e.Metadata, err = cut(rest); err != nil {
		return corrupt("its data: " + err.Error())
	}
	return e, nil
}

// cut splits off bytes that follow their length.
func cut(b []byte) (taken, rest []byte, err error) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return nil, nil, errors.New("its length doesn't fit the record")
	}
	b = b[size:]
	return b[:n:n], b[n:], nil
}

// encodeLocation returns the value of a position.
func encodeLocation(key []byte, stream eventstore.StreamID, r eventstore.Revision) []byte {
	value := make([]byte, checksumLen, checksumLen+binary.MaxVarintLen64+len(stream))
	value = binary.AppendUvarint(value, uint64(r))
	value = append(value, stream...)
	binary.BigEndian.PutUint32(value, placeChecksum(key, value))
	return value
}

func placeChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Update(0, castagnoli, key), castagnoli, value[checksumLen:])
}

// decodeLocation is the reverse of positionKey and encodeLocation.
func decodeLocation(key, value []byte) (eventstore.Position, eventstore.StreamID, eventstore.Revision, error) {
	corrupt := func(why string) (eventstore.Position, eventstore.StreamID, eventstore.Revision, error) {
		return 0, "", 0, &eventstore.CorruptError{Why: fmt.Sprintf("position key %x: %s", key, why)}
	}
	if len(key) != 9 || key[0] != positionPrefix {
		return corrupt("is not a position's")
	}
	if len(value) < checksumLen {
		return corrupt(fmt.Sprintf("its record has %d bytes", len(value)))
	}
	if got, want := placeChecksum(key, value), binary.BigEndian.Uint32(value); got != want {
		return corrupt(fmt.Sprintf("its checksum is %08x, want %08x", got, want))
	}
	r, n := binary.Uvarint(value[checksumLen:])
	if n <= 0 {
		return corrupt("its revision can't be read")
	}
	return eventstore.Position(binary.BigEndian.Uint64(key[1:])),
		eventstore.StreamID(value[checksumLen+n:]), eventstore.Revision(r), nil
}
