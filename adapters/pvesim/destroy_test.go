package pvesim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

const del105 = "/nodes/pve1/qemu/105"

func TestDestroyStageByStage(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	made := r.vm(105, 2)
	r.sim.Grant("/vms/105", "svc@pve", "WritAttempt", false)
	var upid string
	stops := []struct {
		stage         string
		disks         int
		lock          string
		acl           bool
		destroyed     int
		configPresent bool
	}{
		{"check", 2, "", true, 0, true},
		{"free:1", 1, "", true, 0, true},
		{"zombie", 0, "", true, 0, true},
		{"access", 0, "destroyed", true, 0, true},
		{"unlink", 0, "destroyed", false, 0, true},
	}
	var holds []*cluster.InjectedFault
	for _, st := range stops {
		holds = append(holds, r.inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy", Stage: st.stage}))
	}
	upid = r.upid("DELETE", del105, admin)
	for i, st := range stops {
		<-holds[i].Reached()
		g, there := r.sim.Guest(105)
		check(t, st.stage+": config present", there, st.configPresent)
		check(t, st.stage+": lock", g.Lock, st.lock)
		check(t, st.stage+": disks", r.disks(), st.disks)
		check(t, st.stage+": ACL", strings.Contains(string(r.call("GET", "/access/acl", "root@pam!t1", "").Body), "svc@pve"), st.acl)
		check(t, st.stage+": destroyed", r.count(cluster.GuestDestroyed), st.destroyed)
		check(t, st.stage+": task", r.exit(upid), "running")
		holds[i].Release()
	}
	check(t, "task", r.exit(upid), "OK")
	if _, there := r.sim.Guest(105); there {
		t.Error("after the task: got a guest, want none")
	}
	last := r.sim.Effects()[len(r.sim.Effects())-1]
	check(t, "effect", last.Kind, cluster.GuestDestroyed)
	check(t, "instance", last.Instance, made.Instance)
	check(t, "uuid", last.UUID, made.UUID)
	check(t, "upid", last.UPID, upid)
	check(t, "auth", last.Auth, admin)
}

func TestDestroyThatDoesNotEndWell(t *testing.T) {
	cases := map[string]struct {
		kind    pvesim.Kind
		fault   cluster.Fault
		prepare func(*rig)
		during  func(*rig, string)
		exit    string
		disks   int // of three
		guest   string
	}{
		"killed between two volumes: config whole, one disk gone": {
			fault: cluster.Fault{Kind: cluster.TaskKill, Stage: "free:1"}, exit: "unexpected status", disks: 2, guest: "there",
		},
		"killed after the config was emptied: only the lock is left": {
			fault: cluster.Fault{Kind: cluster.TaskKill, Stage: "access"}, exit: "unexpected status", disks: 0, guest: "destroyed",
		},
		"a failure with any text": {
			fault: cluster.Fault{Kind: cluster.TaskFail, Stage: "start", Text: "no space left on device\n"},
			exit:  "no space left on device", disks: 3, guest: "there",
		},
		"qemu: a volume that cannot be removed is a warning": {
			fault: cluster.Fault{Kind: cluster.VolumeStuck, Volume: "*-disk-1"}, exit: "WARNINGS: 1", disks: 1, guest: "none",
		},
		"lxc: a volume that cannot be removed is the end": {
			kind:  pvesim.LXC,
			fault: cluster.Fault{Kind: cluster.VolumeStuck, Volume: "*-disk-1", Text: "unlink failed"},
			exit:  "unlink failed", disks: 2, guest: "there",
		},
		"no quorum: disks gone, config untouched": {
			fault: cluster.Fault{Kind: cluster.TaskHold, Stage: "check"},
			during: func(r *rig, _ string) {
				r.node("pve1", pvesim.NodeControl{Quorate: new(false)})
			},
			exit: "unable to open file '/etc/pve/nodes/pve1/qemu-server/105.conf.tmp.", disks: 0, guest: "there",
		},
		"lock of user.cfg not had: zombie": {
			prepare: func(r *rig) { r.sim.HoldUserConfig() },
			exit:    "access permissions cleanup for VM 105 failed: cfs-lock 'file-user_cfg' error: got lock request timeout",
			disks:   0, guest: "destroyed",
		},
		"qemu: stopping the task is swallowed and orphans one volume": {
			fault:  cluster.Fault{Kind: cluster.TaskHold, Stage: "free:1"},
			during: func(r *rig, upid string) { r.call("DELETE", "/nodes/pve1/tasks/"+upid, admin, "") },
			exit:   "WARNINGS: 1", disks: 1, guest: "none",
		},
		"lxc: stopping the task stops it": {
			kind:   pvesim.LXC,
			fault:  cluster.Fault{Kind: cluster.TaskHold, Stage: "free:1"},
			during: func(r *rig, upid string) { r.call("DELETE", "/nodes/pve1/tasks/"+upid, admin, "") },
			exit:   "received interrupt", disks: 2, guest: "there",
		},
		"protection set while it waits for the lock": {
			fault:  cluster.Fault{Kind: cluster.TaskHold, Stage: "lock"},
			during: func(r *rig, _ string) { r.call("PUT", del105+"/config", admin, "protection=1") },
			exit:   "can't remove VM 105 - protection mode enabled", disks: 3, guest: "there",
		},
		"started by another hand before the lock is had": {
			fault:  cluster.Fault{Kind: cluster.TaskHold, Stage: "lock"},
			during: func(r *rig, _ string) { r.sim.PowerGuest(105, true) },
			exit:   "VM 105 is running - destroy failed", disks: 3, guest: "there",
		},
		"the host goes down": {
			fault:  cluster.Fault{Kind: cluster.TaskHold, Stage: "free:2"},
			during: func(r *rig, _ string) { r.node("pve1", pvesim.NodeControl{Up: new(false)}) },
			exit:   "unexpected status", disks: 1, guest: "there",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, pvesim.Pace{})
			path := del105
			if c.kind == pvesim.LXC {
				path = "/nodes/pve1/lxc/105"
			}
			r.vm(105, 3, func(g *pvesim.Guest) { g.Kind = c.kind })
			if c.prepare != nil {
				c.prepare(r)
			}
			var hold *cluster.InjectedFault
			if c.fault.Kind != "" {
				hold = r.inject(c.fault)
			}
			upid := r.upid("DELETE", path, admin)
			if c.during != nil {
				c.during(r, upid)
				hold.Release()
			}
			r.clock.Advance(30 * time.Second)
			r.node("pve1", pvesim.NodeControl{Up: new(true)})
			if got := r.exit(upid); !strings.HasPrefix(got, c.exit) {
				t.Errorf("exit: got %q, want %q", got, c.exit)
			}
			check(t, "disks", r.disks(), c.disks)
			g, there := r.sim.Guest(105)
			state := "none"
			if there {
				state = "there"
				if g.Lock != "" {
					state = g.Lock
				}
			}
			check(t, "guest", state, c.guest)
			check(t, "effects on volumes", r.count(cluster.VolumeFreed), 3-c.disks)
		})
	}
}

func TestDestroyAgainAfterInterruption(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 2)
	r.inject(cluster.Fault{Kind: cluster.TaskKill, Stage: "free:1"})
	r.upid("DELETE", del105, admin)
	check(t, "second try", r.exit(r.upid("DELETE", del105, admin)), "OK")
	check(t, "effects", r.count(cluster.VolumeFreed), 2)
	check(t, "destroyed", r.count(cluster.GuestDestroyed), 1)
}

func TestDestroyTwiceAtOnce(t *testing.T) {
	r := newRig(t, pvesim.Pace{Volume: time.Second})
	r.vm(105, 1)
	first, second := r.upid("DELETE", del105, admin), r.upid("DELETE", del105, admin)
	r.clock.Advance(time.Minute)
	check(t, "first", r.exit(first), "OK")
	check(t, "second", r.exit(second), "Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist")
	check(t, "destroyed", r.count(cluster.GuestDestroyed), 1)
}

// A VMID that gets another guest while the task waits: the task destroys that guest.
func TestDestroyActsOnTheVMID(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	old := r.vm(105, 1)
	release, ok := r.sim.HoldConfigLock("pve1", pvesim.QEMU, 105)
	check(t, "lock had", ok, true)
	upid := r.upid("DELETE", del105, admin)
	r.sim.DestroyGuest(105)
	check(t, "freed VMID is next", r.call("GET", "/cluster/nextid", admin, "").Data, any("100"))
	fresh := r.vm(105, 1)
	release()
	check(t, "exit", r.exit(upid), "OK")
	e := r.sim.Effects()
	check(t, "last effect's machine", e[len(e)-1].Instance, fresh.Instance)
	if fresh.Instance == old.Instance || fresh.UUID == old.UUID {
		t.Errorf("recreated guest: got instance %d and uuid %s again, want others", fresh.Instance, fresh.UUID)
	}
}

func TestConfigWriteWaitsForADestroy(t *testing.T) {
	r := newRig(t, pvesim.Pace{Volume: 3 * time.Second})
	r.vm(105, 1)
	r.upid("DELETE", del105, admin)
	put := r.send(request("PUT", del105+"/config", admin, "protection=1"))
	if *put != nil {
		t.Fatalf("PUT during the destroy: got %d at once, want it to wait for the lock", (*put).Status)
	}
	check(t, "PUT", r.wait(put).Reason, "Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist")
}

func TestDestroyOptions(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	extra := pvesim.Volume{VolID: "local-lvm:vm-105-disk-9", Node: "pve1", VMID: 105, Size: 1 << 20}
	for _, c := range []struct {
		query string
		left  int
		ha    string
	}{{"", 1, ""}, {"?destroy-unreferenced-disks=1", 0, ""}, {"?purge=1", 1, "started"}} {
		r.vm(105, 1, func(g *pvesim.Guest) { g.HA = c.ha })
		must(t, r.sim.AddVolume(extra))
		check(t, c.query+": exit", r.exit(r.upid("DELETE", del105+c.query, admin)), "OK")
		check(t, c.query+": volumes left", r.disks(), c.left)
		r.sim.DropVolume("pve1", extra.VolID)
	}
	r.vm(105, 1, func(g *pvesim.Guest) { g.Kind, g.Running = pvesim.LXC, true })
	check(t, "running container", r.call("DELETE", "/nodes/pve1/lxc/105", admin, "").Reason,
		"unable to destroy CT 105 - container is running")
	check(t, "forced", r.exit(r.upid("DELETE", "/nodes/pve1/lxc/105?force=1", admin)), "OK")
	check(t, "stopped first", r.count(cluster.GuestStopped), 1)
}

// The host checks the protection again under the lock, before it stops the container.
func TestProtectionStopsADestroyUnderTheLock(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1, func(g *pvesim.Guest) { g.Kind, g.Running = pvesim.LXC, true })
	hold := r.inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "vzdestroy", Stage: "check"})
	upid := r.upid("DELETE", "/nodes/pve1/lxc/105?force=1", admin)
	<-hold.Reached()
	r.sim.EditGuest(105, map[string]string{"protection": "1"})
	hold.Release()
	check(t, "task", r.exit(upid), "can't remove CT 105 - protection mode enabled")
	check(t, "stopped", r.count(cluster.GuestStopped), 0)
}

func TestMigratedGuestIsMissingOnItsOldNode(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 2)
	must(t, r.sim.MoveGuest(105, "pve2"))
	check(t, "old node", r.call("DELETE", del105, admin, "").Reason, "Configuration file 'nodes/pve1/qemu-server/105.conf' does not exist")
	check(t, "new node", r.exit(r.upid("DELETE", "/nodes/pve2/qemu/105", admin)), "OK")
	check(t, "volumes left", r.disks(), 0)
}
