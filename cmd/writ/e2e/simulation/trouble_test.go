//go:build slow || long

package simulation_test

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// An injected is a fault of the host that ends after a while.
type injected struct {
	*cluster.InjectedFault

	kind  cluster.FaultKind
	point string // where it holds requests, if it does
	over  bool
}

// holds reports whether the fault may be delaying a request.
func (f *injected) holds() bool { return !f.over && f.point != "" && f.Hits() > 0 }

func (f *injected) end() {
	if !f.over {
		f.over = true
		f.Release()
	}
}

func (w *world) inject(f cluster.Fault, lasts time.Duration) {
	in := must(w.pve.Inject(f))
	one := &injected{InjectedFault: in, kind: f.Kind}
	if f.Kind == cluster.FaultHold {
		one.point = f.Point
	}
	w.faults = append(w.faults, one)
	w.sim.tell("fault:", string(f.Kind), f.Method, f.Path, f.Point, f.Stage, f.TaskType, fmt.Sprint(f.Status))
	w.sim.figures.Events["faults at the host"]++
	w.sim.after(lasts, one.end)
}

// stages are where tasks can fail, hang or be killed.
var stages = []string{
	cluster.StageLock, cluster.StageCheck, cluster.StageFree + "0",
	cluster.StageFree + "1", cluster.StageZombie, cluster.StageUnlink, cluster.StageAct,
	cluster.StageDestroy, cluster.StageStub, cluster.StageAllocate + "0",
	cluster.StageExtract, cluster.StageConfig, cluster.StageArchive, cluster.StageMark,
	cluster.StageVolume + "0", cluster.StageFinish, cluster.StageStop, cluster.StageEnd, cluster.StageStart,
}

// stagesOf returns the stages at which tasks of a class can leave something half done.
func stagesOf(c op.Class) []string {
	if own := ownStages[c]; own != nil {
		return own
	}
	return []string{cluster.StageLock, cluster.StageAct, cluster.StageEnd}
}

// ownStages are for classes whose tasks act in several stages.
var ownStages = map[op.Class][]string{
	op.GuestDestroy: {
		cluster.StageLock, cluster.StageFree + "0", cluster.StageFree + "1", cluster.StageZombie, cluster.StageAccess, cluster.StageUnlink,
	},
	op.RestoreOverwrite: {
		cluster.StageHeader, cluster.StageStub, cluster.StageFree + "0",
		cluster.StageAllocate + "0", cluster.StageExtract, cluster.StageConfig, cluster.StageEnd,
	},
	op.SnapshotRollback: {
		cluster.StageStop, cluster.StageMark, cluster.StageVolume + "0", cluster.StageVolume + "1", cluster.StageFinish, cluster.StageEnd,
	},
	op.SnapshotDelete: {
		cluster.StageMark, cluster.StageVolume + "0", cluster.StageRecord + "0",
		cluster.StageVolume + "1", cluster.StageFinish, cluster.StageEnd,
	},
	op.SnapshotCreate: {
		cluster.StagePrepare, cluster.StageVolume + "0", cluster.StageVolume + "1", cluster.StageFinish, cluster.StageEnd,
	},
	op.VolumeDelete: {cluster.StageLock, cluster.StageFree + "0", cluster.StageEnd},
	op.BackupDelete: {cluster.StageLock, cluster.StageFree + "0", cluster.StageEnd},
	op.StorageWipe:  {cluster.StageLock, cluster.StageDestroy, cluster.StageConfig, cluster.StageWipe + "0", cluster.StageEnd},
	op.GuestReboot:  {cluster.StageLock, cluster.StageStop, cluster.StageUp, cluster.StageEnd},
	op.BackupOffline: {
		cluster.StageJob, cluster.StageMark, cluster.StageStop, cluster.StageArchive,
		cluster.StageStore, cluster.StagePrune, cluster.StageUnlock, cluster.StageEnd,
	},
	op.BackupCreate: {
		cluster.StageJob, cluster.StageMark, cluster.StageArchive, cluster.StageStore,
		cluster.StagePrune, cluster.StageUnlock, cluster.StageEnd,
	},
}

// beset disturbs one launch: other people interfere, or its request or task fails.
func (w *world) beset(one *sent, l *op.Launching) {
	s := w.sim
	if s.calm || s.faulty == 0 {
		return
	}
	d := diceFor(s.seed, "beset "+one.opID, 1)
	stages := stagesOf(l.Class)
	task := cluster.Fault{VMID: one.vmid, Node: l.Node, Stage: stages[d.upTo(len(stages))]}
	request := cluster.Fault{Method: l.Request.Method, Path: l.Request.Path, Node: l.Node}
	if l.Class == op.VolumeDelete || l.Class == op.BackupDelete {
		task.TaskType = "imgdel"
	}
	if l.Class == op.StorageWipe {
		task.TaskType = "zfsremove"
		if p := l.Target.Pool; p != nil && p.Kind == op.LVM {
			task.TaskType = "lvmremove"
		}
	}
	lasts := d.between(10*time.Second, 40*time.Second)
	switch n := d.upTo(100); {
	case n < 8 && one.vmid == 0:
		s.after(d.within(time.Second), func() { w.swap(l.Target) })
	case n < 8:
		s.after(d.within([]time.Duration{200 * time.Millisecond, 2 * time.Second}[d.upTo(2)]), func() { w.meddle(one.vmid) })
	case n < 26:
		task.Kind = cluster.TaskKill
		w.inject(task, lasts)
	case n < 38:
		task.Kind, task.Text = cluster.TaskFail, []string{
			"command 'lvs' failed: got timeout", "received interrupt", "unable to open file - Input/output error",
		}[d.upTo(3)]
		w.inject(task, lasts)
	case n < 41:
		task.Kind, task.Delay = cluster.TaskDelay, d.within(time.Minute)
		w.inject(task, lasts)
	case n < 49:
		request.Kind, request.Point = cluster.FaultHold, []string{
			cluster.PointArrival, cluster.PointQueue, cluster.PointFork, cluster.PointReply,
		}[d.upTo(4)]
		request.ClientGone = true
		w.inject(request, lasts)
	case n < 53:
		request.Kind, request.Unlisted = cluster.FaultActiveLock, d.per1000(500) && w.sim.requests == nil // requests rely on task lists
		w.inject(request, lasts)
	case n < 56:
		request.Kind, request.After = cluster.FaultCut, true
		w.inject(request, lasts)
	}
}

// trouble lets one thing go wrong at the host, and schedules the next one.
func (w *world) trouble() {
	if w.sim.calm || w.sim.faulty == 0 {
		return
	}
	w.sim.after(w.sim.rng.between(3*time.Second, 30*time.Second), w.trouble)
	w.fate()
}

// fate lets one thing go wrong at the host.
func (w *world) fate() {
	s := w.sim
	r := &s.rng
	node := w.names[r.upTo(len(w.names))]
	stage := stages[r.upTo(len(stages))]
	lasts := r.between(5*time.Second, 50*time.Second)
	method, path := "POST", "/nodes/*/**"
	if r.per1000(500) {
		method = "DELETE"
	}
	request := func(f cluster.Fault) {
		f.Method, f.Path = method, path
		w.inject(f, lasts)
	}
	task := func(f cluster.Fault) {
		f.Stage = stage
		w.inject(f, lasts)
	}
	switch n := r.upTo(20); n {
	case 0, 1, 2:
		f := cluster.Fault{
			Kind:  cluster.FaultHold,
			Point: []string{cluster.PointArrival, cluster.PointQueue, cluster.PointFork, cluster.PointReply}[r.upTo(4)],
		}
		if r.per1000(500) {
			f.ClientGone = true
		} else {
			f.Status = []int{596, 502, 504}[r.upTo(3)]
		}
		request(f)
	case 3:
		request(cluster.Fault{Kind: cluster.FaultActiveLock, Unlisted: r.per1000(500) && s.requests == nil})
	case 4:
		request(cluster.Fault{Kind: cluster.FaultAnswer, Status: []int{595, 596, 502, 503}[r.upTo(4)]})
	case 5:
		request(cluster.Fault{Kind: cluster.FaultAnswer, Status: []int{596, 502, 504, 597}[r.upTo(4)], After: true})
	case 6:
		request(cluster.Fault{Kind: cluster.FaultCut, After: r.per1000(600)})
	case 7:
		if !w.shared {
			request(cluster.Fault{Kind: cluster.FaultRepeat, Delay: r.within(5 * time.Second)})
		}
	case 8:
		request(cluster.Fault{Kind: cluster.FaultBadUPID, Text: []string{"", "UPID:pve1:", "done"}[r.upTo(3)]})
	case 9, 10:
		task(cluster.Fault{Kind: cluster.TaskKill})
	case 11:
		task(cluster.Fault{
			Kind: cluster.TaskFail, Text: []string{
				"command 'lvs' failed: got timeout", "received interrupt", "unable to open file - Input/output error",
			}[r.upTo(3)],
		})
	case 12:
		task(cluster.Fault{Kind: cluster.TaskDelay, Delay: r.within(time.Minute)})
	case 13:
		if s.requests == nil { // they need the tasks, see below
			w.inject(cluster.Fault{Kind: cluster.TaskForget}, lasts)
		}
	case 14:
		w.inject(cluster.Fault{
			Kind: cluster.VolumeStuck, Volume: fmt.Sprintf("%s:vm-%d-*", disks, s.vmids[r.upTo(len(s.vmids))]), Times: 1 + r.upTo(3),
		}, lasts)
	default:
		w.fateOfNode(node, n, lasts)
	}
}

func (w *world) fateOfNode(node string, n int, lasts time.Duration) {
	s := w.sim
	r := &s.rng
	s.figures.Events["faults of nodes"]++
	change := func(now, then pvesim.NodeControl, what string) {
		s.tell(node, what)
		w.control(node, now)
		s.after(lasts, func() { w.control(node, then) })
	}
	switch n {
	case 15:
		bad := []cluster.Health{cluster.Hanging, cluster.Refusing, cluster.Silent}[r.upTo(3)]
		if r.per1000(500) {
			change(pvesim.NodeControl{Daemon: bad}, pvesim.NodeControl{Daemon: cluster.Serving}, "has a daemon that does not serve")
		} else {
			change(pvesim.NodeControl{Proxy: bad}, pvesim.NodeControl{Proxy: cluster.Serving}, "has a proxy that does not serve")
		}
	case 16:
		change(pvesim.NodeControl{Behind: new(true)}, pvesim.NodeControl{Behind: new(false)}, "is behind the others")
	case 17:
		for _, other := range w.names {
			if w.amiss[other] {
				return
			}
		}
		w.amiss[node] = true
		s.after(lasts, func() { w.amiss[node] = false })
		if r.per1000(500) {
			change(pvesim.NodeControl{Quorate: new(false)}, pvesim.NodeControl{Quorate: new(true)}, "is cut off from the quorum")
			return
		}
		w.down[node] = true
		s.after(lasts, func() { w.down[node] = false })
		for _, g := range w.pve.Guests() {
			if g.Node == node {
				w.stopped[guestThing(g.Instance)] = s.step // with the node
			}
		}
		change(pvesim.NodeControl{Up: new(false)}, pvesim.NodeControl{Up: new(true)}, "is off")
	case 18:
		s.tell(node, "forgets its tasks, or restarts its daemon")
		// Nodes keep 450 tasks. Requests rely on that to see whether a guest ran.
		if r.per1000(700) && s.requests == nil {
			w.pve.RotateTasks(node)
		} else {
			w.control(node, pvesim.NodeControl{RestartDaemon: true})
		}
	case 19:
		if tasks := w.pve.Running(); len(tasks) > 0 {
			s.figures.Events["tasks killed"]++
			w.pve.KillTask(tasks[r.upTo(len(tasks))].UPID)
			return
		}
		skew := r.within(40*time.Second) - 20*time.Second
		change(pvesim.NodeControl{Skew: &skew}, pvesim.NodeControl{Skew: new(time.Duration(0))}, "has its clock set")
	}
}

// mend ends all faults of the host, and the backups that lock guests. A fence stands as long as its guest is locked.
func (w *world) mend() {
	for _, g := range w.pve.Guests() {
		if g.Lock == "backup" {
			w.pve.EditGuest(g.VMID, map[string]string{"lock": ""})
		}
	}
	for _, f := range w.faults {
		f.end()
	}
	for _, name := range w.names {
		if w.down[name] {
			w.control(name, pvesim.NodeControl{Up: new(true)})
		}
		w.down[name] = false
		w.control(name, pvesim.NodeControl{
			Quorate: new(true), Behind: new(false), Proxy: cluster.Serving, Daemon: cluster.Serving, Skew: new(time.Duration(0)),
			Member: new(true),
		})
	}
}
