package status

import (
	"context"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// noteCall keeps a call at the gateway. If people decline it before it has a request, its void doesn't say what it was about.
func noteCall(view *projections.Changes, e eventstore.Recorded) {
	var call client.Ordered
	if e.Type == client.TypeOrdered && op.Unmarshal(e.Data, &call) == nil && !call.Needless {
		view.SetValue(called+string(call.Nonce), call)
	}
}

// takeCall forgets the call of a new row, and describes the row by it if it was declined.
func (r *row) takeCall(ctx context.Context, view *projections.Changes) error {
	if r.State != op.StateVoided && r.Standing == "" {
		return nil
	}
	call, err := projections.Row[client.Ordered](ctx, view, called+r.Nonce)
	view.Delete(called + r.Nonce)
	if r.Class == "" {
		r.Class, r.Target, r.RequestedBy = call.Intent.Class, call.Intent.Target, call.Client
		if call.Guest != nil {
			r.Name = call.Guest.Name
		}
	}
	return err
}
