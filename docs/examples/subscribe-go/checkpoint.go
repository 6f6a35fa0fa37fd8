package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
)

// A checkpoint is the path of a file with the position and the id of the last
// event that was handled. A position alone isn't enough: after a restore, or in
// another store, it belongs to another event.
type checkpoint string

// A lastEvent is what a checkpoint holds.
type lastEvent struct {
	position esdb.Position
	id       string // empty in older files
}

// load returns the last event, or nil if nothing was stored yet.
func (c checkpoint) load() (*lastEvent, error) {
	text, err := os.ReadFile(string(c))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	position, id, _ := strings.Cut(string(text), "\n")
	last := &lastEvent{id: strings.TrimSpace(id)}
	_, err = fmt.Sscanf(position, "%d/%d\n", &last.position.Commit, &last.position.Prepare)
	if err != nil {
		return nil, fmt.Errorf("checkpoint %s: %q is not a position: %w", c, text, err)
	}
	return last, nil
}

// resume returns where to subscribe: after the last event if this ledger has it
// at the same position, and otherwise at the start.
func (c checkpoint) resume(ctx context.Context, client *esdb.Client, last *lastEvent) (esdb.AllPosition, error) {
	if last == nil {
		return esdb.Start{}, nil
	}

	found, err := eventAt(ctx, client, last.position)
	switch {
	case err != nil:
		return nil, err
	case found != nil && last.id == "":
		fmt.Fprintf(os.Stderr, "checkpoint %s has no event id yet: delete it if the ledger was restored or replaced\n", c)
		return last.position, nil
	case found != nil && found.EventID.String() == last.id:
		return last.position, nil
	}

	fmt.Fprintln(os.Stderr, "starting again from the beginning: this ledger doesn't have the checkpoint's event at its position")
	return esdb.Start{}, os.Remove(string(c))
}

// eventAt returns the event at a position, or nil.
//
// A database rejects a position at which no event begins, with an error that
// looks like an outage. So if it serves its first event, and then fails at the
// position again, there is none. A wrong guess only repeats events.
func eventAt(ctx context.Context, client *esdb.Client, p esdb.Position) (*esdb.RecordedEvent, error) {
	found, err := readOne(ctx, client, p)
	if err == nil {
		return found, nil
	}

	_, err = readOne(ctx, client, esdb.Start{})
	if err != nil {
		return nil, err
	}

	found, _ = readOne(ctx, client, p)
	return found, ctx.Err()
}

// readOne returns the first event from a position on, or nil at the ledger's end.
func readOne(ctx context.Context, client *esdb.Client, from esdb.AllPosition) (*esdb.RecordedEvent, error) {
	events, err := client.ReadAll(ctx, esdb.ReadAllOptions{Direction: esdb.Forwards, From: from}, 1)
	if err != nil {
		return nil, err
	}
	defer events.Close()

	e, err := events.Recv()
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return e.OriginalEvent(), nil
}

// store replaces the last event atomically.
func (c checkpoint) store(e *esdb.RecordedEvent) error {
	f, err := os.Create(string(c) + ".new")
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%d/%d\n%s\n", e.Position.Commit, e.Position.Prepare, e.EventID)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), string(c))
}
