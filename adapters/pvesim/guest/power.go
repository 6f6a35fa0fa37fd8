package guest

import (
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/task"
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
func power(kind guestcfg.Kind, what string) func(*call) {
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
			p.patience = new(time.Duration(c.Int("timeout", 0)) * time.Second)
		}
		c.s.tasks.Fork(c.Call, kind.Prefix()+what, strconv.Itoa(vmid), p.stages()...)
	}
}

// powerRefusal returns the errors that need no task.
func powerRefusal(kind guestcfg.Kind, what string, vmid int, n *cluster.Node, g *Guest) string {
	running := g != nil && g.Running
	switch {
	case kind == guestcfg.LXC && what == "start" && running:
		return "CT " + strconv.Itoa(vmid) + " already running"
	case kind == guestcfg.LXC && what == "reboot" && !running:
		return "VM " + strconv.Itoa(vmid) + " not running" // for containers too
	case kind == guestcfg.LXC && what != "start" && !running:
		return "CT " + strconv.Itoa(vmid) + " not running"
	case kind == guestcfg.QEMU && what == "reboot" && g == nil:
		return noVM(n, vmid)
	case kind == guestcfg.QEMU && what == "reboot" && !running:
		return "VM " + strconv.Itoa(vmid) + " not running"
	case what == "start" && !n.Quorate:
		return noQuorum
	}
	return ""
}

// overruleStage aborts the guest's running shutdowns, which hold the config's lock, as far as the caller may.
func (p *powerJob) overruleStage() task.Stage {
	return task.Instant(task.StageOverrule, 0, func(t *task.Task) string {
		var upids []string
		for _, other := range p.s.tasks.LogOf(t.Node).Running() {
			if other.Type != p.kind.Prefix()+"shutdown" || other.ID != strconv.Itoa(p.vmid) || !p.mayOverrule && !task.MayRead(p.auth, other) {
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
func (s *Guests) powerMethods(kind guestcfg.Kind) []api.Method {
	params := map[string]map[string]schema.Param{
		"start":    {"skiplock": schema.Boolean, "debug": schema.Boolean},
		"stop":     {"skiplock": schema.Boolean, "overrule-shutdown": schema.Boolean},
		"shutdown": {"forceStop": schema.Boolean, "timeout": schema.Natural},
		"reboot":   {"timeout": schema.Natural},
	}
	if kind == guestcfg.QEMU {
		node := schema.InPath["node"]
		params["start"] = map[string]schema.Param{
			"skiplock": schema.Boolean, "timeout": schema.Natural, "machine": schema.String, "force-cpu": schema.String, "stateuri": {Kind: "string", MaxLen: 128},
			"migratedfrom": node, "migration_network": schema.String, "migration_type": schema.Enum("secure", "insecure"), "nets-host-mtu": schema.String,
			"targetstorage": schema.String, "with-conntrack-state": schema.Boolean,
		}
		for _, name := range []string{"keepActive", "skiplock"} {
			params["stop"][name], params["shutdown"][name] = schema.Boolean, schema.Boolean
		}
		params["stop"]["timeout"], params["stop"]["migratedfrom"] = schema.Natural, node
	}
	var out []api.Method
	for _, what := range []string{"start", "stop", "shutdown", "reboot"} {
		out = append(out, api.Post("/nodes/{node}/"+string(kind)+"/{vmid}/status/"+what, api.Method{
			Protected: true, Perm: api.OnGuest("VM.PowerMgmt"), Params: params[what], Handle: s.with(power(kind, what)),
		}))
	}
	if kind == guestcfg.QEMU {
		out = append(append(out, s.machineMethods()...), s.stopAllMethods()...)
	}
	return out
}
