package api

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Reply is a decoded answer with status 200.
type Reply struct {
	data  jsontext.Value
	Total int // rows of a list with pages; 0 if unknown
}

// ParseReply refuses everything except the API's JSON. The library would accept a page, an empty body, or an object
// without data.
func ParseReply(body []byte) (Reply, error) {
	if len(body) == 0 {
		return Reply{}, errors.New("the answer is empty")
	}
	var shape struct {
		Data  jsontext.Value `json:"data"`
		Total Number         `json:"total"`
	}
	if err := unmarshal(body, &shape); err != nil {
		if bytes.Contains(body, []byte(`"data":`)) { // perhaps a guest's configuration, which may hold secrets
			return Reply{}, fmt.Errorf("the answer of %d bytes is not JSON of Proxmox VE: %w", len(body), err)
		}
		return Reply{}, fmt.Errorf("the answer %q is not JSON of Proxmox VE: %w", Clip(string(body)), err)
	}
	if shape.Data == nil {
		return Reply{}, fmt.Errorf("the answer %q has no data, it is not from Proxmox VE", Clip(string(body)))
	}
	return Reply{data: shape.Data, Total: int(shape.Total)}, nil
}

// Decode decodes the data. null is an error.
func (r Reply) Decode(v any) error {
	if r.data.Kind() == jsontext.KindNull {
		return errors.New("the answer's data is null")
	}
	if err := unmarshal(r.data, v); err != nil {
		return fmt.Errorf("the answer's data can't be read: %w", err)
	}
	return nil
}

// unmarshal requires exact, unique names and ignores unknown ones, as every version adds some.
func unmarshal(data []byte, v any) error {
	return json.Unmarshal(data, v, jsontext.AllowInvalidUTF8(true))
}

// Number is an integer, which Proxmox VE sends as a number or string.
type Number int64

// UnmarshalJSON implements json.Unmarshaler.
func (n *Number) UnmarshalJSON(raw []byte) error {
	s, err := Scalar(raw)
	if err != nil {
		return err
	}
	i, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return fmt.Errorf("%s is not an integer", Clip(string(raw)))
	}
	*n = Number(i)
	return nil
}

// Flag is a boolean, which Proxmox VE sends as 1 or 0, as a number or string.
type Flag bool

// UnmarshalJSON implements json.Unmarshaler.
func (f *Flag) UnmarshalJSON(raw []byte) error {
	s, err := Scalar(raw)
	if err != nil {
		return err
	}
	switch s {
	case "1", "true":
		*f = true
	case "0", "false":
		*f = false
	default:
		return fmt.Errorf("%s is neither 1 nor 0", Clip(string(raw)))
	}
	return nil
}

// Scalar returns a string, number or boolean as text.
func Scalar(raw jsontext.Value) (string, error) {
	if raw.Kind() == jsontext.KindString {
		var s string
		err := unmarshal(raw, &s)
		return s, err
	}
	if k := raw.Kind(); k == jsontext.KindNumber || k == jsontext.KindTrue || k == jsontext.KindFalse {
		return string(raw), nil
	}
	return "", fmt.Errorf("%s is not a single value", Clip(string(raw)))
}
