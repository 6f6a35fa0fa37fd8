package host

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// A GuestReader reads guests wherever they are in the cluster.
type GuestReader interface {
	// FindGuest returns the node and the type of the guest with a VMID.
	FindGuest(ctx context.Context, vmid int) (at op.Target, found bool, err error)
	ReadGuest(ctx context.Context, target op.Target) (op.Observed, error)
}

// ReadOwner reads the guest with a VMID, to which a volume belongs. It is no error if there is none.
func ReadOwner(ctx context.Context, from GuestReader, vmid int) (op.Observed, error) {
	at, found, err := from.FindGuest(ctx, vmid)
	if err != nil || !found {
		return op.Observed{}, err
	}
	return from.ReadGuest(ctx, at)
}
