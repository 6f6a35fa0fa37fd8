// Package yamledit changes values in YAML files. A change only touches the lines of its key, so people's comments and layout
// stay. Commands change the policy through package policychange.
package yamledit

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A Draft is a YAML file with changes that aren't written yet.
type Draft struct {
	Path         string
	Before, Text string
	Err          error // of the first change that failed

	bom, crlf bool // how the file was saved
}

const byteOrderMark = "\ufeff"

// Read returns a draft of a file, without changes.
func Read(path string) (*Draft, error) {
	text, err := files.ReadText(path, files.MaxYAMLBytes)
	if err != nil {
		return nil, err
	}
	saved, err := files.Read(path, files.MaxYAMLBytes)
	if err != nil {
		return nil, err
	}
	d := New(path, string(text))
	d.bom, d.crlf = bytes.HasPrefix(saved, []byte(byteOrderMark)), bytes.Contains(saved, []byte("\r\n"))
	return d, nil
}

// New returns a draft of a text, without changes.
func New(path, text string) *Draft {
	text = strings.TrimSuffix(text, "\n") + "\n"
	return &Draft{Path: path, Before: text, Text: text}
}

// Changed reports whether the draft has changes that aren't written yet.
func (d *Draft) Changed() bool { return d.Text != d.Before }

// Set replaces or adds a value, which is given as YAML. An empty value removes the key.
func (d *Draft) Set(value string, path ...any) {
	if d.Err != nil {
		return
	}
	text, err := setValue(d.Text, path, value)
	if err != nil {
		d.Err = fmt.Errorf("%s: can't set %s to %q: %w. Make this change in an editor", d.Path, Path(path), value, err)
		return
	}
	d.Text = text
}

// Add appends an item to a list, which may not exist yet.
func (d *Draft) Add(item string, path ...any) { d.Set(item, append(path, End)...) }

// Difference shows the changed lines, with their neighbours.
func (d *Draft) Difference() string {
	_, hunks, _ := strings.Cut(string(diff.Diff("", []byte(d.Before), "", []byte(d.Text))), "\n@@")
	var shown []string
	for line := range strings.Lines("@@" + hunks) {
		switch line = strings.TrimSuffix(line, "\n"); {
		case strings.HasPrefix(line, "@@"):
			shown = append(shown, "")
		case line[0] != ' ' || !isComment(line):
			shown = append(shown, "  "+line[:1]+" "+line[1:])
		}
	}
	return strings.Join(shown, "\n")
}

// Bytes returns the changed file in UTF-8, with the line ends and the byte-order mark that it had.
func (d *Draft) Bytes() []byte {
	text := d.Text
	if d.crlf {
		text = strings.ReplaceAll(text, "\n", "\r\n")
	}
	if d.bom {
		text = byteOrderMark + text
	}
	return []byte(text)
}

// Write replaces the file, unless it has changed since it was read. A link to the file stays a link.
func (d *Draft) Write() error {
	if d.Err != nil || !d.Changed() {
		return d.Err
	}

	unlock, err := files.Lock(d.Path)
	if err != nil {
		return err
	}
	defer unlock()

	if !files.Holds(d.Path, d.Before) {
		return files.ChangedError(d.Path)
	}
	file, err := filepath.EvalSymlinks(d.Path)
	if err == nil {
		err = files.Replace(file, d.Bytes())
	}
	if err == nil {
		d.Before = d.Text
	}
	return err
}
