package op

import (
	"bytes"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// TimeOf returns the time in an event of any type, and false if there is none. It stops reading there, which is usually in the header.
func TimeOf(data []byte) (at time.Time, _ bool) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true)) // Decode rejects them
	if begin, err := dec.ReadToken(); err != nil || begin.Kind() != jsontext.KindBeginObject {
		return at, false
	}

	for {
		name, err := dec.ReadToken()
		if err != nil || name.Kind() != jsontext.KindString {
			return at, false
		}

		isTime := name.String() == "at"
		value, err := dec.ReadValue()
		if err != nil {
			return time.Time{}, false
		}
		if !isTime {
			continue
		}

		if err := json.Unmarshal(value, &at); err != nil {
			return time.Time{}, false
		}
		return at, !at.IsZero()
	}
}
