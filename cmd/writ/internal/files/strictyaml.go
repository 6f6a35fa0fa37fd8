package files

import (
	"bytes"
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"go.yaml.in/yaml/v4"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/internal/textfile"
)

// This file reads YAML files strictly: mistakes that other parsers ignore are errors with
// line and hint.

// MaxYAMLBytes bounds the size of a file.
const MaxYAMLBytes = 1 << 20

// A YAMLFile is a valid YAML file: one document, without duplicate, unknown and empty keys, and without
// anchors. It knows the line of each value, for errors that are found later.
type YAMLFile struct {
	Path string
	data []byte // in UTF-8
	root *yaml.Node
	// Source is the digest of the file's bytes.
	Source op.Digest
}

// A YAMLError is a problem in a file.
type YAMLError struct {
	Path string
	Line int // from 1; 0 for the whole file
	Why  string
	Hint string // what to do; may be empty
}

func (e *YAMLError) Error() string {
	var b strings.Builder
	b.WriteString(e.Path)
	if e.Line > 0 {
		b.WriteString(":" + strconv.Itoa(e.Line))
	}
	b.WriteString(": " + e.Why)
	if e.Hint != "" {
		b.WriteString(" (" + e.Hint + ")")
	}
	return b.String()
}

// ReadYAML parses a file into out. After an error, out is invalid.
func ReadYAML(path string, out any) (*YAMLFile, error) {
	f, err := os.Open(path) //nolint:gosec // the path is the operator's
	if err != nil {
		return nil, Error("read", path, err)
	}
	defer f.Close()

	data, err := io.ReadAll(io.LimitReader(f, MaxYAMLBytes+1))
	if errors.Is(err, syscall.EISDIR) {
		return nil, &YAMLError{Path: path, Why: "is a folder", Hint: "name the file in it"}
	}
	if err != nil {
		return nil, err // it names the file
	}

	text, err := textfile.DecodePlain(data)
	if encoding, ok := errors.AsType[*textfile.EncodingError](err); ok {
		return nil, &YAMLError{Path: path, Line: encoding.Line, Why: encoding.Why(), Hint: "save it as UTF-8"}
	}
	if err != nil {
		return nil, &YAMLError{Path: path, Why: err.Error()}
	}

	y, err := ParseYAML(path, text, out)
	if err != nil {
		return nil, err
	}
	y.Source = op.DigestOf(data)
	return y, nil
}

// ParseYAML parses data into out. path is for errors.
func ParseYAML(path string, data []byte, out any) (*YAMLFile, error) {
	y := &YAMLFile{Path: path, data: data}
	if len(data) > MaxYAMLBytes {
		return nil, &YAMLError{Path: path, Why: fmt.Sprintf("larger than %d bytes", MaxYAMLBytes), Hint: "is this the right file?"}
	}
	var root yaml.Node
	if err := yaml.Load(data, &root); err != nil {
		return nil, y.syntaxError(err)
	}
	if root.Kind != yaml.DocumentNode || len(root.Content) != 1 {
		return nil, &YAMLError{Path: path, Why: "holds nothing", Hint: "at least one key is required"}
	}
	y.root = root.Content[0]
	if err := y.check(y.root, reflect.TypeOf(out).Elem(), ""); err != nil {
		return nil, err
	}
	if err := yaml.Load(data, out, yaml.WithKnownFields()); err != nil {
		return nil, y.syntaxError(err)
	}
	return y, nil
}

// ParseYAMLValue parses the value of one key from a single line, such as a variable. name is for
// errors.
func ParseYAMLValue(name, text, key string, out any) error {
	y := &YAMLFile{Path: name, data: []byte(text)}
	var root yaml.Node
	err := yaml.Load(y.data, &root)
	if err == nil && len(root.Content) == 1 {
		if err = y.check(root.Content[0], reflect.TypeOf(out).Elem(), key); err == nil {
			err = yaml.Load(y.data, out, yaml.WithKnownFields())
		}
	}
	var known *YAMLError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		known.Line = 0
		return known
	}
	bad := &YAMLError{Path: name, Why: key + ": " + err.Error(), Hint: "write it as in YAML, on one line"}
	if errors.As(y.syntaxError(err), &known) {
		bad.Why = key + ": " + known.Why
	}
	return bad
}

// syntaxError converts an error of the YAML library.
func (y *YAMLFile) syntaxError(err error) error {
	var one *yaml.LoadError
	var many *yaml.LoadErrors
	if errors.As(err, &many) && len(many.Errors) > 0 {
		one = many.Errors[0]
	}
	if one == nil && !errors.As(err, &one) {
		return &YAMLError{Path: y.Path, Why: err.Error()}
	}

	why := strings.TrimPrefix(one.Message, "yaml: ")
	switch {
	case strings.HasPrefix(why, "no documents"):
		return &YAMLError{Path: y.Path, Why: "holds nothing", Hint: "at least one key is required"}
	case strings.Contains(why, "found multiple"):
		return &YAMLError{Path: y.Path, Why: "holds more than one document", Hint: "remove the line with ---"}
	}

	e := &YAMLError{Path: y.Path, Line: one.Mark.Line, Why: why}
	switch line := y.line(one.Mark.Line); {
	case strings.Contains(indentOf(line), "\t"):
		e.Why, e.Hint = "a tab where YAML wants spaces", "indent with two spaces"
	case strings.HasPrefix(strings.TrimSpace(line), "```"):
		e.Why, e.Hint = "this line belongs to the page that the text was copied from", "remove it"
	case strings.Contains(why, "unknown anchor"):
		e.Hint = `put a value that begins with * in quotes, as in "*-test"`
	case strings.Contains(why, "could not find expected ':'"): // found after the line
		e.Why, e.Hint = "a key without a value, here or on a line above", "write a space after each colon, as in key: value"
	case strings.Contains(why, "mapping values are not allowed"), strings.Contains(why, "did not find expected key"),
		strings.Contains(why, "expected '-' indicator"):
		e.Why = "this line doesn't fit the lines above"
		e.Hint = "indent keys of the same level equally, and quote values that contain a colon or a quote"
	}
	return e
}

func (y *YAMLFile) line(n int) string {
	lines := bytes.Split(y.data, []byte("\n"))
	if n < 1 || n > len(lines) {
		return ""
	}
	return string(lines[n-1])
}

func indentOf(line string) string {
	return line[:len(line)-len(strings.TrimLeft(line, " \t"))]
}

// check compares the document with the type. Unknown keys and empty values are errors, because the
// default that would apply may be dangerous.
func (y *YAMLFile) check(n *yaml.Node, t reflect.Type, path string) error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	named := nameOfPath(path)
	switch {
	case n.Kind == yaml.AliasNode || n.Anchor != "":
		return y.errorAt(n, "write the value out", "%s: anchors and aliases are not allowed", named)
	case n.Kind == yaml.ScalarNode:
		return y.checkScalar(n, t, path)
	case n.Kind == yaml.MappingNode && t.Kind() == reflect.Struct:
		return y.checkFields(n, t, path)
	case n.Kind == yaml.MappingNode && t.Kind() == reflect.Map:
		return y.checkMap(n, t, path)
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		return y.checkList(n, t, path)
	}
	return y.errorAt(n, "", "%s: one value is required, not a list or keys", named)
}

func (y *YAMLFile) checkScalar(n *yaml.Node, t reflect.Type, path string) error {
	switch {
	case n.Tag == "!!null":
		return y.errorAt(n, "give a value, or remove the key", "%s: empty", nameOfPath(path))
	case path == "": // don't quote the text, which may be a secret
		return y.errorAt(n, "is this the right file?", "the file holds plain text instead of keys and values")
	case t.Kind() == reflect.Slice:
		return y.errorAt(n, "write ["+n.Value+"]", "%s: a list is required", path)
	case ReadsText(t):
		if err := checkText(t, n.Value); err != nil {
			return y.errorAt(n, "", "%s: %v", path, err)
		}
	case hasKeys(t):
		return y.errorAt(n, "put its keys on lines of their own, indented",
			"%s: keys are required, not the one value %q", path, n.Value)
	case t.Kind() == reflect.Int && n.Tag != "!!int":
		return y.errorAt(n, "", "%s: a whole number is required, not %q", path, n.Value)
	case t.Kind() == reflect.Float64 && n.Tag != "!!int" && n.Tag != "!!float":
		return y.errorAt(n, "", "%s: a number such as 0.5 is required, not %q", path, n.Value)
	case t.Kind() == reflect.Int && !decimalNumber.MatchString(n.Value), // 010 would be read as 8
		t.Kind() == reflect.Float64 && !decimalFraction.MatchString(n.Value):
		return y.errorAt(n, "write digits alone, none of them a leading 0",
			"%s: numbers are decimal, %q is not", path, n.Value)
	case t.Kind() == reflect.Bool && n.Tag != "!!bool":
		return y.errorAt(n, "", "%s: true or false is required, not %q", path, n.Value)
	}
	return nil
}

func (y *YAMLFile) checkMap(n *yaml.Node, t reflect.Type, path string) error {
	for key, value := range pairs(n) {
		if key.Kind != yaml.ScalarNode || key.Tag == "!!merge" || key.Tag == "!!null" {
			return y.errorAt(key, "", "%s: a key must be a plain name", nameOfPath(path))
		}
		if err := y.check(value, t.Elem(), JoinKey(path, key.Value)); err != nil {
			return err
		}
	}
	return nil
}

func (y *YAMLFile) checkList(n *yaml.Node, t reflect.Type, path string) error {
	for i, item := range n.Content {
		if err := y.check(item, t.Elem(), fmt.Sprintf("%s[%d]", path, i)); err != nil {
			return err
		}
	}
	return nil
}

func (y *YAMLFile) checkFields(n *yaml.Node, t reflect.Type, path string) error {
	fields := YAMLFields(t)
	for key, value := range pairs(n) {
		i := slices.IndexFunc(fields, func(f YAMLField) bool { return f.Name == key.Value })
		if i < 0 || key.Kind != yaml.ScalarNode {
			return &YAMLError{
				Path: y.Path,
				Line: key.Line,
				Why:  fmt.Sprintf("unknown key %q", JoinKey(path, key.Value)),
				Hint: hintForKey(n, key.Value, path, fields),
			}
		}
		if err := y.check(value, fields[i].Type, JoinKey(path, key.Value)); err != nil {
			return err
		}
	}
	return nil
}

// errorAt returns an error with the line of a node.
func (y *YAMLFile) errorAt(n *yaml.Node, hint, format string, args ...any) error {
	return &YAMLError{Path: y.Path, Line: n.Line, Why: fmt.Sprintf(format, args...), Hint: hint}
}

// nameOfPath returns what errors call the value at a path.
func nameOfPath(path string) string { return cmp.Or(path, "the file") }

// hintForKey suggests the closest known key, or lists them. If no key is known, it is probably the
// wrong file.
func hintForKey(n *yaml.Node, unknown, path string, fields []YAMLField) string {
	known := make([]string, len(fields))
	for i, f := range fields {
		known[i] = f.Name
	}

	if first, rest, isDotted := strings.Cut(unknown, "."); isDotted && slices.Contains(known, first) {
		return fmt.Sprintf("write %s: on its own line, and %s: indented below it", first, rest)
	}
	if parent := parentOfKey(unknown, fields); parent != "" && path != "" { // at the top, it may be the wrong file
		return "it belongs below " + JoinKey(path, parent)
	}
	if meant := text.Nearest(unknown, known); meant != "" {
		return fmt.Sprintf("did you mean %q?", meant)
	}
	hint := "known here: " + strings.Join(known, ", ")
	for key := range pairs(n) {
		if path != "" || slices.Contains(known, key.Value) {
			return hint
		}
	}
	return "is this the right file? " + hint
}

// parentOfKey returns the first field that has a key directly below it, or in its items. It returns "" if there is none.
func parentOfKey(key string, fields []YAMLField) string {
	for _, f := range fields {
		t := f.Type
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		if t.Kind() == reflect.Struct && slices.ContainsFunc(YAMLFields(t), func(inner YAMLField) bool { return inner.Name == key }) {
			return f.Name
		}
	}
	return ""
}

// pairs iterates over the keys and values of a mapping.
func pairs(n *yaml.Node) func(yield func(key, value *yaml.Node) bool) {
	return func(yield func(key, value *yaml.Node) bool) {
		for i := 0; i+1 < len(n.Content); i += 2 {
			if !yield(n.Content[i], n.Content[i+1]) {
				return
			}
		}
	}
}

var (
	decimalNumber   = regexp.MustCompile(`^-?(0|[1-9][0-9]*)$`)
	decimalFraction = regexp.MustCompile(`^[-+]?(0|[1-9][0-9]*)?(\.[0-9]*)?([eE][-+]?[0-9]+)?$`)
)

// A YAMLField is a struct field with its name in YAML.
type YAMLField struct {
	Name  string
	Type  reflect.Type
	Index int
}

// YAMLFields returns the fields that YAML can set.
func YAMLFields(t reflect.Type) []YAMLField {
	var fields []YAMLField
	for i := range t.NumField() {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("yaml"), ",")
		if name == "" || name == "-" {
			continue
		}
		fields = append(fields, YAMLField{Name: name, Type: t.Field(i).Type, Index: i})
	}
	return fields
}

// checkText returns the error of parsing a word as a type.
func checkText(t reflect.Type, word string) error {
	v, ok := reflect.New(t).Interface().(encoding.TextUnmarshaler)
	if !ok {
		return nil
	}
	return v.UnmarshalText([]byte(word))
}

// ReadsText reports whether the type is written as one word.
func ReadsText(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// JoinKey returns the path of a key below another.
func JoinKey(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

// LineOf returns the line of the value at a path such as roles.operator.holders[2], or of its
// closest existing parent, or 0.
func (y *YAMLFile) LineOf(path string) int {
	n, line := y.root, 0
	for path != "" && n != nil {
		var next *yaml.Node
		switch n.Kind {
		case yaml.MappingNode:
			// Names may contain dots, so the longest match counts.
			longest := -1
			for key, value := range pairs(n) {
				rest, ok := strings.CutPrefix(path, key.Value)
				wholeKey := rest == "" || rest[0] == '.' || rest[0] == '['
				if ok && wholeKey && len(key.Value) > longest {
					longest = len(key.Value)
					next = value
					line = key.Line
				}
			}
			if next != nil {
				path = strings.TrimPrefix(path[longest:], ".")
			}
		case yaml.SequenceNode:
			index, rest, ok := strings.Cut(strings.TrimPrefix(path, "["), "]")
			i, err := strconv.Atoi(index)
			inRange := err == nil && i >= 0 && i < len(n.Content)
			if ok && inRange {
				next = n.Content[i]
				line = next.Line
				path = strings.TrimPrefix(rest, ".")
			}
		default:
		}
		n = next
	}
	return line
}

func hasKeys(t reflect.Type) bool { return t.Kind() == reflect.Map || t.Kind() == reflect.Struct }
