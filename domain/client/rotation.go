package client

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// TypeBeganSnapshot is the type of BeganSnapshot.
const TypeBeganSnapshot = "ClientBeganSnapshot"

// RotationPrefix is followed by a VMID and a client. The newest event of that stream says whose snapshots the client rotates.
const RotationPrefix = "rotation-"

func rotationStream(vmid int, client string) string {
	return fmt.Sprintf("%s%d-%s", RotationPrefix, vmid, strings.TrimPrefix(Stream(client), StreamPrefix))
}

// BeganSnapshot says that the host has begun to make a snapshot of a guest for a tool that rotates snapshots.
type BeganSnapshot struct {
	Header

	Guest Guest `json:"guest"`
}

// Type implements Event.
func (*BeganSnapshot) Type() string { return TypeBeganSnapshot }

// NoteSnapshot records that the host has begun to make a snapshot of a guest for a client.
func (b *Book) NoteSnapshot(ctx context.Context, client string, guest Guest) error {
	_, err := b.rotationJournal(client, guest.VMID).Update(ctx, func(*BeganSnapshot) (journal.Event, error) {
		return &BeganSnapshot{Header: b.header(client, b.clock.Now()), Guest: guest}, nil
	})
	return err
}

// LastSnapshot returns when a client began its newest snapshot under a guest's number; zero unless that was of this guest.
func (b *Book) LastSnapshot(ctx context.Context, client string, guest Guest) (time.Time, error) {
	last, err := b.rotationJournal(client, guest.VMID).Read(ctx)
	if err != nil || last == nil || last.Guest.Compare(guest) < op.MatchPerhapsSame {
		return time.Time{}, err
	}
	return last.At, nil
}

func (b *Book) rotationJournal(client string, vmid int) journal.Updater[*BeganSnapshot] {
	stream := rotationStream(vmid, client)
	return journal.New(b.store, b.clock, journal.Stream[*BeganSnapshot]{
		Name: stream, Correlation: stream, Newest: 1,
		Fold: func(_ *BeganSnapshot, rec op.Record) (*BeganSnapshot, error) {
			e, err := Decode(rec.Type, rec.Data)
			began, _ := e.(*BeganSnapshot)
			return began, err
		},
	})
}
