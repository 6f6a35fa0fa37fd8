package viewtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/writ-pve/writ/projections"
)

// Memory is an in-memory view. It starts no goroutine, so it can be used in a synctest bubble.
type Memory struct {
	mu      sync.Mutex // guards everything below
	entries map[string][]byte
	commits int
}

// NewMemory returns an empty view.
func NewMemory() *Memory { return &Memory{entries: make(map[string][]byte)} }

// Commits returns the number of commits and clears.
func (m *Memory) Commits() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.commits
}

// Get implements [projections.ViewStore].
func (m *Memory) Get(ctx context.Context, key string) ([]byte, bool, error) {
	if err := ctx.Err(); err != nil {
		return nil, false, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	v, ok := m.entries[key]
	return bytes.Clone(v), ok, nil
}

// Scan implements [projections.ViewStore].
func (m *Memory) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return m.ScanFrom(ctx, prefix, "")
}

// ScanFrom implements [projections.ViewStore].
func (m *Memory) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error] {
	return func(yield func(projections.Entry, error) bool) {
		m.mu.Lock()
		all := maps.Clone(m.entries)
		m.mu.Unlock()
		for _, key := range slices.Sorted(maps.Keys(all)) {
			if err := ctx.Err(); err != nil {
				yield(projections.Entry{}, err)
				return
			}
			if strings.HasPrefix(key, prefix) && key >= from && !yield(projections.Entry{Key: key, Value: bytes.Clone(all[key])}, nil) {
				return
			}
		}
	}
}

// Snapshot implements [projections.ViewStore].
func (m *Memory) Snapshot(ctx context.Context, read func(projections.ViewReader) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	now := &Memory{entries: maps.Clone(m.entries)} // values are replaced, never changed
	m.mu.Unlock()
	return read(now)
}

// Commit implements [projections.ViewStore].
func (m *Memory) Commit(ctx context.Context, b projections.Batch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range b.Set {
		m.entries[e.Key] = append([]byte{}, e.Value...)
	}
	for _, key := range b.Delete {
		delete(m.entries, key)
	}
	m.commits++
	return nil
}

// Clear implements [projections.ViewStore].
func (m *Memory) Clear(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.entries)
	m.commits++
	return nil
}

// ErrInjected is wrapped by every injected error.
var ErrInjected = errors.New("injected fault")

// A Fault is how a write fails. The zero value means that it succeeds.
type Fault uint8

const (
	// Lost: the write returns an error and has no effect.
	Lost Fault = iota + 1
	// DoneButFailed: the write returns an error but took effect.
	DoneButFailed
)

// Faulty wraps a view with programmable errors. Set the hooks before first use. They may be called
// concurrently.
type Faulty struct {
	// OnWrite returns the fault of the n-th commit or clear, from 1. Optional.
	OnWrite func(n int) Fault
	// OnRead returns the error of the n-th read, from 1. Optional.
	OnRead func(n int) error

	*faultyReads

	view projections.ViewStore

	reads  atomic.Int64
	mu     sync.Mutex // guards writes
	writes int
}

// faultyReads wraps a view or a snapshot.
type faultyReads struct {
	view projections.ViewReader
	fail func() error
}

// NewFaulty wraps a view.
func NewFaulty(view projections.ViewStore) *Faulty {
	f := &Faulty{view: view}
	f.faultyReads = &faultyReads{view, f.read}
	return f
}

// Get implements [projections.ViewStore].
func (f *faultyReads) Get(ctx context.Context, key string) ([]byte, bool, error) {
	if err := f.fail(); err != nil {
		return nil, false, err
	}
	return f.view.Get(ctx, key)
}

// Scan implements [projections.ViewStore].
func (f *faultyReads) Scan(ctx context.Context, prefix string) iter.Seq2[projections.Entry, error] {
	return f.ScanFrom(ctx, prefix, "")
}

// ScanFrom implements [projections.ViewStore].
func (f *faultyReads) ScanFrom(ctx context.Context, prefix, from string) iter.Seq2[projections.Entry, error] {
	if err := f.fail(); err != nil {
		return func(yield func(projections.Entry, error) bool) { yield(projections.Entry{}, err) }
	}
	return f.view.ScanFrom(ctx, prefix, from)
}

// Snapshot implements [projections.ViewStore].
func (f *Faulty) Snapshot(ctx context.Context, read func(projections.ViewReader) error) error {
	return f.view.Snapshot(ctx, func(now projections.ViewReader) error { return read(&faultyReads{now, f.read}) })
}

// Commit implements [projections.ViewStore].
func (f *Faulty) Commit(ctx context.Context, b projections.Batch) error {
	return f.write(func() error { return f.view.Commit(ctx, b) })
}

// Clear implements [projections.ViewStore].
func (f *Faulty) Clear(ctx context.Context) error {
	return f.write(func() error { return f.view.Clear(ctx) })
}

func (f *Faulty) read() error {
	n := int(f.reads.Add(1))
	if f.OnRead == nil {
		return nil
	}
	if err := f.OnRead(n); err != nil {
		return fmt.Errorf("%w: read %d: %w", ErrInjected, n, err)
	}
	return nil
}

func (f *Faulty) write(do func() error) error {
	f.mu.Lock()
	f.writes++
	n := f.writes
	f.mu.Unlock()
	var fault Fault
	if f.OnWrite != nil {
		fault = f.OnWrite(n)
	}
	if fault == Lost {
		return fmt.Errorf("%w: write %d lost", ErrInjected, n)
	}
	if err := do(); err != nil {
		return err
	}
	if fault == DoneButFailed {
		return fmt.Errorf("%w: write %d done, but reported as failed", ErrInjected, n)
	}
	return nil
}
