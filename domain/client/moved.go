package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// TypeMoved is the type of Moved.
const TypeMoved = "ClientMovedDisk"

// MovedPrefix and a VMID make the name of a stream of Moved events.
const MovedPrefix = "moved-"

// maxMoves is how many of a guest's newest moves count.
const maxMoves = 64

// Moved says that the host moved a disk, and gave the copy a name that the guest already had on another storage. The host only
// gives free names, so the two storages hold different files.
type Moved struct {
	Header

	VMID int    `json:"vmid"`
	Node string `json:"node"`
	UPID string `json:"upid"` // of the host's task, which succeeded
	// From and To are the storages with their locations. The proof ends if one of them is redefined.
	From string `json:"from"`
	To   string `json:"to"`
}

// Type implements Event.
func (*Moved) Type() string { return TypeMoved }

// Moves must be called before a client moves a disk to a storage. Call the returned function with the host's task: once that has
// succeeded, it records what the move proves. Moves returns nil if the host can't be read.
func (m *TaskWatcher) Moves(ctx context.Context, client string, at op.Target, to string) (begun func(upid string)) {
	before, err := m.host.ReadGuest(ctx, at)
	if err != nil || !before.Found {
		return nil
	}
	locations, err := m.host.Locations(ctx)
	if err != nil {
		return nil
	}

	listed := make(map[string][]string) // the guest's disks, by storage
	for _, volid := range append(slices.Clone(before.Volumes), to+":") {
		storage, _, _ := strings.Cut(volid, ":")
		if _, read := listed[storage]; read {
			continue
		}
		// Another storage that can't be listed just stays without a proof.
		if listed[storage], err = m.host.DisksOf(ctx, before.Node, storage, before.VMID); err != nil && storage == to {
			return nil
		}
	}

	return func(upid string) { //nolint:contextcheck // the move outlives the call
		m.watch(&watchedTask{client: client, at: at, upid: upid, record: func(ctx context.Context, after op.Observed, err error) error {
			if err != nil {
				return err
			}
			for _, from := range distinctStorages(listed, to, after.Volumes) {
				e := Moved{VMID: before.VMID, Node: before.Node, UPID: upid, From: locations[from], To: locations[to]}
				if err := m.retry(ctx, func() error { return m.book.recordMove(ctx, client, e) }); err != nil {
					return err
				}
			}
			return nil
		}})
	}
}

// distinctStorages returns the storages that already had the name of a disk that is new on the target. A move alone proves nothing:
// between two names of one folder it succeeds, too, and the copy gets the next free name.
func distinctStorages(listed map[string][]string, to string, after []string) (storages []string) {
	for _, volid := range after {
		name, onTarget := strings.CutPrefix(volid, to+":")
		if !onTarget || slices.Contains(listed[to], volid) {
			continue
		}
		for from, disks := range listed {
			if slices.Contains(disks, from+":"+name) {
				storages = append(storages, from)
			}
		}
	}
	return storages
}

func (b *Book) recordMove(ctx context.Context, client string, e Moved) error {
	_, err := movesJournal(b.store, b.clock, client, e.VMID).Update(ctx, func(all []Moved) (journal.Event, error) {
		if slices.ContainsFunc(all, func(m Moved) bool { return m.UPID == e.UPID && m.From == e.From }) {
			return nil, nil
		}
		e.Header = b.header(client, b.clock.Now())
		return &e, nil
	})
	return err
}

// MovedBetween reports whether a recorded move proves that two storages hold different files for a guest. a and b are their
// locations. An empty node stands for any.
func MovedBetween(ctx context.Context, store eventstore.Store, clock journal.Clock, vmid int, node, a, b string) (bool, error) {
	all, err := movesJournal(store, clock, "", vmid).Read(ctx)
	if err != nil {
		return false, fmt.Errorf("read the moves of guest %d: %w", vmid, err)
	}
	return slices.ContainsFunc(all, func(m Moved) bool {
		onNode := node == "" || m.Node == node
		forward := m.From == a && m.To == b
		backward := m.From == b && m.To == a
		return onNode && (forward || backward)
	}), nil
}

func movesJournal(store eventstore.Store, clock journal.Clock, client string, vmid int) journal.Updater[[]Moved] {
	return journal.New(store, clock, journal.Stream[[]Moved]{
		Name: StreamOf(&Moved{VMID: vmid}), Correlation: client, Newest: maxMoves,
		Fold: func(all []Moved, rec op.Record) ([]Moved, error) {
			var m Moved
			err := op.Unmarshal(rec.Data, &m)
			return append(slices.Clip(all), m), err
		},
	})
}
