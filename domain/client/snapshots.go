package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Types of the events about a snapshot.
const (
	TypeMadeSnapshot = "ClientMadeSnapshot"
	TypeLostSnapshot = "ClientLostSnapshot"
)

// SnapshotPrefix is followed by a VMID and a snapshot's name. The newest event of that stream says who made the snapshot.
const SnapshotPrefix = "snapshot-"

func snapshotStream(vmid int, name string) string {
	return fmt.Sprintf("%s%d-%s", SnapshotPrefix, vmid, name)
}

// A Snapshot identifies a snapshot, for which the host has no id.
// A renamed container without a uid no longer matches, so deleting its earlier snapshots needs approval.
type Snapshot struct {
	Guest signedop.GuestIdentity `json:"guest"`
	Name  string                 `json:"name"`
	Time  int64                  `json:"time"` // in UNIX seconds by its node's clock
}

// MadeSnapshot says that the client's task made a snapshot, and that no other snapshot has its name and time.
type MadeSnapshot struct {
	Header
	Snapshot

	UPID string `json:"upid"`
}

// LostSnapshot says that an op began to delete the client's snapshot, or that another snapshot has its name.
type LostSnapshot struct {
	Header

	VMID int    `json:"vmid"`
	Name string `json:"name"`
	// Nonce and Deleting are the op and its snapshot, if there is an op. If it fails without effect, the snapshot is still the client's.
	Nonce    op.Nonce  `json:"nonce,omitzero"`
	Deleting *Snapshot `json:"deleting,omitzero"`
}

// Type implements Event.
func (*MadeSnapshot) Type() string { return TypeMadeSnapshot }

// Type implements Event.
func (*LostSnapshot) Type() string { return TypeLostSnapshot }

// A SnapshotHost reads what proves that a task made a snapshot.
type SnapshotHost interface {
	// ReadSnapshot returns nil if there is no such snapshot.
	ReadSnapshot(ctx context.Context, node string, g op.Guest, name string) (*op.SnapshotSeen, error)
	// CheckNotRemade returns an error unless the node's tasks rule out that the snapshot of the task upid was replaced up to and
	// including the given UNIX second.
	CheckNotRemade(ctx context.Context, upid string, second int64) error
}

// Snapshots configures the record of clients' snapshots.
type Snapshots struct {
	Host SnapshotHost
	// Wanted reports whether a standing order needs the record of a client's snapshots.
	Wanted func(ctx context.Context, client string) (bool, error)
}

// WatchSnapshot follows a task that makes a snapshot for a client. If anything fails, nothing is recorded, and people decide about
// the snapshot's deletion.
func (m *TaskWatcher) WatchSnapshot(ctx context.Context, client string, at op.Target, name, upid string) {
	if m.Snapshots == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, cmp.Or(m.book.Patience, recordTimeout))
	defer cancel()
	wanted, err := m.Snapshots.Wanted(ctx, client)
	earlier, _ := snapshotJournal(m.book.store, m.clock, at.Guest.VMID, name).Read(ctx) // a stale record can't match: it has another time
	if err != nil || (!wanted && earlier.made == nil) {
		return
	}

	record := func(ctx context.Context, seen op.Observed, err error) error {
		if err = errors.Join(err, m.book.endSnapshot(ctx, at.Guest.VMID, name, "")); err != nil || !wanted {
			return err
		}
		made, err := m.confirmSnapshot(ctx, at, seen, name, upid)
		if err != nil {
			return fmt.Errorf("snapshot %s: %w", name, err)
		}

		_, err = snapshotJournal(m.book.store, m.clock, seen.VMID, name).Update(ctx, func(snapshotRecord) (journal.Event, error) {
			return &MadeSnapshot{Header: m.book.header(client, m.book.clock.Now()), Snapshot: made, UPID: upid}, nil
		})
		return err
	}

	m.watch(&watchedTask{client: client, at: at, upid: upid, live: true, record: record}) //nolint:contextcheck // it outlives the call
}

// confirmSnapshot identifies the snapshot that a task has made.
func (m *TaskWatcher) confirmSnapshot(ctx context.Context, at op.Target, guest op.Observed, name, upid string) (Snapshot, error) {
	id, err := signedop.IdentityOf(guest)
	if err != nil {
		return Snapshot{}, err
	}
	seen, err := m.Snapshots.Host.ReadSnapshot(ctx, at.Node, *at.Guest, name)
	if err != nil || seen == nil {
		return Snapshot{}, cmp.Or(err, errGone)
	}
	// A snapshot that is deleted and made again within its second looks exactly the same. After this wait, that second is over on
	// the node, whatever its clock shows. So any task that can have done it is listed, and later snapshots have a later time.
	if err := m.clock.Wait(ctx, time.Second); err != nil {
		return Snapshot{}, err
	}
	return Snapshot{Guest: id, Name: name, Time: seen.Time}, m.Snapshots.Host.CheckNotRemade(ctx, upid, seen.Time)
}

// NoteOp ends the record of a snapshot that a launched op deletes, whoever ordered it. Otherwise a later snapshot could match the
// record after a node's clock was set back.
func (b *Book) NoteOp(ctx context.Context, n op.Nonce, in op.Intent) error {
	if in.Class != op.SnapshotDelete {
		return nil
	}
	return b.endSnapshot(ctx, in.Target.Guest.VMID, in.Params.Snapshot, n)
}

// endSnapshot ends a record: for good, or unless the given deletion fails without effect.
func (b *Book) endSnapshot(ctx context.Context, vmid int, name string, deletion op.Nonce) error {
	_, err := snapshotJournal(b.store, b.clock, vmid, name).Update(ctx, func(r snapshotRecord) (journal.Event, error) {
		isRetry := deletion != "" && r.deletion == deletion
		if r.made == nil || isRetry {
			return nil, nil
		}
		lost := &LostSnapshot{Header: b.header(r.made.Client, b.clock.Now()), VMID: vmid, Name: name}
		if made, err := r.current(ctx, b.store); deletion != "" && made != nil && err == nil {
			lost.Nonce, lost.Deleting = deletion, &made.Snapshot
		}
		return lost, nil
	})
	return err
}

// SnapshotOnRecord returns the record of the snapshot with a name; nil if it is no client's.
func SnapshotOnRecord(ctx context.Context, store eventstore.Store, clock journal.Clock, vmid int, name string) (*MadeSnapshot, error) {
	r, err := snapshotJournal(store, clock, vmid, name).Read(ctx)
	if err != nil {
		return nil, err
	}
	return r.current(ctx, store)
}

// A snapshotRecord is what the newest event of a snapshot's stream says.
type snapshotRecord struct {
	made     *MadeSnapshot // nil if the snapshot is no client's
	deletion op.Nonce      // the op that began to delete it; empty if none did
}

// current returns nil if the snapshot may be gone. The deletion's own stream decides that, so a crash loses no record.
func (r snapshotRecord) current(ctx context.Context, store eventstore.Store) (*MadeSnapshot, error) {
	if r.deletion == "" {
		return r.made, nil
	}
	o, err := journal.LoadOp(ctx, store, store.LedgerID(), r.deletion)
	if err != nil || o.Failed == nil || o.Failed.Effect != op.EffectNone {
		return nil, err
	}
	return r.made, nil
}

func snapshotJournal(store eventstore.Store, clock journal.Clock, vmid int, name string) journal.Updater[snapshotRecord] {
	stream := snapshotStream(vmid, name)
	return journal.New(store, clock, journal.Stream[snapshotRecord]{
		Name: stream, Correlation: stream, Newest: 1,
		Fold: func(_ snapshotRecord, rec op.Record) (snapshotRecord, error) {
			e, err := Decode(rec.Type, rec.Data)
			if lost, ok := e.(*LostSnapshot); ok && lost.Deleting != nil && lost.Nonce != "" {
				return snapshotRecord{made: &MadeSnapshot{Header: lost.Header, Snapshot: *lost.Deleting}, deletion: lost.Nonce}, nil
			}
			made, _ := e.(*MadeSnapshot)
			return snapshotRecord{made: made}, err
		},
	})
}
