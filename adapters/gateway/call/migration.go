package call

import "strings"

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
		running, err := h.RunningContainers("", []int{id})
		passes := len(running) == 0
		if err == nil && !passes {
			passes, err = h.MayReboot(running[0])
		}
		if err != nil || !passes {
			return refuse("it restarts container %d: use the container's Migrate button or its own call, which people can approve", id), err
		}
		return Verdict{Kind: Passes}, nil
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
		return refuse("node: localhost may be another node for the service: give its name")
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

func (m matched) restartsContainers(node string, vmids []int) Verdict {
	return m.depends(func(h Host) (Verdict, error) {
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
	})
}
