package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// NewIdentity returns a shell command that gives a virtual machine a generation id. A command for a UUID would have to
// repeat the rest of smbios1, which may be a secret.
func NewIdentity(vmid int) string { return fmt.Sprintf("qm set %d --vmgenid 1", vmid) }

// LacksIdentity returns why a writ can't be bound to a virtual machine, and what to do; empty if it can, or needn't be.
// A machine that is being restored has no lock and no identity, and an order for it would hit the restored one.
func (*Cluster) LacksIdentity(_ context.Context, in op.Intent, seen op.Observed) string {
	if !seen.Found || in.Class.Benign() || in.Target.Guest == nil || !seen.Identity().Blank() {
		return ""
	}
	return fmt.Sprintf("qemu %d has no UUID, generation id, MAC address or creation time that an order can be bound to. "+
		"If it is being restored, wait for that to end. Otherwise run as root on node %s: %s", seen.VMID, seen.Node, NewIdentity(seen.VMID))
}
