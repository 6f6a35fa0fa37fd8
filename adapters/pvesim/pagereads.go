package pvesim

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

type (
	row  = map[string]any
	rows = []row
)

// constantReads are the calls of Proxmox VE's web page about parts that aren't simulated, with the answers of a fresh host.
// There are fewer CPU models and flags.
var constantReads = []struct {
	path   string
	perm   func(*cluster.Grant) string
	params map[string]cluster.Param
	data   any
}{
	{path: "/access/tfa", data: rows{}},
	{path: "/cluster/jobs/realm-sync", perm: cluster.OnRoot("Sys.Audit"), data: rows{}},
	{path: "/cluster/notifications/matchers", data: rows{}},
	{path: "/cluster/notifications/targets", data: rows{}},
	{path: "/nodes/{node}/qemu/{vmid}/firewall/rules", perm: cluster.OnGuest("VM.Audit"), data: rows{}},
	{path: "/nodes/{node}/capabilities/qemu/migration", data: row{"has-dbus-vmstate": false}},
	{path: "/nodes/{node}/capabilities/qemu/cpu", params: map[string]cluster.Param{"arch": architecture}, data: rows{
		{"name": "qemu64", "vendor": "default", "custom": 0},
		{"name": "Conroe", "vendor": "GenuineIntel", "custom": 0},
		{"name": "Opteron_G3", "vendor": "AuthenticAMD", "custom": 0},
	}},
	{
		path:   "/nodes/{node}/capabilities/qemu/cpu-flags",
		params: map[string]cluster.Param{"arch": architecture, "accel": cluster.EnumParam("kvm", "tcg")}, data: rows{
			{"name": "aes", "description": "Activate AES instruction set for HW acceleration.", "supported-on": []string{}},
		},
	},
	{path: "/nodes/{node}/subscription", data: row{
		"status": "notfound", "serverid": nil, "message": "There is no subscription key",
		"url": "https://www.proxmox.com/en/proxmox-virtual-environment/pricing",
	}},
}

var architecture = cluster.EnumParam("x86_64", "aarch64")

// pageMethods returns further methods that only the web page calls.
func (s *Sim) pageMethods() []cluster.Method {
	out := []cluster.Method{
		cluster.Get("/cluster/config/nodes", cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(func(c *call) {
			c.OK(c.corosyncNodes())
		})}),
		cluster.Get("/cluster/config/join", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Audit"),
			Params: map[string]cluster.Param{"node": cluster.InPath["node"]}, Handle: s.with(joinInformation),
		}),
		cluster.Get("/nodes/{node}/certificates/info", cluster.Method{Handle: s.with(listCertificates)}),
		cluster.Get("/nodes/{node}/network",
			cluster.Method{Params: map[string]cluster.Param{"type": cluster.StringParam}, Handle: s.with(listNetworks)}),
		cluster.Get("/nodes/{node}/vzdump/defaults",
			cluster.Method{Params: map[string]cluster.Param{"storage": cluster.InPath["storage"]}, Handle: s.with(backupDefaults)}),
		cluster.Get("/nodes/{node}/ceph/status",
			cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: func(c *cluster.Call) {
				c.Fail("binary not installed: /usr/bin/ceph-mon")
			}}),
	}

	for _, r := range constantReads {
		out = append(out, cluster.Get(r.path, cluster.Method{Perm: r.perm, Params: r.params, Handle: func(c *cluster.Call) {
			c.OK(r.data)
		}}))
	}
	return out
}

// corosyncNodes returns the nodes in corosync.conf, which a single host doesn't have.
func (c *call) corosyncNodes() rows {
	out := rows{}
	own := c.s.cluster.MembershipOf(c.Node)
	if own.Name == "" {
		return out
	}
	for _, n := range own.Nodes {
		out = append(out, row{"node": n.Name, "name": n.Name, "nodeid": strconv.Itoa(n.ID), "quorum_votes": "1", "ring0_addr": n.IP})
	}
	return out
}

func joinInformation(c *call) {
	list := c.corosyncNodes()
	if len(list) == 0 {
		c.FailStatus(424, "node is not in a cluster, no join info available!")
		return
	}
	own := c.s.cluster.MembershipOf(c.Node)
	for i, n := range own.Nodes {
		delete(list[i], "node")
		list[i]["pve_addr"], list[i]["pve_fp"] = n.IP, n.Fingerprint
	}
	c.OK(row{"nodelist": list, "preferred_node": c.Node.Name, "config_digest": "da39a3ee5e6b4b0d3255bfef95601890afd80709", "totem": row{
		"version": "2", "ip_version": "ipv4-6", "secauth": "off",
		"cluster_name": own.Name, "config_version": strconv.Itoa(own.Version),
		"interface": row{"0": row{"linknumber": "0"}},
	}})
}

// listNetworks returns the bridge of all guests.
func listNetworks(c *call) {
	c.OK(rows{{
		"iface": "vmbr0", "type": "bridge", "active": 1, "autostart": 1, "priority": 4,
		"bridge_fd": "0", "bridge_ports": "eno1", "bridge_stp": "off",
		"method": "static", "method6": "manual", "address": c.Node.IP, "netmask": "24",
		"cidr": c.Node.IP + "/24", "families": []string{"inet"},
	}})
}

// backupDefaults returns the options of a backup that names none.
func backupDefaults(c *call) {
	out := row{
		"all": 0, "bwlimit": 0, "compress": "0", "fleecing": row{"enabled": 0},
		"ionice": 7, "lockwait": 180, "mailnotification": "always", "mode": "snapshot",
		"notification-mode": "auto", "performance": row{"max-workers": 16, "pbs-entries-max": 1048576},
		"pigz": 0, "prune-backups": "keep-all=1", "quiet": 0,
		"remove": 1, "stdexcludes": 1, "stop": 0, "stopwait": 10, "zstd": 1,
	}
	for name, value := range c.Node.BackupDefaults {
		out[name] = value
	}

	// The host doesn't activate the storage for this, so it may be disabled or on other nodes.
	id := cmp.Or(c.Params["storage"], c.Node.BackupDefaults["storage"], "local")
	st := c.s.storages.Stores[id]
	switch {
	case st == nil:
		c.Fail("storage '" + id + "' does not exist")
		return
	case !slices.Contains(st.Content, "backup"):
		c.Fail("can't use storage '" + id + "' for backups - wrong content type")
		return
	}

	out["storage"] = id
	if st.Path != "" {
		out["dumpdir"] = st.Path + "/dump"
	}
	if st.PruneBackups != "" {
		out["prune-backups"] = st.PruneBackups
	}
	c.OK(out)
}
