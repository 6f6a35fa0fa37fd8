package executor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A request that was delivered twice has started two tasks, and the end of the known one proves nothing about the other.
func TestProbeOfAnAttemptWithTwoTasks(t *testing.T) {
	const missing = "Configuration file 'nodes/pve1/qemu-server/107.conf' does not exist"
	cases := map[string]struct {
		other  func(*proxmoxtest.Rig) // sets the other task's outcome
		waits  bool                   // the known one goes on only when the other has ended
		known  string                 // how the known one ends
		want   op.Effect
		reason string
	}{
		"the other destroyed the guest": {func(*proxmoxtest.Rig) {}, true, missing, op.EffectDone, "no node has it, and the cluster has a quorum"},
		"the other was killed half-way": {
			proxmoxtest.Kill(cluster.StageAccess), true, "VM is locked (destroyed)", op.EffectPartial, "only root",
		},
		"the other left a volume": {proxmoxtest.Stick, true, missing, op.EffectDone, "left behind"},
		"the other was refused, too": {func(r *proxmoxtest.Rig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, VMID: 107, Stage: cluster.StageCheck, Text: "VM is locked (backup)"})
		}, false, "VM is locked (backup)", op.EffectNone, "no other task"},
		"the other was killed early": {
			proxmoxtest.Kill(cluster.StageFree + "0"), false, "VM is locked (backup)", op.EffectUnknown, "a child of it",
		},
		"the other runs": {
			hang, false, "can't lock file '/var/lock/qemu-server/lock-107.conf' - got timeout", op.EffectUnknown, "has not ended",
		},
		"the other is running, and the known one's exit status proves nothing": {
			hang, false, "no such volume group", op.EffectUnknown, "has not ended",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			r.Guest(pvesim.QEMU)
			a, l := r.Attempt(1)
			// The first task waits, and the repeated request's continues.
			first := r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107, Stage: cluster.StageStart})
			second := r.Fault(cluster.Fault{Kind: cluster.FaultRepeat, Method: "DELETE", Delay: time.Nanosecond})
			c.other(r)
			upid, err := r.Exec.Launch(t.Context(), a, l)
			if err != nil {
				t.Fatal(err)
			}
			<-second.Reached()
			for deadline := time.Now().Add(time.Minute); len(r.Tasks(l).UPIDs) < 2; {
				if time.Now().After(deadline) {
					t.Fatal("the second task never began")
				}
			}
			task := host.Task{Phase: host.TaskEnded, ExitStatus: c.known}
			if c.waits {
				first.Release()
				if task = r.Task(upid); task.ExitStatus != c.known {
					t.Errorf("the known task: got %q, want %q", task.ExitStatus, c.known)
				}
			} else {
				// As if it had continued in time.
				r.Sim.KillTask(upid)
				r.AnswerStatus(upid, c.known)
			}
			f := r.Probe(l, task)
			if f.Evidence.Effect != c.want || !strings.Contains(strings.Join(f.Evidence.Reasons, "; "), c.reason) {
				t.Errorf("got %s, because %q; want %s, because …%s…", f.Evidence.Effect, f.Evidence.Reasons, c.want, c.reason)
			}
			if c.reason == "has not ended" && !f.MayStillAct {
				t.Error("another task is at work, and nothing may still act")
			}
			if r.Exec.PrecedesEffect(c.known) {
				t.Error("the text alone was taken for proof")
			}
		})
	}
}

// hang holds the next task before its checks.
func hang(r *proxmoxtest.Rig) {
	r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107, Stage: cluster.StageCheck})
}
