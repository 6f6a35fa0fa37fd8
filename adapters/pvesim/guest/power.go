package guest

import (
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// onlyRoot lists the options for root@pam with a ticket. They have no other effect here.
var onlyRoot = map[string][]string{
	"start": {
		"stateuri", "skiplock", "migratedfrom", "migration_type", "migration_network", "targetstorage", "force-cpu",
		"with-conntrack-state", "nets-host-mtu",
	},
	"stop":     {"skiplock", "keepActive", "migratedfrom"},
	"shutdown": {"skiplock", "keepActive"},
}

// power is start, stop, shutdown or reboot. For VMs most errors are the task's, and for containers many are in the
// reply.
// (qemu-server: PVE::API2::Qemu#vm_start and following, pve-container: PVE::API2::LXC::Status)
func power(kind cluster.GuestKind, what string) func(*call) {
	return func(c *call) {
		if c.refusesOptions(onlyRoot[what]...) {
			return
		}

		s, vmid := c.s, c.VMID()
		g := s.GuestOn(c.Node, kind, vmid)
		if text := powerRefusal(kind, what, vmid, c.Node, g); text != "" {
			c.Fail(text)
			return
		}
		needsCooperation := what == "reboot" || (what == "shutdown" && !c.On("forceStop"))
		if kind == cluster.QEMU && g != nil && g.Paused && needsCooperation {
			c.Fail("VM is paused - cannot shutdown")
			return
		}

		if what != "reboot" && s.HAManaged(vmid) && !c.Has("migratedfrom") {
			if c.On("overrule-shutdown") {
				c.FailParam("overrule-shutdown", "Not applicable for HA resources.")
				return
			}
			c.requestHA(kind, what)
			return
		}

		p := &powerJob{
			s: s, kind: kind, vmid: vmid, what: what, force: c.On("forceStop"), skipLock: c.On("skiplock"),
			overrule: c.On("overrule-shutdown"), auth: c.Auth, mayOverrule: c.Can("/nodes/"+c.Node.Name, "Sys.Modify"),
		}
		if c.Has("timeout") {
			p.timeout = new(time.Duration(c.Int("timeout", 0)) * time.Second)
		}
		c.s.tasks.Fork(c.Call, kind.Prefix()+what, strconv.Itoa(vmid), p.stages()...)
	}
}

// powerRefusal returns the errors that need no task.
func powerRefusal(kind cluster.GuestKind, what string, vmid int, n *cluster.Node, g *Guest) string {
	running := g != nil && g.Running
	switch {
	case kind == cluster.LXC && what == "start" && running:
		return "CT " + strconv.Itoa(vmid) + " already running"
	case kind == cluster.LXC && what == "reboot" && !running:
		return "VM " + strconv.Itoa(vmid) + " not running" // for containers too
	case kind == cluster.LXC && what != "start" && !running:
		return "CT " + strconv.Itoa(vmid) + " not running"
	case kind == cluster.QEMU && what == "reboot" && g == nil:
		return noVM(n, vmid)
	case kind == cluster.QEMU && what == "reboot" && !running:
		return "VM " + strconv.Itoa(vmid) + " not running"
	case what == "start" && !n.Quorate:
		return noQuorum
	}
	return ""
}

// overruleStage aborts the guest's running shutdowns, which hold the config's lock, as far as the caller may.
func (p *powerJob) overruleStage() cluster.Stage {
	return cluster.Instant(cluster.StageOverrule, 0, func(t *cluster.Task) string {
		var upids []string
		for _, other := range p.s.tasks.LogOf(t.Node).Running() {
			if other.Type != p.kind.Prefix()+"shutdown" || other.ID != strconv.Itoa(p.vmid) {
				continue
			}
			if !p.mayOverrule && !cluster.MayRead(p.auth, other) {
				continue
			}
			upids = append(upids, other.UPID)
			other.Interrupt()
		}
		if len(upids) > 0 {
			t.Print("overruled " + p.kind.Prefix() + "shutdown tasks: " + strings.Join(upids, ", "))
		}
		return ""
	})
}

// powerMethods returns the power methods with each kind's parameters.
func (s *Guests) powerMethods(kind cluster.GuestKind) []cluster.Method {
	params := map[string]map[string]cluster.Param{
		"start":    {"skiplock": cluster.BooleanParam, "debug": cluster.BooleanParam},
		"stop":     {"skiplock": cluster.BooleanParam, "overrule-shutdown": cluster.BooleanParam},
		"shutdown": {"forceStop": cluster.BooleanParam, "timeout": cluster.NaturalParam},
		"reboot":   {"timeout": cluster.NaturalParam},
	}

	if kind == cluster.QEMU {
		node := cluster.InPath["node"]
		params["start"] = map[string]cluster.Param{
			"skiplock": cluster.BooleanParam, "timeout": cluster.NaturalParam,
			"machine": cluster.StringParam, "force-cpu": cluster.StringParam,
			"stateuri":     {Kind: "string", MaxLen: 128},
			"migratedfrom": node, "migration_network": cluster.StringParam, "migration_type": cluster.EnumParam("secure", "insecure"),
			"nets-host-mtu": cluster.StringParam,
			"targetstorage": cluster.StringParam, "with-conntrack-state": cluster.BooleanParam,
		}
		for _, name := range []string{"keepActive", "skiplock"} {
			params["stop"][name], params["shutdown"][name] = cluster.BooleanParam, cluster.BooleanParam
		}
		params["stop"]["timeout"], params["stop"]["migratedfrom"] = cluster.NaturalParam, node
	}

	var out []cluster.Method
	for _, what := range []string{"start", "stop", "shutdown", "reboot"} {
		out = append(out, cluster.Post("/nodes/{node}/"+string(kind)+"/{vmid}/status/"+what, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.PowerMgmt"), Params: params[what], Handle: s.with(power(kind, what)),
		}))
	}
	if kind == cluster.QEMU {
		out = append(append(out, s.machineMethods()...), s.stopAllMethods()...)
		out = append(out, s.startAllMethods()...)
	}
	return out
}
