package guest

import (
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// machineMethods returns the power methods of VMs only. HA doesn't affect them.
func (s *Guests) machineMethods() []cluster.Method {
	return []cluster.Method{
		cluster.Post("/nodes/{node}/qemu/{vmid}/status/reset", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.PowerMgmt"), Handle: s.with(reset),
			Params: map[string]cluster.Param{"skiplock": cluster.BooleanParam},
		}),
		cluster.Post("/nodes/{node}/qemu/{vmid}/status/resume", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.PowerMgmt"), Handle: s.with(resume),
			Params: map[string]cluster.Param{"skiplock": cluster.BooleanParam, "nocheck": cluster.BooleanParam},
		}),
		cluster.Post("/nodes/{node}/qemu/{vmid}/status/suspend", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.PowerMgmt"), Handle: s.with(suspend),
			Params: map[string]cluster.Param{"skiplock": cluster.BooleanParam, "todisk": cluster.BooleanParam},
		}),
	}
}

// checkRunning answers with an error if the VM in the path isn't running on the node.
func (c *call) checkRunning() bool {
	g := c.s.GuestOn(c.Node, cluster.QEMU, c.VMID())
	if g == nil {
		c.Fail(noVM(c.Node, c.VMID()))
		return false
	}
	if !g.Running {
		c.Fail("VM " + strconv.Itoa(c.VMID()) + " not running")
	}
	return g.Running
}

func (c *call) machineJob(what string) *powerJob {
	return &powerJob{s: c.s, kind: cluster.QEMU, vmid: c.VMID(), what: what, skipLock: c.On("skiplock")}
}

// forkUnderLock acts in a task that holds the lock of the VM's config.
func (c *call) forkUnderLock(taskType string, act func(*cluster.Task) string) {
	c.s.tasks.Fork(c.Call, taskType, strconv.Itoa(c.VMID()), c.s.tasks.StartStage(), lockStage(cluster.QEMU, c.VMID()),
		cluster.Instant(cluster.StageAct, c.s.cluster.Pace.Power, act), cluster.EndStage())
}

// reset resets a machine (qemu-server: PVE::API2::Qemu#vm_reset).
func reset(c *call) {
	if !c.refusesOptions("skiplock") && c.checkRunning() {
		c.forkUnderLock("qmreset", c.machineJob("reset").reset)
	}
}

func (p *powerJob) reset(t *cluster.Task) string {
	g := p.s.GuestOn(t.Node, p.kind, p.vmid)
	if g == nil {
		return noConfig(p.kind, t.Node.Name, p.vmid)
	}
	if text := p.refusedByLock(g); text != "" {
		return text
	}
	if !g.Running {
		return "VM " + strconv.Itoa(p.vmid) + " not running"
	}
	p.s.RecordEffect(t, cluster.GuestReset, g, "")
	return ""
}

// resume continues a paused machine or wakes up a hibernated one (qemu-server: PVE::API2::Qemu#vm_resume).
func resume(c *call) {
	if c.refusesOptions("skiplock", "nocheck") {
		return
	}
	p := c.machineJob("start")
	if g := c.s.GuestOn(c.Node, p.kind, p.vmid); g != nil && g.Conf.Values["lock"] == "suspended" {
		c.s.tasks.Fork(c.Call, "qmresume", strconv.Itoa(p.vmid), p.stages()...)
	} else if c.checkRunning() {
		c.forkUnderLock("qmresume", p.resume)
	}
}

// resume continues a paused machine, even one that a backup holds (qemu-server: PVE::QemuServer::RunState#vm_resume).
func (p *powerJob) resume(t *cluster.Task) string {
	g := p.s.GuestOn(t.Node, p.kind, p.vmid)
	switch {
	case g == nil || !g.Running:
		return "VM " + strconv.Itoa(p.vmid) + " not running"
	case g.Conf.Values["template"] == "1":
		return "VM " + strconv.Itoa(p.vmid) + " is a template and cannot be resumed!"
	case !g.Paused:
		return ""
	}
	if text := p.refusedByLock(g); text != "" && g.Conf.Values["lock"] != "backup" {
		return text
	}
	g.Paused = false
	p.s.RecordEffect(t, cluster.GuestResumed, g, "")
	return ""
}

// suspend pauses a machine or, with todisk, hibernates it (qemu-server: PVE::API2::Qemu#vm_suspend).
func suspend(c *call) {
	if c.refusesOptions("skiplock") || !c.checkRunning() {
		return
	}

	p, s := c.machineJob("suspend"), c.s
	if !c.On("todisk") {
		c.forkUnderLock("qmpause", p.pause)
		return
	}

	if s.HAManaged(p.vmid) {
		c.Fail("Cannot suspend HA managed VM to disk")
		return
	}
	id := strconv.Itoa(p.vmid)
	if text := c.Rights().All("/vms/"+id, "VM.Config.Disk"); text != "" {
		c.Forbid(text)
		return
	}

	s.tasks.Fork(c.Call, "qmsuspend", id, slices.Concat(
		[]cluster.Stage{s.tasks.StartStage()},
		underLock(p.kind, p.vmid, cluster.Instant(cluster.StageMark, 0, p.beginHibernation)),
		[]cluster.Stage{cluster.Instant(cluster.StageMemory, s.cluster.Pace.Power, func(*cluster.Task) string { return "" })},
		underLock(p.kind, p.vmid, cluster.Instant(cluster.StageFinish, 0, p.endHibernation)),
		[]cluster.Stage{cluster.EndStage()},
	)...)
}

// pause stops the processors, even during a backup.
func (p *powerJob) pause(t *cluster.Task) string {
	g, text := p.running(t)
	if text != "" {
		return text
	}
	if text := p.refusedByLock(g); text != "" && g.Conf.Values["lock"] != "backup" {
		return text
	}
	if !g.Paused {
		g.Paused = true
		p.s.RecordEffect(t, cluster.GuestPaused, g, "")
	}
	return ""
}

// beginHibernation makes the volume for the memory. If the task is killed later, the config stays locked.
func (p *powerJob) beginHibernation(t *cluster.Task) string {
	g, text := p.running(t)
	if text != "" {
		return text
	}
	if g.Conf.Values["lock"] == "backup" {
		return "cannot suspend to disk during backup"
	}
	if text := p.refusedByLock(g); text != "" {
		return text
	}
	g.Conf.Set("vmstate", p.s.allocateState(t.Node, g, "suspend-"+t.Node.Now().UTC().Format("2006-01-02")))
	g.Conf.Set("lock", "suspending")
	g.Paused = true
	return ""
}

func (p *powerJob) endHibernation(t *cluster.Task) string {
	g, text := p.running(t)
	if text != "" {
		return text
	}
	if g.Conf.Values["lock"] != "suspending" {
		return "lock changed unexpectedly"
	}
	g.Conf.Set("lock", "suspended")
	p.s.StopGuest(t, g)
	return ""
}

func (p *powerJob) running(t *cluster.Task) (*Guest, string) {
	g := p.s.GuestOn(t.Node, p.kind, p.vmid)
	switch {
	case g == nil:
		return nil, noConfig(p.kind, t.Node.Name, p.vmid)
	case !g.Running:
		return nil, "VM " + strconv.Itoa(p.vmid) + " not running"
	}
	return g, ""
}

// wakeUp unlocks a hibernated machine that is starting, and frees the volume with its memory.
func (s *Guests) wakeUp(t *cluster.Task, g *Guest) {
	volid := g.Conf.Values["vmstate"]
	if _, v := s.storages.Volume(t.Node, volid); volid != "" && v != nil {
		v.Drop()
		s.RecordEffect(t, cluster.VolumeFreed, g, volid)
	}
	delete(g.Conf.Values, "lock")
	delete(g.Conf.Values, "vmstate")
}
