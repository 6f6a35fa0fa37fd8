package client

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// TypeOwns is the type of Owns.
const TypeOwns = "ClientOwns"

// OwnsPrefix begins the names of streams that say what clients may remove from their own guests. The guest's
// number follows.
const OwnsPrefix = "own-"

// Owns says what a client may remove from a guest that it made: the protection that it set, and the disks that
// were made for the guest. Proxmox VE records neither. The newest event counts.
type Owns struct {
	Header

	VMID       int      `json:"vmid"`
	UPID       string   `json:"upid"` // of the task that made the guest
	Protection bool     `json:"protection,omitzero"`
	Disks      []string `json:"disks,omitempty"`
}

// Type implements Event.
func (*Owns) Type() string { return TypeOwns }

// StreamOf returns the stream that an event belongs to.
func StreamOf(e Event) string {
	switch e := e.(type) {
	case *Owns:
		return fmt.Sprint(OwnsPrefix, e.VMID)
	case *Protected:
		return fmt.Sprint(ProtectedPrefix, e.VMID)
	case *MadeSnapshot:
		return snapshotStream(e.Guest.VMID, e.Name)
	case *LostSnapshot:
		return snapshotStream(e.VMID, e.Name)
	case *BeganSnapshot:
		return rotationStream(e.Guest.VMID, e.Client)
	case *Moved:
		return fmt.Sprint(MovedPrefix, e.VMID)
	}
	return Stream(e.header().Client)
}

// IsStream reports whether a stream holds events of this package.
func IsStream(name string) bool {
	return slices.ContainsFunc([]string{StreamPrefix, OwnsPrefix, ProtectedPrefix, MovedPrefix, SnapshotPrefix, RotationPrefix},
		func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// Own returns where it is on record that a client made this very guest, or nil.
func (b *Book) Own(ctx context.Context, client string, seen op.Observed) (own *Made, _ error) {
	err := b.Read(ctx, client, func(h *History) {
		if m := h.Judge(GuestOf(seen), b.clock.Now()); m.Verdict == Means {
			own = m.Own
		}
	})
	return own, err
}

// Owns returns what a client may remove from the guest that a task of its own made.
func (b *Book) Owns(ctx context.Context, client string, vmid int, madeBy string) (Owns, error) {
	newest, err := b.ownsJournal(client, vmid).Read(ctx)
	if err != nil {
		return Owns{VMID: vmid, UPID: madeBy}, fmt.Errorf("what a client may remove from guest %d can't be read: %w", vmid, err)
	}
	return newest.of(client, vmid, madeBy), nil
}

// ChangeOwns records what else a client may remove from its guest, or may not any more.
func (b *Book) ChangeOwns(ctx context.Context, client string, vmid int, madeBy string, change func(*Owns)) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(b.Patience, recordTimeout))
	defer cancel()
	_, err := b.ownsJournal(client, vmid).Update(ctx, func(newest Owns) (journal.Event, error) {
		before := newest.of(client, vmid, madeBy)
		after := before
		after.Disks = slices.Clone(before.Disks)
		change(&after)
		if reflect.DeepEqual(before, after) {
			return nil, nil
		}
		after.Header = b.header(client, b.clock.Now())
		return &after, nil
	})
	return err
}

// Disown records that disks of a guest may get data from another guest, so that no client may delete them without approval.
func (b *Book) Disown(ctx context.Context, vmid int, isShared func(volid string) bool) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(b.Patience, recordTimeout))
	defer cancel()
	owns, err := b.ownsJournal("", vmid).Read(ctx)
	if err != nil || !slices.ContainsFunc(owns.Disks, isShared) {
		return err
	}
	return b.ChangeOwns(ctx, owns.Client, vmid, owns.UPID, func(o *Owns) { o.Disks = slices.DeleteFunc(o.Disks, isShared) })
}

// of returns the newest record of a number if it is about a client's guest, or else an empty one.
func (o Owns) of(client string, vmid int, madeBy string) Owns {
	if o.Client != client || o.UPID != madeBy {
		return Owns{VMID: vmid, UPID: madeBy}
	}
	o.Header = Header{}
	return o
}

func (b *Book) ownsJournal(client string, vmid int) journal.Updater[Owns] {
	return journal.New(b.store, b.clock, journal.Stream[Owns]{
		Name: StreamOf(&Owns{VMID: vmid}), Correlation: client, Newest: 1,
		Fold: func(_ Owns, rec op.Record) (o Owns, err error) { return o, op.Unmarshal(rec.Data, &o) },
	})
}

func (b *Book) header(client string, at time.Time) Header {
	return Header{Client: client, Agent: b.who.Site.Agent, Instance: b.who.Instance, Epoch: b.epoch(), At: at.UTC()}
}

// Task returns the host's task that made the guest.
func (m *Made) Task() string { return m.upid }
