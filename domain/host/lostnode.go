package host

import (
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// A LostGuestError means that a guest can't be read, because its node is offline, or was removed from the cluster.
type LostGuestError struct {
	Guest   op.Guest
	Node    string
	Removed bool
}

// Error names the node, and the steps that make the guest readable, or remove it.
func (e *LostGuestError) Error() string {
	folder := "qemu-server"
	if e.Guest.Type == op.LXC {
		folder = "lxc"
	}
	step := fmt.Sprintf("move /etc/pve/nodes/%s/%s/%d.conf to the same folder of another node, or delete that file to give the guest up",
		e.Node, folder, e.Guest.VMID)

	if e.Removed {
		return fmt.Sprintf("its node %s was removed from the cluster: %s", e.Node, step)
	}
	return fmt.Sprintf("its node %s is offline: bring it back. If it is lost for good, make sure that it stays off, and %s", e.Node, step)
}
