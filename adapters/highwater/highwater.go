// Package highwater keeps a ledger's high-water mark in a file: the id and position of a recent
// event. The mark reveals an old copy of the ledger. So the file belongs on another disk than the
// ledger, and must not be restored together with it.
package highwater

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/durable"
)

// A File implements [leader.MarkStore].
type File struct{ path string }

var _ leader.MarkStore = File{}

// At returns the mark at a path. The file may be missing, but its folder must exist.
func At(path string) File { return File{path: path} }

// Path returns the file's path.
func (f File) Path() string { return f.path }

// stored is the content of the file.
type stored struct {
	Version  int       `json:"version"`
	Ledger   string    `json:"ledger"`
	Position uint64    `json:"position"`
	Event    string    `json:"event"`
	At       time.Time `json:"at"`
}

// Seen implements [leader.MarkStore]. An unreadable or damaged file is an error, and never
// counts as a missing mark.
func (f File) Seen(context.Context) (leader.Mark, bool, error) {
	data, err := f.read()
	if errors.Is(err, os.ErrNotExist) {
		return leader.Mark{}, false, nil
	}
	if err != nil {
		return leader.Mark{}, false, err
	}
	m, err := parse(data)
	if err != nil {
		return leader.Mark{}, false, fmt.Errorf("%s: %w", f.path, err)
	}
	return m, true, nil
}

// maxBytes is far more than a mark takes.
const maxBytes = 64 << 10

func (f File) read() ([]byte, error) {
	file, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	data, err := io.ReadAll(io.LimitReader(file, maxBytes+1))
	if len(data) > maxBytes {
		return nil, fmt.Errorf("%s: not a high-water mark: more than %d bytes, this can't be the right file", f.path, maxBytes)
	}
	return data, err
}

func parse(data []byte) (leader.Mark, error) {
	var s stored
	if err := json.Unmarshal(data, &s, json.RejectUnknownMembers(true)); err != nil {
		return leader.Mark{}, fmt.Errorf("not a high-water mark: %w", err)
	}
	if s.Version != 1 {
		return leader.Mark{}, fmt.Errorf("high-water mark of version %d, this program reads version 1", s.Version)
	}
	m := leader.Mark{Ledger: eventstore.LedgerID(s.Ledger), Position: eventstore.Position(s.Position), At: s.At}
	id, err := hex.DecodeString(s.Event)
	if err != nil || len(id) != len(m.Event) || s.Event != strings.ToLower(s.Event) {
		return leader.Mark{}, fmt.Errorf("high-water mark: event: got %q, want %d lower-case hex digits", s.Event, 2*len(m.Event))
	}
	copy(m.Event[:], id)
	return m, nil
}

// Keep implements [leader.MarkStore]. It replaces the file atomically, and keeps its mode and owner.
func (f File) Keep(_ context.Context, m leader.Mark) error {
	data, err := json.Marshal(stored{
		Version: 1, Ledger: string(m.Ledger), Position: uint64(m.Position), Event: hex.EncodeToString(m.Event[:]), At: m.At.UTC(),
	}, jsontext.Multiline(true))
	if err != nil {
		return err
	}
	return f.replace(append(data, '\n'))
}

func (f File) replace(data []byte) error {
	if old, err := os.Stat(f.path); err == nil && !old.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file, so it can't hold a mark", f.path) // root would replace /dev/null
	}

	return durable.Replace(f.path, func(next *os.File) error {
		if _, err := next.Write(data); err != nil {
			return err
		}

		err := durable.Inherit(next, f.path)
		if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EINVAL) {
			return nil // a container's root may be unable to give files away, and must still save the mark
		}
		return err
	})
}
