package guest

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// powerJob is the worker of a power call. It acts on the guest that has the VMID when it gets the lock.
type powerJob struct {
	s        *Guests
	kind     cluster.GuestKind
	vmid     int
	what     string
	force    bool
	skipLock bool
	timeout  *time.Duration // nil: not given
	// overrule, auth and mayOverrule are for stop's overrule-shutdown.
	overrule, mayOverrule bool
	auth                  string
}

func (p *powerJob) stages() []cluster.Stage {
	st := []cluster.Stage{p.s.tasks.StartStage()}
	if p.overrule {
		st = append(st, p.overruleStage())
	}
	st = append(st, lockStage(p.kind, p.vmid))
	takes := p.s.cluster.Pace.Power
	switch {
	case p.what == "shutdown":
		st = append(st, cluster.Stage{Name: cluster.StageAct, Takes: takes, Wait: p.shutdown})
	case p.what == "reboot" && p.kind == cluster.LXC:
		p.force = true
		st = append(st, cluster.Stage{Name: cluster.StageStop, Takes: takes, Wait: p.shutdown})
		st = append(st, cluster.Instant(cluster.StageUp, takes, p.startAgain))
	case p.what == "reboot":
		st = append(st, cluster.Stage{Name: cluster.StageStop, Takes: takes, Wait: p.shutdown})
	default:
		st = append(st, cluster.Instant(cluster.StageAct, takes, p.startOrStop))
	}
	return append(st, cluster.EndStage())
}

func (p *powerJob) missing(n *cluster.Node) string {
	if p.kind == cluster.LXC || p.what == "start" {
		return noConfig(p.kind, n.Name, p.vmid)
	}
	return noVM(n, p.vmid)
}

func (p *powerJob) startOrStop(t *cluster.Task) string {
	g := p.s.GuestOn(t.Node, p.kind, p.vmid)
	if g == nil {
		return p.missing(t.Node)
	}
	if p.what == "start" {
		return p.start(t, g)
	}
	if !g.Running {
		return ""
	}
	if text := p.refusedByLock(g); text != "" {
		return text
	}
	p.s.StopGuest(t, g)
	return ""
}

// refusedByLock returns the error for a config that a task has locked, which a crashed one leaves behind.
func (p *powerJob) refusedByLock(g *Guest) string {
	lock := g.Conf.Values["lock"]
	switch {
	case lock == "" || p.skipLock,
		p.kind == cluster.LXC && lock == "mounted",
		p.kind == cluster.QEMU && p.what == "start" && lock == "suspended":
		return ""
	}
	return g.Locked()
}

func (p *powerJob) start(t *cluster.Task, g *Guest) string {
	if g.Conf.Values["template"] == "1" {
		if p.kind == cluster.LXC {
			return "you can't start a CT if it's a template"
		}
		return "you can't start a vm if it's a template"
	}
	if p.kind == cluster.QEMU && g.Running && g.Conf.Values["lock"] == "backup" {
		return "" // a VM in a backup is resumed, which changes nothing here
	}
	if text := p.refusedByLock(g); text != "" {
		return text
	}
	if g.Running {
		return p.kind.Word() + " " + strconv.Itoa(p.vmid) + " already running"
	}

	for _, d := range cluster.Drives(g.Conf.Values) {
		if text := p.s.storages.Usable(storage.StorageOf(d.VolID), t.Node); text != "" {
			return text
		}
		if _, v := p.s.storages.Volume(t.Node, d.VolID); v == nil {
			return "volume '" + d.VolID + "' does not exist"
		}
	}

	if p.kind == cluster.QEMU && g.Conf.Values["lock"] == "suspended" {
		p.s.wakeUp(t, g)
	}
	p.s.StartGuest(t, g)
	return ""
}

// SpawnStart starts a guest in a task of its own.
func (s *Guests) SpawnStart(n *cluster.Node, kind cluster.GuestKind, vmid int, user string) {
	p := &powerJob{s: s, kind: kind, vmid: vmid, what: "start"}
	s.tasks.Spawn(n, kind.Prefix()+"start", strconv.Itoa(vmid), user, p.stages()...)
}

// StartGuest starts a guest and records the effect.
func (s *Guests) StartGuest(t *cluster.Task, g *Guest) {
	s.applyPendingIn(t, g)
	g.Start()
	s.RecordEffect(t, cluster.GuestStarted, g, "")
}

// StopGuest stops a guest and records the effect.
func (s *Guests) StopGuest(t *cluster.Task, g *Guest) {
	s.applyPendingIn(t, g)
	g.Stop()
	s.RecordEffect(t, cluster.GuestStopped, g, "")
	s.RestartByHA(g.VMID)
}

// shutdown asks the guest to stop, and handles one that hasn't responded by the timeout.
func (p *powerJob) shutdown(t *cluster.Task, resume func(string)) {
	g := p.s.GuestOn(t.Node, p.kind, p.vmid)
	switch {
	case g == nil:
		resume(p.missing(t.Node))
		return
	case !g.Running:
		resume("")
		return
	}

	// A container's reboot ignores the lock.
	if text := p.refusedByLock(g); text != "" && (p.kind == cluster.QEMU || p.what != "reboot") {
		resume(text)
		return
	}

	if !g.deaf {
		p.processEnded(t, g)
		resume("")
		return
	}

	timeout := p.limit(g)
	if p.force {
		p.s.cluster.Clock.After(timeout, func() {
			if t.Alive && p.kind == cluster.QEMU {
				t.Print("VM still running - terminating now with SIGTERM")
			}
			p.processEnded(t, g)
			resume("")
		})
		return
	}

	if p.kind == cluster.QEMU {
		p.s.cluster.Clock.After(timeout, func() { resume("VM quit/powerdown failed - got timeout") })
		return
	}

	// lxc-stop gives up first. Then the worker watches the monitor for as long again and five seconds.
	p.s.cluster.Clock.After(2*timeout+5*time.Second, func() {
		if t.Alive {
			t.Print(fmt.Sprintf("command 'lxc-stop -n %d --nokill --timeout %d' failed: exit code 1", p.vmid, int(timeout/time.Second)))
		}
		resume("container did not stop")
	})
}

// limit returns how long to wait for the guest: the parameter, "down" in the config's startup, or a minute.
func (p *powerJob) limit(g *Guest) time.Duration {
	if p.timeout != nil {
		return *p.timeout
	}
	for part := range strings.SplitSeq(g.Conf.Values["startup"], ",") {
		if text, ok := strings.CutPrefix(part, "down="); ok && p.kind == cluster.QEMU && cluster.LeadingInt(text) > 0 {
			return time.Duration(cluster.LeadingInt(text)) * time.Second
		}
	}
	return shutdownTimeout
}

const shutdownTimeout = time.Minute

// processEnded handles the end of the guest's process. After a VM's reboot request, qmeventd starts it again in a task
// of root@pam, which waits for the lock that this one holds.
func (p *powerJob) processEnded(t *cluster.Task, g *Guest) {
	if !t.Alive || !g.Running {
		return
	}
	p.s.StopGuest(t, g)
	if p.what == "reboot" && p.kind == cluster.QEMU {
		p.s.SpawnStart(t.Node, p.kind, p.vmid, cluster.RootUser)
	}
}

// startAgain is the second half of a container's reboot.
func (p *powerJob) startAgain(t *cluster.Task) string {
	g := p.s.GuestOn(t.Node, cluster.LXC, p.vmid)
	if g == nil {
		return p.missing(t.Node)
	}
	if !g.Running {
		p.s.StartGuest(t, g)
	}
	return ""
}
