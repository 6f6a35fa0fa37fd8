package call

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// readJSON parses a JSON body. It refuses duplicate names, of which the host would use the last.
func readJSON(path string, body []byte) (Params, error) {
	d := jsontext.NewDecoder(bytes.NewReader(body))
	t, err := d.ReadToken()
	if err != nil {
		return nil, fmt.Errorf("no JSON: %w", err)
	}
	switch t.Kind() {
	case 'n': // some tools send null without parameters
		return Params{}, nothingFollows(d)
	case '{':
	default:
		return nil, errors.New("JSON has to be an object")
	}

	params := Params{}
	for d.PeekKind() != '}' {
		t, err := d.ReadToken()
		if err != nil {
			return nil, fmt.Errorf("no JSON: %w", err)
		}
		name := t.String()

		params[name], err = readValues(d)
		if err == nil {
			err = checkValues(path, name, params[name]...)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", clip(name), err)
		}
	}

	if _, err := d.ReadToken(); err != nil {
		return nil, fmt.Errorf("no JSON: %w", err)
	}
	return params, nothingFollows(d)
}

func nothingFollows(d *jsontext.Decoder) error {
	if _, err := d.ReadToken(); !errors.Is(err, io.EOF) {
		return errors.New("something follows the JSON value")
	}
	return nil
}

func readValues(d *jsontext.Decoder) ([]string, error) {
	if d.PeekKind() != '[' {
		value, err := readValue(d)
		return []string{value}, err
	}
	if _, err := d.ReadToken(); err != nil {
		return nil, err
	}
	values := []string{}
	for d.PeekKind() != ']' {
		value, err := readValue(d)
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	_, err := d.ReadToken()
	return values, err
}

// readValue converts a scalar to a string as the host does.
func readValue(d *jsontext.Decoder) (string, error) {
	t, err := d.ReadToken()
	if err != nil {
		return "", fmt.Errorf("no JSON: %w", err)
	}
	switch t.Kind() {
	case 't':
		return "1", nil
	case 'f':
		return "0", nil
	case '"':
		return t.String(), nil
	case '0':
		return number(t.String())
	case 'n':
		return "", errors.New("the value can't be null: leave the parameter out")
	}
	return "", fmt.Errorf("the value can't be %s", t.Kind())
}

// number formats a number as the host does: 1.0 and 1e0 are 1.
func number(s string) (string, error) {
	if !strings.ContainsAny(s, ".eE") && s != "-0" {
		return s, nil
	}
	f, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsInf(f, 0) {
		return "", fmt.Errorf("%s is too large a number", clip(s))
	}
	return strconv.FormatFloat(f+0, 'g', 15, 64), nil
}
