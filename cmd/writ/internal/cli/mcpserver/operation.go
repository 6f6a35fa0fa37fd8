package mcpserver

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// An operation is what an agent asks for.
type operation struct {
	Class  string       `json:"class" jsonschema:"what to do"`
	Type   op.GuestType `json:"type,omitempty" jsonschema:"of a guest: qemu for a virtual machine, lxc for a container"`
	VMID   int          `json:"vmid,omitempty" jsonschema:"the guest's number"`
	Node   string       `json:"node,omitempty" jsonschema:"the node; not needed for guests"`
	Volume string       `json:"volume,omitempty" jsonschema:"of volume-delete and backup-delete: the id, such as local-lvm:vm-105-disk-1"`
	Pool   *op.Pool     `json:"pool,omitempty" jsonschema:"of storage-wipe: the pool"`
	Disk   string       `json:"disk,omitempty" jsonschema:"of storage-wipe: the disk, such as /dev/sdb"`
	Params op.Params    `json:"params,omitzero"`
}

func (o operation) intent() op.Intent {
	in := op.Intent{
		Class:  op.Class(o.Class),
		Target: op.Target{Node: o.Node, Volume: o.Volume, Pool: o.Pool, Disk: o.Disk},
		Params: o.Params,
	}
	if o.VMID != 0 || o.Type != "" {
		in.Target.Guest = &op.Guest{Type: o.Type, VMID: o.VMID}
	}
	return in
}

// An untrusted has text that others wrote on the cluster.
type untrusted struct {
	Name  string   `json:"name,omitempty"`
	Notes string   `json:"notes,omitempty"`
	Tags  []string `json:"tags,omitempty"`
}

// short returns the beginning of such a text, on one line.
func short(text string, most int) string {
	safe := console.Safe(text) // hidden characters could hide instructions
	runes := []rune(strings.Join(strings.Fields(safe), " "))
	if len(runes) <= most {
		return string(runes)
	}
	return fmt.Sprintf("%s… (%d characters more)", string(runes[:most]), len(runes)-most)
}
