package requests

import (
	"context"
	"strconv"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// wrongGuests, a VMID and a client make the key of that client's newest call that was refused because it meant another guest. Those are
// the only refusals without an order.
const wrongGuests = "w"

func indexWrongGuest(view *projections.Changes, e eventstore.Recorded) {
	if e.Type != client.TypeRefused {
		return
	}

	event, n := callIn(e)
	if refused, ok := event.(*client.Refused); ok && n == "" && refused.Intent.Target.Guest != nil {
		view.SetValue(wrongGuests+strconv.Itoa(refused.Intent.Target.Guest.VMID)+" "+refused.Client, refused)
	}
}

// WrongGuests returns, for each client and VMID, the newest refusal of a call that meant another guest.
func (l *List) WrongGuests(ctx context.Context) (all []client.Refused, _ error) {
	err := l.lookUp(ctx, func(_ string, value []byte) error {
		var refused client.Refused
		err := op.Unmarshal(value, &refused)
		all = append(all, refused)
		return err
	}, wrongGuests)
	return all, err
}
