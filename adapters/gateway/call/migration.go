package call

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A running container can only migrate by a restart. That passes where the policy lets reboots pass, and otherwise needs
// approval. The host can't make the call conditional, so it also restarts a container that starts after the look.

func migratesContainer(m matched) Verdict {
	if !m.on("restart") && !m.on("online") { // under HA, online restarts it, too (pve-container API2/LXC.pm#migrate_vm)
		return Verdict{Kind: Passes}
	}
	id, err := vmid(m.named["vmid"])
	if err != nil {
		return refuse("%s", err)
	}
	return m.restartsContainers("", []int{id})
}

// migratesByHA refuses a restart that needs approval: no host-call carries it, and the container's own call does the same.
func migratesByHA(m matched) Verdict {
	if strings.HasPrefix(m.named["sid"], "vm:") {
		return Verdict{Kind: Passes}
	}
	id, err := vmid(strings.TrimPrefix(m.named["sid"], "ct:"))
	if err != nil {
		return refuse("%s", err)
	}
	return m.depends(func(h Host) (Verdict, error) {
		return refuseRestarts(h, []op.Observed{{Type: op.LXC, VMID: id}},
			"use the container's Migrate button or its own call, which people can approve")
	})
}

// migratesMany judges a bulk migration. That of a node always restarts containers, and that of the cluster only with online
// (pve-manager API2/Nodes.pm#migrateall, API2/Cluster/BulkAction/Guest.pm#migrate).
func migratesMany(m matched) Verdict {
	node := m.named["node"]
	switch {
	case node == "" && !m.on("online"):
		return Verdict{Kind: Passes}
	case node == "localhost":
		return refuse(notLocalhost)
	}
	var vmids []int
	for _, name := range m.list("vms") {
		id, err := vmid(name)
		if err != nil {
			return refuse("vms: %s", err)
		}
		vmids = append(vmids, id)
	}
	return m.restartsContainers(node, vmids)
}

const notLocalhost = "node: localhost may be another node for the service: replace localhost in the path with the node's name"

// changesMaintenance judges HA's maintenance mode. HA moves its guests off the node, and back when the mode ends.
func changesMaintenance(m matched) Verdict {
	node := m.named["node"]
	if node == "localhost" {
		return refuse(notLocalhost)
	}
	return m.depends(func(h Host) (Verdict, error) {
		vmids, err := movedByHA(h, node, m.Params.Get("maintenance-mode") == "disable")
		if err != nil {
			return Verdict{}, err
		}
		if len(vmids) == 0 {
			return Verdict{Kind: Passes}, nil
		}
		return m.judgeRestarts(h, "", vmids)
	})
}

// movedByHA returns the containers that HA moves off a node for maintenance, or back to it. HA notes which node each has left
// (pve-ha-manager HA/Manager.pm#next_state_started).
func movedByHA(h Host, node string, back bool) (vmids []int, _ error) {
	status, err := h.AuditedSettings("/cluster/ha/status/manager_status")
	if err != nil {
		return nil, err
	}

	var manager struct {
		Services map[string]struct {
			Node string `json:"node"`
			Left string `json:"maintenance_node"`
		} `json:"service_status"`
	}
	if err := json.Unmarshal([]byte(status["manager_status"]), &manager); err != nil {
		return nil, fmt.Errorf("the status of HA can't be read: %w", err)
	}

	for sid, service := range manager.Services {
		moves := service.Node == node
		if back {
			moves = service.Node != node && service.Left == node
		}
		if number, isContainer := strings.CutPrefix(sid, "ct:"); isContainer && moves {
			id, err := vmid(number)
			if err != nil {
				return nil, err
			}
			vmids = append(vmids, id)
		}
	}
	return vmids, nil
}

func (m matched) restartsContainers(node string, vmids []int) Verdict {
	return m.depends(func(h Host) (Verdict, error) { return m.judgeRestarts(h, node, vmids) })
}

// judgeRestarts judges a call that restarts the running ones of some containers, which are chosen as in Host.RunningContainers.
func (m matched) judgeRestarts(h Host, node string, vmids []int) (Verdict, error) {
	running, err := h.RunningContainers(node, vmids)
	if err != nil {
		return Verdict{}, err
	}
	var restarted []int
	passes := true
	for _, at := range running {
		if at.Node == m.Params.Get("target") {
			continue // it stays
		}
		restarted = append(restarted, at.Guest.VMID)
		if passes {
			if passes, err = h.MayReboot(at); err != nil {
				return Verdict{}, err
			}
		}
	}
	if passes {
		return Verdict{Kind: Passes}, nil
	}
	return m.hostCall(restarted...), nil
}
