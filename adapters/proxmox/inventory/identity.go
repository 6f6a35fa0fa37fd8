package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// NewIdentity returns a shell command that sets a virtual machine's generation id. A command for a UUID would have to
// repeat the rest of smbios1, which may be a secret.
func NewIdentity(vmid int) string { return fmt.Sprintf("qm set %d --vmgenid 1", vmid) }

// LacksIdentity explains why a writ can't identify a virtual machine, and what to do. Otherwise it returns "".
// A machine that is being restored has no lock and no identity, and a writ for it would hit the restored one.
func (*Cluster) LacksIdentity(_ context.Context, in op.Intent, seen op.Observed) string {
	if !seen.Found {
		return ""
	}
	needsIdentity := !in.Class.Benign() && in.Target.Guest != nil
	if !needsIdentity || !seen.Identity().Blank() {
		return ""
	}
	return fmt.Sprintf("qemu %d has no UUID, generation id, MAC address or creation time that a writ can be bound to. "+
		"If it is being restored, wait for that to end. Otherwise run as root on node %s: %s", seen.VMID, seen.Node, NewIdentity(seen.VMID))
}
