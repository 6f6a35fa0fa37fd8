package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/op"
)

// A restore or destroy that dies leaves a stub: a configuration with nothing that a writ could be bound to.

// NewIdentity returns a shell command that sets a container's hostname, or a virtual machine's generation id. A command for a UUID
// would have to repeat the rest of smbios1, which may be a secret.
func NewIdentity(g op.Guest) string {
	if g.Type == op.LXC {
		return fmt.Sprintf("pct set %d --hostname stub-%[1]d", g.VMID)
	}
	return fmt.Sprintf("qm set %d --vmgenid 1", g.VMID)
}

// NewIdentityCaveat returns a remark on that command, to follow the name of its node. It may be empty.
func NewIdentityCaveat(g op.Guest) string {
	if g.Type == op.LXC {
		return " (it works even if it reports a missing 'arch')"
	}
	return ""
}

// LacksIdentity explains why a writ can't identify a guest, and what to do. Otherwise it returns "".
// A machine that is being restored has no lock and no identity, and a writ for it would hit the restored one.
func (*Cluster) LacksIdentity(_ context.Context, in op.Intent, seen op.Observed) string {
	if !seen.Found || in.Class.Benign() || in.Target.Guest == nil {
		return ""
	}

	g := op.Guest{Type: seen.Type, VMID: seen.VMID}
	var lacks, tool string
	switch {
	case seen.Identity().Blank():
		lacks, tool = "UUID, generation id, MAC address or creation time", "qm"
	case g.Type == op.LXC && seen.Name == "":
		lacks, tool = "hostname", "pct"
	default:
		return ""
	}

	// The host refuses changes while a guest is locked.
	task, command, caveat := "restored", NewIdentity(g), NewIdentityCaveat(g)
	switch seen.Lock {
	case "":
	case "destroyed": // its disks are gone, and only this lock is left
		task, command, caveat = "destroyed", fmt.Sprintf("%s unlock %d && %[1]s destroy %[2]d", tool, g.VMID), ""
	default:
		command = fmt.Sprintf("%s unlock %d && %s", tool, g.VMID, command)
	}
	return fmt.Sprintf("%s %d has no %s that a writ can be bound to. "+
		"If it is being %s, wait for that to end. Otherwise run as root on node %s%s: %s",
		g.Type, g.VMID, lacks, task, seen.Node, caveat, command)
}
