package op

import (
	"errors"
	"fmt"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/internal/text"
)

// Marshal returns the stored form of a value, which is deterministic.
func Marshal(v any) ([]byte, error) {
	return json.Marshal(v, json.Deterministic(true))
}

// Unmarshal decodes stored bytes strictly: it rejects unknown and duplicate members, names in another case,
// invalid UTF-8 and trailing data. A program that doesn't understand all of an event must not act on it.
func Unmarshal(data []byte, v any) error {
	return json.Unmarshal(data, v, json.RejectUnknownMembers(true), jsontext.AllowDuplicateNames(false))
}

// ErrUnknownEvent means that a stream holds an event of an unknown type.
var ErrUnknownEvent = errors.New("unknown event type")

// Decode decodes an event of an operation's stream, in every version that was ever written.
func Decode(typ string, data []byte) (Event, error) {
	var e Event
	switch typ {
	case TypeStarted:
		e = new(Started)
	case TypeLaunching:
		e = new(Launching)
	case TypeTaskRunning:
		e = new(TaskRunning)
	case TypeSucceeded:
		e = new(Succeeded)
	case TypeFailed:
		e = new(Failed)
	case TypeVoided:
		e = new(Voided)
	case TypeFenced:
		e = new(Fenced)
	case TypeFenceReleased:
		e = new(FenceReleased)
	default:
		return nil, fmt.Errorf("%w %q", ErrUnknownEvent, clip(typ))
	}

	if err := Unmarshal(data, e); err != nil {
		return nil, newDecodeError(typ, err)
	}
	return e, nil
}

// DecodeAs decodes an event of another stream into the one of these empty events that has its type.
func DecodeAs[E interface{ Type() string }](typ string, data []byte, events ...E) (E, error) {
	var none E
	for _, e := range events {
		if e.Type() != typ {
			continue
		}
		if err := Unmarshal(data, e); err != nil {
			return none, newDecodeError(typ, err)
		}
		return e, nil
	}
	return none, fmt.Errorf("%w %q", ErrUnknownEvent, clip(typ))
}

// A decodeError has a short text, and keeps its cause.
type decodeError struct {
	text  string
	cause error
}

func newDecodeError(typ string, err error) error {
	return &decodeError{typ + ": " + clipError(err), err}
}

func (e *decodeError) Error() string { return e.text }

func (e *decodeError) Unwrap() error { return e.cause }

// IsOfNewerVersion reports whether an event can't be decoded because this version lacks its type, or one of its members. Check the
// event's chain hash first, because damage can look the same.
func IsOfNewerVersion(err error) bool {
	return errors.Is(err, ErrUnknownEvent) || errors.Is(err, json.ErrUnknownName)
}

// clipError limits the length of an error, which may quote a member's name as long as the event.
func clipError(err error) string { return text.Clip(err.Error(), 200) }
