package pvesim

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guest"
)

func showVersion(c *call) {
	v := c.s.cluster.Version
	c.OK(map[string]any{"version": v.String(), "release": v.Release(), "repoid": v.RepoID})
}

func (s *Sim) nodeRow(c *call, n *cluster.Node) map[string]any {
	m := map[string]any{"id": "node/" + n.Name, "node": n.Name, "type": "node", "status": "unknown"}
	if !c.Can("/nodes/"+n.Name, "Sys.Audit") {
		return m
	}
	m["status"], m["level"] = "offline", ""
	if s.cluster.Reachable(c.Node, n) {
		m["status"] = "online"
		m["cpu"] = 0.46
		m["maxcpu"] = 2
		m["mem"] = 1879199744
		m["maxmem"] = cluster.NodeMemory
		m["disk"] = cluster.DiskUsed
		m["maxdisk"] = cluster.NodeDisk
		m["uptime"] = int(s.clock.Now().Sub(n.Boot).Seconds())
	}
	return m
}

func listNodes(c *call) {
	out := []map[string]any{}
	for _, n := range c.s.cluster.MembershipOf(c.Node).Nodes {
		m := c.s.nodeRow(c, n)
		m["ssl_fingerprint"] = n.Fingerprint
		out = append(out, m)
	}
	c.OK(out)
}

func clusterStatus(c *call) {
	own := c.s.cluster.MembershipOf(c.Node)
	outdated := c.Node.Corosync == cluster.CorosyncStopped
	claimsQuorum := outdated || c.Node.Corosync == cluster.CorosyncFounded || (c.Node.Quorate && !c.Node.StaleStatus)

	out := []map[string]any{}
	if own.Name != "" {
		out = append(out, map[string]any{
			"type": "cluster", "id": "cluster", "name": own.Name,
			"nodes": len(own.Nodes), "quorate": cluster.Flag(claimsQuorum), "version": own.Version,
		})
	}
	for _, n := range own.Nodes {
		out = append(out, map[string]any{
			"type": "node", "id": "node/" + n.Name, "name": n.Name, "nodeid": n.ID, "level": "", "ip": n.IP,
			"local": cluster.Flag(n == c.Node), "online": cluster.Flag(outdated || c.s.cluster.Reachable(c.Node, n)),
		})
	}
	c.OK(out)
}

// clusterResources combines current values (VMID, node, lock, tags, pool) with those of the last broadcast (name,
// status, sizes).
func clusterResources(c *call) {
	out := []map[string]any{}
	kind := c.Params["type"]
	if kind == "" || kind == "vm" {
		for _, vmid := range slices.Sorted(maps.Keys(c.s.guests.Guests)) {
			g := c.s.guests.Guests[vmid]
			if _, visible := c.Node.Exists(vmid); visible && c.Can("/vms/"+strconv.Itoa(vmid), "VM.Audit") {
				out = append(out, c.resource(g))
			}
		}
	}

	if kind == "" || kind == "node" {
		for _, n := range c.s.cluster.MembershipOf(c.Node).Nodes {
			m := c.s.nodeRow(c, n)
			if m["status"] == "online" {
				m["cgroup-mode"] = 2
			}
			out = append(out, m)
		}
	}

	if kind == "" || kind == "storage" {
		out = append(out, c.storageResources()...)
	}
	c.OK(out)
}

func (c *call) resource(g *guest.Guest) map[string]any {
	m := map[string]any{
		"id": string(g.Kind) + "/" + strconv.Itoa(g.VMID), "vmid": g.VMID, "type": string(g.Kind), "node": g.Node.Name, "status": "unknown",
	}
	for _, k := range []string{"lock", "tags"} {
		if v := g.Conf.Values[k]; v != "" {
			m[k] = v
		}
	}
	if uid, rtime := g.Registration(); uid != "" {
		m["uid"], m["rtime"] = uid, rtime
	}
	if p := c.Node.Users().PoolOf[g.VMID]; p != "" && c.Can("/pool/"+p, "Pool.Audit") {
		m["pool"] = p
	}
	if state := c.s.guests.HAManagerState(g.VMID); state != "" {
		m["hastate"] = state
	}

	st := c.s.guests.LastStatus(g)
	if st == nil {
		return m
	}

	m["name"] = st.Name
	m["status"] = st.Status
	m["template"] = st.Template
	m["maxmem"] = st.MaxMemory
	m["maxdisk"] = st.MaxDisk
	m["maxcpu"], m["uptime"] = st.MaxCPU, int64(0)
	if st.Status == "running" {
		m["uptime"] = max(0, c.s.clock.Now().Unix()-st.Since)
	}
	for _, k := range []string{"cpu", "mem", "disk", "netin", "netout", "diskread", "diskwrite"} {
		m[k] = 0
	}
	return m
}

func (c *call) storageResources() []map[string]any {
	out := []map[string]any{}
	for _, n := range c.s.cluster.MembershipOf(c.Node).Nodes {
		for _, id := range slices.Sorted(maps.Keys(c.s.storages.Stores)) {
			st := c.s.storages.Stores[id]
			if st.Disabled || st.Excludes(n) || !c.s.storages.MaySeeStorage(c.Call, id) {
				continue
			}
			status := "available"
			if st.Unreachable(n) != "" && !c.s.clock.Now().Before(st.ListedUntil) {
				status = "unknown"
			}
			out = append(out, map[string]any{
				"id": "storage/" + n.Name + "/" + id, "type": "storage", "storage": id, "node": n.Name, "status": status,
				"plugintype": st.Type, "shared": cluster.Flag(st.Shared), "content": st.ContentList(),
				"disk": st.Used(), "maxdisk": st.Capacity(),
			})
		}
	}
	return out
}

func nodeTime(c *call) {
	now := c.Node.Now().Unix()
	c.OK(map[string]any{"timezone": "UTC", "time": now, "localtime": now})
}

func nodeStatus(c *call) {
	v := c.s.cluster.Version
	c.OK(map[string]any{
		"pveversion": "pve-manager/" + v.String() + "/" + v.RepoID, "uptime": int(c.s.clock.Now().Sub(c.Node.Boot).Seconds()),
		"loadavg": []string{"0.10", "0.08", "0.05"}, "cpu": 0.02, "wait": 0, "idle": 0, "kversion": "Linux 6.17.2-1-pve",
		"memory": map[string]any{"total": cluster.NodeMemory, "used": 1879199744, "free": cluster.NodeMemory - 1879199744},
		"rootfs": map[string]any{
			"total": cluster.NodeDisk, "used": cluster.DiskUsed,
			"avail": cluster.NodeDisk - cluster.DiskUsed, "free": cluster.NodeDisk - cluster.DiskUsed,
		},
		"swap":    map[string]any{"total": 0, "used": 0, "free": 0},
		"cpuinfo": map[string]any{"cpus": 2, "cores": 2, "sockets": 1, "model": "simulated"},
	})
}

// listPools lists pools, or a single one with its members.
func listPools(c *call, inPath bool) {
	a := c.Node.Users()
	want, out := c.Params["poolid"], []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(a.Pools)) {
		filteredOut := want != "" && id != want
		if filteredOut || !c.Can("/pool/"+id, "Pool.Audit") {
			continue
		}

		m := map[string]any{"poolid": id}
		if a.Pools[id].Comment != "" {
			m["comment"] = a.Pools[id].Comment
		}
		if want != "" {
			m["members"] = c.members(a.Pools[id])
		}
		out = append(out, m)
	}

	if want != "" && len(out) == 0 {
		if a.Pools[want] != nil {
			c.Forbid("Permission check failed (/pool/" + want + ", Pool.Audit)")
			return
		}
		c.Fail("pool '" + want + "' does not exist")
		return
	}

	if inPath {
		c.OK(out[0])
		return
	}
	c.OK(out)
}

func (c *call) members(p *cluster.Pool) []map[string]any {
	out := []map[string]any{}
	for _, vmid := range slices.Sorted(maps.Keys(p.VMs)) {
		if g := c.s.guests.Guests[vmid]; g != nil && (c.Params["type"] == "" || c.Params["type"] == string(g.Kind)) {
			out = append(out, c.resource(g))
		}
	}
	if t := c.Params["type"]; t == "" || t == "storage" {
		for _, m := range c.storageResources() {
			if id, _ := m["storage"].(string); p.Storages[id] {
				out = append(out, m)
			}
		}
	}
	return out
}

func (s *Sim) methods() []cluster.Method {
	return []cluster.Method{
		cluster.Get("/version", cluster.Method{Handle: s.with(showVersion)}),
		cluster.Get("/nodes", cluster.Method{Handle: s.with(listNodes)}),
		cluster.Get("/nodes/{node}/time", cluster.Method{Perm: cluster.OnNode("Sys.Audit"), Handle: s.with(nodeTime)}),
		cluster.Get("/nodes/{node}/status", cluster.Method{Perm: cluster.OnNode("Sys.Audit"), Handle: s.with(nodeStatus)}),
		cluster.Post("/nodes/{node}/status",
			cluster.Method{
				Protected: true, Perm: cluster.OnNode("Sys.PowerMgmt"), Handle: s.with(commandNode), Params: map[string]cluster.Param{
					"command": cluster.Required(cluster.EnumParam("reboot", "shutdown")),
				},
			}),
		cluster.Get("/cluster/status", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(clusterStatus)}),
		cluster.Get("/cluster/resources", cluster.Method{
			Params: map[string]cluster.Param{"type": cluster.EnumParam("vm", "storage", "node", "sdn")}, Handle: s.with(clusterResources),
		}),
		cluster.Get("/pools",
			cluster.Method{Params: map[string]cluster.Param{
				"poolid": cluster.StringParam, "type": {Kind: "string", Enum: []string{"qemu", "lxc", "storage"}, Requires: "poolid"},
			}, Handle: s.with(func(c *call) { listPools(c, false) })}),
		cluster.Get("/pools/{poolid}", cluster.Method{
			Params: map[string]cluster.Param{"type": cluster.EnumParam("qemu", "lxc", "storage")},
			Handle: s.with(func(c *call) { listPools(c, true) }),
		}),
	}
}

type call struct {
	*cluster.Call

	s *Sim
}

func (s *Sim) with(f func(*call)) func(*cluster.Call) {
	return func(c *cluster.Call) { f(&call{Call: c, s: s}) }
}
