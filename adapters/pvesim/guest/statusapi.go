package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func listGuests(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		out := []map[string]any{}
		for _, vmid := range slices.Sorted(maps.Keys(c.s.Guests)) {
			g := c.s.Guests[vmid]
			if g.Kind == kind && g.Node == c.Node && c.Can("/vms/"+strconv.Itoa(vmid), "VM.Audit") {
				row := g.row(c.s)
				if kind == cluster.QEMU && c.On("full") {
					row["qmpstatus"] = row["status"]
				}
				out = append(out, row)
			}
		}
		c.OK(out)
	}
}

// row returns what the guest lists and status/current share.
func (g *Guest) row(s *Guests) map[string]any {
	m := map[string]any{
		"vmid": g.VMID, "name": g.Title(), "status": "stopped", "cpu": 0, "cpus": g.cpus(),
		"mem": 0, "maxmem": g.memory(), "disk": 0, "maxdisk": g.rootSize(), "netin": 0, "netout": 0, "uptime": 0,
	}
	if g.Running {
		m["status"] = "running"
		m["pid"] = g.pid
		m["uptime"] = s.cluster.Clock.Now().Unix() - g.since
	}

	pressure := any(nil) // cgroup v1 has none for containers
	if g.Kind == cluster.LXC {
		m["type"] = "lxc"
		m["diskread"] = 0
		m["diskwrite"] = 0
		m["swap"], m["maxswap"] = 0, cluster.LeadingInt(g.Conf.Values["swap"])<<20
	} else {
		m["memhost"] = 0
		pressure = 0
	}
	if g.Running {
		for _, k := range []string{"cpusome", "cpufull", "iosome", "iofull", "memorysome", "memoryfull"} {
			m["pressure"+k] = pressure
		}
	}

	for _, k := range []string{"lock", "tags"} {
		if v := g.Conf.Values[k]; v != "" {
			m[k] = v
		}
	}
	if g.Conf.Values["template"] == "1" {
		m["template"] = 1
	}
	return m
}

func guestCurrent(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil {
			return
		}
		m := g.row(c.s)
		if kind == cluster.QEMU {
			m["qmpstatus"] = m["status"]
			if g.Paused {
				m["qmpstatus"] = "paused"
			}
		}
		ha := map[string]any{"managed": 0}
		if c.s.HAManaged(g.VMID) {
			ha["managed"], ha["state"] = 1, c.s.HAManagerState(g.VMID)
		}
		m["ha"] = ha
		if uid, _ := g.Registration(); uid != "" {
			m["uid"] = uid
		}
		c.OK(m)
	}
}

// trafficRate is what a running guest sends and receives, in bytes per second.
const trafficRate = 500

// trafficSteps are the seconds between averages and their number, as Proxmox VE 9 keeps them.
var trafficSteps = map[string][2]int64{
	"hour": {60, 60}, "day": {60, 1440}, "week": {30 * 60, 336}, "month": {30 * 60, 1440}, "year": {6 * 60 * 60, 1440},
}

// guestTraffic is GET rrddata. It omits values for times when the guest didn't run.
func guestTraffic(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil {
			return
		}
		steps := trafficSteps[c.Params["timeframe"]]
		out := []map[string]any{}
		end := c.s.cluster.Clock.Now().Unix() / steps[0] * steps[0]
		for at := end - steps[0]*steps[1]; at < end; at += steps[0] {
			row := map[string]any{"time": at}
			if g.Running && at >= g.since {
				row["netin"], row["netout"] = float64(trafficRate), float64(trafficRate)
			}
			out = append(out, row)
		}
		c.OK(out)
	}
}
