package inventory

import (
	"context"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// RunningContainers lists the running containers of a node, or with "" of all nodes. If vmids isn't empty, only those count. It
// asks the nodes, because the cluster's list can be ten seconds old.
func (cl *Cluster) RunningContainers(ctx context.Context, node string, vmids []int) ([]op.Target, error) {
	if err := cl.seesAllGuests(ctx); err != nil {
		return nil, err
	}
	all, err := cl.AllGuests(ctx)
	if err != nil {
		return nil, err
	}

	var running []op.Target
	stopped := make(map[string]map[int]bool) // by node
	for _, p := range all {
		onNode := node == "" || p.Node == node
		chosen := len(vmids) == 0 || slices.Contains(vmids, p.Guest.VMID)
		if p.Guest.Type != op.LXC || !onNode || !chosen {
			continue
		}

		if stopped[p.Node] == nil {
			if stopped[p.Node], err = cl.stoppedContainers(ctx, p.Node); err != nil {
				return nil, err
			}
		}
		if !stopped[p.Node][p.Guest.VMID] {
			running = append(running, op.Target{Node: p.Node, Guest: &p.Guest})
		}
	}
	return running, nil
}

func (cl *Cluster) stoppedContainers(ctx context.Context, node string) (map[int]bool, error) {
	var rows []struct {
		VMID   api.Number `json:"vmid"`
		Status string     `json:"status"`
	}
	err := cl.ReadNode(ctx, node, "/nodes/"+url.PathEscape(node)+"/lxc", &rows)
	stopped := make(map[int]bool, len(rows))
	for _, row := range rows {
		stopped[int(row.VMID)] = row.Status == "stopped"
	}
	return stopped, err
}
