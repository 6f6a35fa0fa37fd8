package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// TypeProtected is the type of Protected.
const TypeProtected = "ClientProtectedGuest"

// ProtectedPrefix begins the name of a stream of Protected events. A VMID follows it.
const ProtectedPrefix = "protected-"

// undoTime is how long a person may remove a protection that they have set.
const undoTime = time.Hour

// Protected says that a person protected a guest that had no protection, and so may undo that. The newest event counts.
type Protected struct {
	Header

	VMID int `json:"vmid"`
	// Digest identifies the guest's configuration after it was protected.
	Digest string `json:"digest"`
	// Until is the deadline for undoing it. It is zero once the person has begun to undo it.
	Until time.Time `json:"until,omitzero"`
}

// Type implements Event.
func (*Protected) Type() string { return TypeProtected }

// Protected records that a person has just protected a guest. seen is the guest with the protection.
func (b *Book) Protected(ctx context.Context, client string, seen op.Observed) error {
	return b.MayUnprotectUntil(ctx, client, seen, b.clock.Now().Add(undoTime))
}

// MayUnprotectUntil records a person's deadline for removing a guest's protection. A zero time revokes the permission.
func (b *Book) MayUnprotectUntil(ctx context.Context, client string, seen op.Observed, until time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(b.Patience, recordTimeout))
	defer cancel()
	_, err := b.protectedJournal(client, seen.VMID).Update(ctx, func(Protected) (journal.Event, error) {
		return &Protected{Header: b.header(client, b.clock.Now()), VMID: seen.VMID, Digest: seen.Digest, Until: until.UTC()}, nil
	})
	return err
}

// JustProtected returns a person's deadline for removing a guest's protection. It is zero unless they have just set it, and the
// guest hasn't changed since.
func (b *Book) JustProtected(ctx context.Context, client string, seen op.Observed) (until time.Time, _ error) {
	p, err := b.protectedJournal(client, seen.VMID).Read(ctx)
	if err != nil {
		return time.Time{}, fmt.Errorf("read who protected guest %d: %w", seen.VMID, err)
	}
	if p.Client != client || p.Digest != seen.Digest || !b.clock.Now().Before(p.Until) {
		return time.Time{}, nil
	}
	return p.Until, nil
}

func (b *Book) protectedJournal(client string, vmid int) journal.Updater[Protected] {
	return journal.New(b.store, b.clock, journal.Stream[Protected]{
		Name: StreamOf(&Protected{VMID: vmid}), Correlation: client, Newest: 1,
		Fold: func(_ Protected, rec op.Record) (p Protected, err error) { return p, op.Unmarshal(rec.Data, &p) },
	})
}
