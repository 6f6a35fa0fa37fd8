package inventory

import (
	"cmp"
	"context"
	"net/http"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// HAResourceID returns a guest's id in HA, such as "vm:105".
func HAResourceID(g op.Guest) string {
	if g.Type == op.LXC {
		return "ct:" + api.FormatVMID(g.VMID)
	}
	return "vm:" + api.FormatVMID(g.VMID)
}

// requestedHAState reads the state that people have requested for a guest. It returns "" if the guest has just left HA, or if the
// token lacks Sys.Audit on /. A resource without a state is started (pve-ha-manager HA/Config.pm#read_and_check_resources_config).
func (cl *Cluster) requestedHAState(ctx context.Context, node string, g op.Guest) (string, error) {
	var resource struct {
		State string `json:"state"`
	}
	id := HAResourceID(g)
	err := cl.ReadNode(ctx, node, "/cluster/ha/resources/"+id, &resource)
	if e := api.AsStatus(err); e != nil && (e.Status == http.StatusForbidden || e.Text() == "no such resource '"+id+"'") {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return cmp.Or(resource.State, "started"), nil
}

// IsIgnoredByHA reports whether a guest has an HA resource in the state "ignored". Its status then says that HA doesn't manage it.
func (cl *Cluster) IsIgnoredByHA(ctx context.Context, vmid int) (bool, error) {
	rows, err := listGuests[struct {
		VMID  api.Number `json:"vmid"`
		State string     `json:"hastate"`
	}](ctx, cl)
	for _, row := range rows {
		if int(row.VMID) == vmid {
			return row.State == "ignored", err
		}
	}
	return false, err
}
