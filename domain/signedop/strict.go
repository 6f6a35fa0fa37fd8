package signedop

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/internal/text"
)

// maxDepth limits the nesting of documents and envelopes, which need three levels.
const maxDepth = 4

// decodeStrict decodes a JSON object into v, and rejects any form but the canonical one. what names the object in errors, and
// required lists its required members.
func decodeStrict(what string, data []byte, required []string, v any) error {
	names, err := scan(what, data)
	if err != nil {
		return err
	}
	for _, name := range required {
		if !names[name] {
			return malformed(name, "missing from the %s", what)
		}
	}
	if err := json.Unmarshal(data, v, strictly); err != nil {
		return explain(what, err)
	}
	// Check the form last: the errors above are more helpful than the position of a wrong byte.
	canonical, err := canonicalize(bytes.Clone(data))
	if err != nil {
		return malformed(what, "%v", err)
	}
	return sameForm(what, data, canonical)
}

// strictly holds the options for all JSON in this package.
var strictly = json.JoinOptions(json.RejectUnknownMembers(true), json.WithUnmarshalers(json.UnmarshalFunc(unmarshalTime)))

// An encoder has a canonical encoding.
type encoder interface {
	Encode() ([]byte, error)
}

// parsePayload parses the exact signed bytes of any kind of document.
func parsePayload[T encoder](what string, payload []byte, required []string) (T, error) {
	if v, ok := readBack[T](payload); ok {
		return v, nil
	}
	return parseClosely[T](what, payload, required)
}

// readBack is a fast path for valid payloads, which is nearly all. It encodes the result again and compares the bytes, which
// proves that the payload is canonical and complete. For other payloads it returns false.
func readBack[T encoder](payload []byte) (v T, ok bool) {
	if json.Unmarshal(payload, &v, strictly) != nil {
		return v, false
	}
	again, err := v.Encode()
	return v, err == nil && bytes.Equal(payload, again)
}

// RecordedDocument returns the document of a writ that the gate has accepted, for lists. It doesn't repeat the checks of [Parse],
// so no decision may rest on it.
func RecordedDocument(raw []byte) (d Document, _ error) {
	env, err := parseEnvelope(raw, kindOp)
	if err == nil {
		err = json.Unmarshal(env.payload, &d, strictly)
	}
	return d, err
}

// parseClosely checks each rule, to report which one a payload breaks. It accepts the same payloads as readBack.
func parseClosely[T encoder](what string, payload []byte, required []string) (T, error) {
	var v, none T
	if err := decodeStrict(what, payload, required, &v); err != nil {
		return none, err
	}
	again, err := v.Encode()
	if err != nil {
		return none, err
	}
	// Ambiguous or redundant content results in different bytes.
	if err := sameForm(what, payload, again); err != nil {
		return none, err
	}
	return v, nil
}

// scan reads the tokens of a JSON object in bounded space, and returns the names of its members. It rejects invalid JSON,
// invalid UTF-8, duplicate names, null, and numbers that are not integers.
func scan(what string, data []byte) (map[string]bool, error) {
	dec := jsontext.NewDecoder(bytes.NewBuffer(data))
	names := make(map[string]bool)
	if k := dec.PeekKind(); k != jsontext.KindBeginObject {
		return nil, malformed(what, "byte 0: a JSON object is required")
	}

	for {
		tok, err := dec.ReadToken()
		if err != nil {
			return nil, explain(what, err)
		}

		depth := dec.StackDepth()
		if depth == 0 {
			break
		}
		if depth > maxDepth {
			return nil, malformed(what, "byte %d: nested deeper than %d", dec.InputOffset()-1, maxDepth)
		}

		kind, n := dec.StackIndex(depth)
		switch k := tok.Kind(); {
		case k == jsontext.KindNull:
			return nil, malformed(fieldOf(what, dec.StackPointer()), "null is never allowed: a member without value is left out")
		case k == jsontext.KindNumber && strings.ContainsAny(tok.String(), ".eE"):
			return nil, malformed(fieldOf(what, dec.StackPointer()), "%s is not a plain integer", quote(tok.String()))
		case depth == 1 && kind == jsontext.KindBeginObject && n%2 == 1: // after a name, before its value
			names[tok.String()] = true
		}
	}

	if end := dec.InputOffset(); end != int64(len(data)) {
		return nil, malformed(what, "byte %d: %d more bytes after the end (a line end is one too many)", end, int64(len(data))-end)
	}
	return names, nil
}

// canonicalize converts data in place to the canonical form of RFC 8785.
func canonicalize(data []byte) ([]byte, error) {
	v := jsontext.Value(data)
	if err := v.Canonicalize(); err != nil {
		return nil, err
	}
	return v, nil
}

// sameForm rejects data that are not in canonical form.
func sameForm(what string, data, canonical []byte) error {
	if bytes.Equal(data, canonical) {
		return nil
	}
	at := 0
	for at < len(data) && at < len(canonical) && data[at] == canonical[at] {
		at++
	}
	return malformed(what,
		"byte %d: not in the canonical form of RFC 8785 (sorted members, no white space, shortest numbers, "+
			"no escapes except for quotes, backslashes and control characters, nothing empty that may be left out)", at)
}

// errTimeForm is the error for an invalid time.
var errTimeForm = errors.New("not a time in UTC and whole seconds, such as " + timeExample)

const (
	timeLayout  = "2006-01-02T15:04:05Z"
	timeExample = "2026-11-23T09:00:00Z"
)

// unmarshalTime accepts only one of the many forms that RFC 3339 allows.
func unmarshalTime(data []byte, t *time.Time) error {
	s, err := strconv.Unquote(string(data))
	if err != nil {
		return errTimeForm
	}
	parsed, err := time.Parse(timeLayout, s)
	if err != nil || parsed.Format(timeLayout) != s {
		return errTimeForm
	}
	*t = parsed
	return nil
}

// explain converts an error of the JSON library to a *MalformedError.
func explain(what string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return malformed(what, "ends too early")
	}
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return malformed(fieldOf(what, e.JSONPointer), "byte %d: %s", e.ByteOffset, printable(e.Err.Error()))
	}
	e, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return malformed(what, "%s", printable(err.Error()))
	}
	field := fieldOf(what, e.JSONPointer)
	switch {
	case errors.Is(e.Err, json.ErrUnknownName):
		return malformed(field, "byte %d: no such member (names are compared byte for byte)", e.ByteOffset)
	case errors.Is(e.Err, errTimeForm):
		return malformed(field, "byte %d: %v", e.ByteOffset, errTimeForm)
	case e.GoType != nil:
		return malformed(field, "byte %d: %s does not fit, %s is required",
			e.ByteOffset, kindName(e.JSONKind), goKindName(e.GoType.Kind().String()))
	}
	return malformed(field, "byte %d: wrong value", e.ByteOffset)
}

// kindName describes a JSON value.
func kindName(k jsontext.Kind) string {
	names := map[jsontext.Kind]string{
		jsontext.KindTrue: "a boolean", jsontext.KindFalse: "a boolean", jsontext.KindString: "a string",
		jsontext.KindNumber: "this number", jsontext.KindBeginObject: "an object", jsontext.KindBeginArray: "an array",
	}
	if name, ok := names[k]; ok {
		return name
	}
	return "this value"
}

// goKindName describes the JSON value that a Go type requires.
func goKindName(kind string) string {
	switch kind {
	case "bool":
		return "a boolean"
	case "string":
		return "a string"
	case "int", "int64":
		return "an integer of at most 64 bits"
	case "uint64":
		return "an integer of at most 64 bits that is not negative"
	case "slice":
		return "an array"
	}
	return "an object"
}

// fieldOf converts a JSON pointer to a path such as signatures[0].sig.
func fieldOf(what string, p jsontext.Pointer) string {
	var b strings.Builder
	for tok := range p.Tokens() {
		_, err := strconv.ParseUint(tok, 10, 16)
		switch {
		case err == nil:
			b.WriteString("[" + tok + "]")
			continue
		case b.Len() > 0:
			b.WriteByte('.')
		}
		b.WriteString(memberName(tok))
	}
	if b.Len() == 0 {
		return what
	}
	return b.String()
}

// memberName quotes and clips unusual names of members, to less than the length of a nonce.
func memberName(s string) string {
	const limit = 16
	plain := s != ""
	for i := range len(s) {
		c := s[i]
		plain = plain && (c == '_' || isAlphanumeric(c))
	}
	if plain && len(s) <= limit {
		return s
	}
	return text.Quote(s, limit)
}

// printable clips a library's message, and escapes control characters.
func printable(s string) string {
	s = strconv.QuoteToASCII(s[:min(len(s), 2*clipBytes)])
	return s[1 : len(s)-1]
}
