package feed

import (
	"cmp"
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// This file adds the guest's name and identity to events for collectors.

// describeGuestOfOp adds what was signed and observed of an op's guest. It ignores the events after rec, so that a repeated
// event has the same content.
func (f Ledger) describeGuestOfOp(ctx context.Context, e *notice.Event, rec eventstore.Recorded) error {
	stream := rec.Stream
	if n, isLateNo := op.NonceIn(string(stream), op.LateNoPrefix); isLateNo {
		stream = eventstore.StreamID(n.Stream())
	}

	for earlier, err := range f.Store.ReadStream(ctx, stream, 0) {
		if _, damaged := errors.AsType[*eventstore.CorruptError](err); damaged || errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil // the event matters more than the name; audits report the damage
		}
		if err != nil {
			return err
		}
		if earlier.Position > rec.Position {
			break
		}

		event, _ := op.Decode(earlier.Type, earlier.Data) // an unreadable event adds nothing
		switch event := event.(type) {
		case *op.Started:
			if u, err := signedop.Parse(event.Envelope); err == nil {
				addExpectedGuest(e, u.UnverifiedDocument())
			}
		case *op.Launching:
			if event.Target.Guest != nil {
				addGuest(e, event.Observed.Identity())
			}
		}
	}
	return nil
}

// addExpectedGuest adds the guest that a document expects, if its target is a guest.
func addExpectedGuest(e *notice.Event, d signedop.Document) {
	if d.Target.Guest != nil {
		addGuest(e, d.Expect.Identity(*d.Target.Guest))
	}
}

// addGuest fills in the parts of name and identity that the event lacks. A writ needn't name all of them.
func addGuest(e *notice.Event, guest op.Identity) {
	id := &e.GuestIdentity
	e.GuestName = cmp.Or(e.GuestName, guest.Name)
	id.SMBIOSUUID = cmp.Or(id.SMBIOSUUID, guest.SMBIOSUUID)
	id.VMGenID = cmp.Or(id.VMGenID, guest.VMGenID)
	id.UID = cmp.Or(id.UID, guest.UID)
	id.WritID = cmp.Or(id.WritID, guest.WritID)
	if len(id.MACs) == 0 && len(guest.MACs) > 0 {
		id.MACs = guest.MACs
	}
}
