package proxmox_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// liveClasses are the classes that keep the guest, except backups, see executor/class_backup_test.go.
var liveClasses = slices.DeleteFunc(op.Orderable(), func(c op.Class) bool {
	return !c.ActsOnGuest() || c.On(proxmoxtest.Target(op.QEMU, 107)).Takes.Whole() || c == op.BackupCreate || c == op.BackupOffline
})

// eachLive runs a test for each class, on a VM and a container, in both modes.
func eachLive(t *testing.T, test func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind)) {
	t.Helper()
	eachLiveKind(t, func(t *testing.T, class op.Class, kind pvesim.Kind) {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) { test(t, r, class, kind) })
	})
}

func eachLiveKind(t *testing.T, test func(t *testing.T, class op.Class, kind pvesim.Kind)) {
	t.Helper()
	for _, class := range liveClasses {
		for _, kind := range proxmoxtest.Kinds {
			if proxmoxtest.ActsOn(class, kind) {
				t.Run(fmt.Sprintf("%s of %s", class, kind), func(t *testing.T) { test(t, class, kind) })
			}
		}
	}
}

func TestLiveDone(t *testing.T) {
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		o := r.Order(r.Live(class, kind))
		o.Play().Want(t, "none", op.EffectDone, `ended with "OK"`)
		if !o.Fulfilled() {
			t.Errorf("effects: got %v, want among them what a %s is for", o.Kinds(), class)
		}
	})
}

// Without a launch's answer, the error is ambiguous. The task is found and adopted. If there is none, nothing is concluded, as
// no fence stops a late request.
func TestLiveAmbiguousLaunches(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	cases := map[string]struct {
		fault    cluster.Fault
		executed bool
	}{
		"cut before it was executed":          {cluster.Fault{Kind: cluster.FaultCut}, false},
		"reply cut":                           {cluster.Fault{Kind: cluster.FaultCut, After: true}, true},
		"596, not executed":                   {cluster.Fault{Kind: cluster.FaultAnswer, Status: 596}, false},
		"596, executed":                       {cluster.Fault{Kind: cluster.FaultAnswer, Status: 596, After: true}, true},
		"502 of a proxy, executed":            {cluster.Fault{Kind: cluster.FaultAnswer, Status: 502, After: true}, true},
		"an empty 200, executed":              {cluster.Fault{Kind: cluster.FaultAnswer, Status: 200, After: true}, true},
		"a UPID that is none":                 {cluster.Fault{Kind: cluster.FaultBadUPID, Text: "UPID:pve1:1:2:3"}, true},
		"500, the task can't be listed yet":   {cluster.Fault{Kind: cluster.FaultActiveLock}, true},
		"500, the task can't be listed, ever": {cluster.Fault{Kind: cluster.FaultActiveLock, Unlisted: true}, true},
	}
	for i, name := range slices.Sorted(maps.Keys(cases)) {
		c, own := cases[name], i%2 == 0
		t.Run(name, func(t *testing.T) {
			eachLiveKind(t, func(t *testing.T, class op.Class, kind pvesim.Kind) {
				own = !own // so every fault meets every class and both modes, and so does every class
				r := proxmoxtest.NewClassRig(t, own)
				o := r.Order(r.Live(class, kind))
				c.fault.Method, c.fault.Path = o.L.Request.Method, o.L.Request.Path
				in := r.Fault(c.fault)
				e := o.Play()
				if in.Hits() != 1 || e.Adopted != c.executed {
					t.Errorf("got %d faults, task adopted %v, want one, and %v", in.Hits(), e.Adopted, c.executed)
				}
				if c.executed {
					e.Want(t, "ambiguous", op.EffectDone, `ended with "OK"`)
					return
				}
				e.Want(t, "ambiguous", op.EffectUnknown)
				proxmoxtest.WantFence(t, e.Fence, false, false, string(class), "may still be waiting on node pve1")
				if len(o.Kinds()) > 0 {
					t.Errorf("effects: got %v, want none", o.Kinds())
				}
			})
		})
	}
}

// The host carries out a late request after its client has gone, so earlier findings must not be final.
func TestLiveLateExecution(t *testing.T) {
	t.Parallel()
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		o := r.Order(r.Live(class, kind))
		held := r.Fault(cluster.Fault{
			Kind: cluster.FaultHold, Method: o.L.Request.Method, Path: o.L.Request.Path, Point: cluster.PointFork, ClientGone: true,
		})
		o.Play().Want(t, "ambiguous", op.EffectUnknown)
		held.Release()
		if !o.Fulfilled() {
			t.Fatalf("effects: got %v, want among them what a %s is for", o.Kinds(), class)
		}
		e := proxmoxtest.Ending{}
		if o.Search(&e); !e.Adopted {
			t.Error("the task that has begun since was not found")
		}
	})
}

// stagesOf are the stages of a class's task at which a worker may be killed.
func stagesOf(class op.Class, kind pvesim.Kind) []string {
	switch class { //nolint:exhaustive // the others have one stage that acts
	case op.GuestReboot:
		if kind == pvesim.LXC {
			return []string{cluster.StageStart, cluster.StageLock, cluster.StageStop, cluster.StageUp, cluster.StageEnd}
		}
		return []string{cluster.StageStart, cluster.StageLock, cluster.StageStop, cluster.StageEnd}
	case op.SnapshotRollback:
		return []string{
			cluster.StageStart, cluster.StageMigration, cluster.StageLock, cluster.StageCheck, cluster.StageStop, cluster.StageMark,
			cluster.StageVolume + "0", cluster.StageVolume + "1", cluster.StageFinish, cluster.StageEnd,
		}
	case op.SnapshotDelete:
		return []string{
			cluster.StageStart, cluster.StageMigration, cluster.StageCheck, cluster.StageMark, cluster.StagePrepare,
			cluster.StageVolume + "0", cluster.StageRecord + "0", cluster.StageVolume + "1",
			cluster.StageRecord + "1", cluster.StageFinish, cluster.StageEnd,
		}
	case op.SnapshotCreate:
		return []string{
			cluster.StageStart, cluster.StageLock, cluster.StagePrepare, cluster.StageVolume + "0", cluster.StageVolume + "1",
			cluster.StageFinish, cluster.StageEnd,
		}
	default:
		return []string{cluster.StageStart, cluster.StageLock, cluster.StageAct, cluster.StageEnd}
	}
}

// Kills the worker before each stage. Without proof, the conclusion is never that it did nothing or everything. What it has
// left is named, with advice. The guest shows the end of a snapshot's task, but not of a power task.
func TestLiveKilledWorkers(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		for _, stage := range stagesOf(class, kind) {
			t.Run("before "+stage, func(t *testing.T) {
				r := proxmoxtest.NewClassRig(t, r.Own)
				o := r.Order(r.Live(class, kind))
				killed := r.Fault(cluster.Fault{Kind: cluster.TaskKill, VMID: 107, Stage: stage})
				e := o.Play()
				if killed.Hits() != 1 {
					t.Fatalf("kills: got %d, want 1", killed.Hits())
				}
				want := op.EffectUnknown
				// A container's rollback may not change the configuration.
				if stage == cluster.StageEnd &&
					(class == op.SnapshotDelete || class == op.SnapshotCreate || (class == op.SnapshotRollback && kind == pvesim.QEMU)) {
					want = op.EffectDone
				}
				e.Want(t, "none", want, "unexpected status")
				halfway := slices.Contains(o.Kinds(), cluster.VolumeRolledBack) ||
					slices.Contains(o.Kinds(), cluster.VolumeSnapshotDeleted) || slices.Contains(o.Kinds(), cluster.VolumeSnapshotted)
				if halfway && stage != cluster.StageEnd {
					if e.Finding.Evidence.Effect != op.EffectPartial || !strings.Contains(strings.ToLower(e.Reasons()), "unlock") {
						t.Errorf("finding: got %s (%s), want partial, and how to unlock the guest", e.Finding.Evidence.Effect, e.Reasons())
					}
				}
				if want != op.EffectDone && !e.Finding.MayStillAct {
					t.Errorf("finding: got that nothing may still act (%s), the node has not restarted", e.Reasons())
				}
			})
		}
	})
}

// After the launch, the guest is destroyed and another gets its VMID, which must never be mistaken for it. Only the attempt's
// own token proves that the task was on the announced guest.
func TestLiveReusedVMID(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	for name, again := range map[string]bool{"destroyed": false, "destroyed, and the VMID used again": true} {
		for _, told := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, task known %v", name, told), func(t *testing.T) {
				eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
					in := r.Live(class, kind)
					o := r.Order(in)
					if !told {
						r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: o.L.Request.Method, Path: o.L.Request.Path})
					}
					upid, err := o.Launch(t.Context())
					r.Sim.DestroyGuest(107)
					if again {
						r.Impostor(kind)
					}
					e := o.Settle(upid, err)
					want := op.EffectUnknown
					if told && r.Own {
						want = op.EffectDone
					}
					e.Want(t, proxmoxtest.LaunchKind(err), want)
					got := e.Reasons()
					if !strings.Contains(got, "is now another guest") && !strings.Contains(got, "is the same guest") &&
						!strings.Contains(got, "any more") {
						t.Errorf("reasons: got %s, want them to say that the guest is gone", got)
					}
				})
			})
		}
	}
}

// The same between observation and launch. The attempt's own token has lost its right by then. With a shared one, at least no
// success is claimed.
func TestLiveReusedBeforeTheLaunch(t *testing.T) {
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		in := r.Live(class, kind)
		o := r.Order(in)
		e := o.PlayAfter(func() {
			r.Sim.DestroyGuest(107)
			r.Impostor(kind)
		})
		switch {
		case r.Own:
			e.Want(t, "definite", op.EffectNone, "403")
		case class == op.GuestStart: // it runs already
			if e.Effect != op.EffectNone {
				t.Errorf("effect: got %s, want none", e.Effect)
			}
		default:
			e.Want(t, "none", op.EffectUnknown, "VMID 107 is")
		}
	})
}

// The request goes to the guest's new node.
func TestLiveFollowsAMigratedGuest(t *testing.T) {
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		in := r.Live(class, kind)
		if err := r.Sim.MoveGuest(107, "pve2"); err != nil {
			t.Fatal(err)
		}
		o := r.Order(in)
		if o.L.Node != "pve2" {
			t.Errorf("node: got %s, want pve2", o.L.Node)
		}
		o.Play().Want(t, "none", op.EffectDone)
	})
}

// The request is delivered twice. The task that got further decides the attempt's end.
func TestLiveRepeatedDelivery(t *testing.T) {
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		o := r.Order(r.Live(class, kind))
		r.Fault(cluster.Fault{Kind: cluster.FaultRepeat, Method: o.L.Request.Method, Path: o.L.Request.Path})
		upid, err := o.Launch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		task := r.Task(upid)
		f, err := o.X.Probe(t.Context(), o.L, task.ExitStatus, task.Log)
		if err != nil {
			t.Fatal(err)
		}
		proxmoxtest.WantEffect(t, f, op.EffectDone, 0)
	})
}

// A fence of these classes revokes the token, and says that this may not be enough and what to do.
func TestLiveFence(t *testing.T) {
	eachLive(t, func(t *testing.T, r *proxmoxtest.ClassRig, class op.Class, kind pvesim.Kind) {
		o := r.Order(r.Live(class, kind))
		held := r.Fault(cluster.Fault{
			Kind: cluster.FaultHold, Method: o.L.Request.Method, Path: o.L.Request.Path, Point: cluster.PointQueue, ClientGone: true,
		})
		_, err := o.Launch(t.Context())
		proxmoxtest.WantKind(t, err, "ambiguous")
		f, err := proxmoxtest.RaiseFence(t.Context(), o.X, o.L)
		if err != nil {
			t.Fatal(err)
		}
		proxmoxtest.WantFence(t, f, false, false,
			"nothing at the host holds back a call of class "+string(class), "may still be waiting on node")
		if f.Digest != "" {
			t.Errorf("digest: got %s, want none: the guest is not protected", f.Digest)
		}
		held.Release()
		if got, want := len(o.Kinds()) > 0, !r.Own; got != want {
			t.Errorf("a request that waited for the second check of its token had an effect: got %v, want %v", got, want)
		}
	})
}
