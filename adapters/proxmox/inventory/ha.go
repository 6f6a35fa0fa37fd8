package inventory

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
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

// IsIgnoredByHA reports whether a guest has an HA resource that HA ignores. Its status then says that HA doesn't manage it.
func (cl *Cluster) IsIgnoredByHA(ctx context.Context, vmid int) (bool, error) {
	rows, err := listGuests[struct {
		Type  op.GuestType `json:"type"`
		VMID  api.Number   `json:"vmid"`
		State string       `json:"hastate"`
	}](ctx, cl)
	for _, row := range rows {
		if int(row.VMID) != vmid {
			continue
		}
		if row.State == "" || row.State == "ignored" {
			return row.State == "ignored", err
		}
		resources, err := cl.haResources(ctx)
		managed, isResource := resources[HAResourceID(op.Guest{Type: row.Type, VMID: vmid})]
		return isResource && !managed, err
	}
	return false, err
}

// haResources returns by id whether HA manages each of its resources. It manages none while it is disarmed in the mode "ignore",
// although the cluster's list keeps their last states (pve-ha-manager HA/Config.pm#service_check_ha_state).
func (cl *Cluster) haResources(ctx context.Context) (map[string]bool, error) {
	var rows []haStatusRow
	if err := cl.ReadCluster(ctx, haStatusPath, &rows); err != nil {
		return nil, err
	}
	ignoresAll := slices.ContainsFunc(rows, func(row haStatusRow) bool { return row.Mode == "ignore" })
	managed := make(map[string]bool)
	for _, row := range rows {
		if row.Requested != "" {
			managed[row.SID] = row.Requested != "ignored" && !ignoresAll
		}
	}
	return managed, nil
}

const haStatusPath = "/cluster/ha/status/current"

type haStatusRow struct {
	Type      string   `json:"type"`
	Node      string   `json:"node"`
	Quorate   api.Flag `json:"quorate"`
	SID       string   `json:"sid"`
	Requested string   `json:"request_state"` // empty if the resource has just left HA
	Mode      string   `json:"resource_mode"` // only while HA is disarmed
}

// hasQuorumNow reports whether a node proves that it has quorum, whatever its /cluster/status says. That list is cached until the
// members change, so it misses pvecm expected 1, and a corosync that has stopped.
//
// Without quorum, a destroy still deletes the disks. So an error, an earlier answer, or another node's answer proves nothing.
func (cl *Cluster) hasQuorumNow(ctx context.Context, at api.Endpoint, node string) bool {
	live, _ := cl.liveQuorum(ctx, at, node)
	return live
}

// liveQuorum reads a node's quorum from HA's status, which asks the cluster's file system (pve-cluster Cluster.pm#check_cfs_quorum).
func (cl *Cluster) liveQuorum(ctx context.Context, at api.Endpoint, node string) (bool, error) {
	if node == "" {
		return false, nil
	}
	var rows []haStatusRow
	if err := cl.Read(api.ReadAgain(ctx), at, haStatusPath, &rows); err != nil {
		return false, err
	}
	confirms := func(row haStatusRow) bool { return row.Type == "quorum" && row.Node == node && bool(row.Quorate) }
	return slices.ContainsFunc(rows, confirms), nil
}

// HAConfig returns HA's "resources", "groups" or "rules" by id. Proxmox VE 8 has no rules.
func (cl *Cluster) HAConfig(ctx context.Context, section string) (map[string]retention.Settings, error) {
	key := map[string]string{"resources": "sid", "groups": "group", "rules": "rule"}[section]
	all, err := cl.settingsByID(ctx, "/cluster/ha/"+section, key)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusNotImplemented {
		return map[string]retention.Settings{}, nil
	}
	return all, err
}
