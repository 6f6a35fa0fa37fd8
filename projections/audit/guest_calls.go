package audit

import (
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// People can decline a call at the gateway before it has a request or an op. Its void then names no guest, so readers remember each
// call until the first fact of its order.

// CallOf returns what a call at the gateway has ordered, if the event is one. That is no fact of a story until [GuestFact.JoinCall].
func CallOf(e *eventstore.Recorded) (call GuestFact, found bool) {
	if e.Type != client.TypeOrdered {
		return call, false
	}
	var o client.Ordered
	if op.Unmarshal(e.Data, &o) != nil || o.Needless {
		return call, false
	}
	call = GuestFact{Order: o.Nonce, VMID: o.Intent.Target.Owner(), Intent: &o.Intent, For: o.Client}
	if o.Guest != nil {
		call.Name, call.Identity = o.Guest.Name, identityOfClientGuest(*o.Guest)
	}
	return call, call.VMID != 0
}

// JoinCall completes the first fact of a call's order, if that is its void.
func (f *GuestFact) JoinCall(call GuestFact) {
	if f.Type == op.TypeVoided {
		f.VMID, f.Name, f.Identity, f.Intent, f.For = call.VMID, call.Name, call.Identity, call.Intent, call.For
	}
}

// refusedCallIn returns the end of a call that had become an order, and has reached neither people nor a standing order.
func refusedCallIn(e *eventstore.Recorded) (f GuestFact, found bool) {
	var r client.Refused
	if op.Unmarshal(e.Data, &r) != nil || r.Nonce == "" {
		return f, false
	}

	f = GuestFact{At: r.At, Order: r.Nonce, VMID: r.Intent.Target.Owner(), Intent: &r.Intent, By: r.Client, Text: r.Why}
	if r.Guest != nil {
		f.Name, f.Identity = r.Guest.Name, identityOfClientGuest(*r.Guest)
	}
	return f, true
}

// refusedCall begins no order, because the client may repeat its call, which then becomes a request under the same nonce.
func (t *storyBuilder) refusedCall(f *GuestFact) {
	o := guestOrder{guest: t.storyOfOrder(f), first: f}
	o.guest.refusedCalls = append(o.guest.refusedCalls, orderID(f.Order))
	o.guest.add(f, "refused", f.By, because(f.By+"'s call "+o.what()+" was refused", f.Text))
}

func identityOfClientGuest(g client.Guest) *op.Identity {
	return &op.Identity{
		Guest: op.Guest{Type: g.Type, VMID: g.VMID}, Name: g.Name, SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, MACs: g.MACs,
		WritID: g.WritID, UID: g.UID, RTime: g.RTime,
	}
}
