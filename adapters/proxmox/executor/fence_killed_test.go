package executor_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// lostOp is an op whose request was announced but never sent.
type lostOp struct {
	r      *proxmoxtest.Rig
	memory *storetest.Memory
	nonce  op.Nonce
	intent op.Intent
	epoch  uint64 // in which it is recovered; it was announced in 0
}

// lose announces the destruction of a new guest.
func lose(r *proxmoxtest.Rig, kind pvesim.Kind, number int) *lostOp {
	r.T.Helper()
	return loseGuest(r, kind, number, nil)
}

// loseGuest is lose for a guest with some options.
func loseGuest(r *proxmoxtest.Rig, kind pvesim.Kind, number int, options map[string]string) *lostOp {
	r.T.Helper()
	r.Sim.DestroyGuest(107)
	r.Guest(kind)
	r.Sim.EditGuest(107, options)
	o := &lostOp{r: r, memory: storetest.NewMemory("1a2b3c4d5e6f7a8b"), nonce: op.Nonce(fmt.Sprintf("%032x", number)), epoch: 1}
	o.intent = op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.GuestType(kind), 107)}
	_, l := o.announce(1)
	claimed := op.Claim{1}
	l.OpID = op.OpID(o.nonce, 1, claimed)
	for _, e := range []op.Event{&op.Started{Header: l.Header, Claim: claimed, Intent: o.intent}, l} {
		o.put(e)
	}
	return o
}

func (o *lostOp) announce(attempt int, earlier ...int) (host.Attempt, *op.Launching) {
	o.r.T.Helper()
	a := host.Attempt{Nonce: o.nonce, Number: attempt, Intent: o.intent, Earlier: earlier, ExpiresAt: time.Now().Add(time.Hour)}
	seen, err := o.r.Exec.Observe(o.r.T.Context(), a)
	if err != nil {
		o.r.T.Fatal(err)
	}
	req, credential, err := o.r.Exec.Request(a, seen)
	if err != nil {
		o.r.T.Fatal(err)
	}
	h := op.Header{
		OpID: op.OpID(o.nonce, attempt, op.Claim{}), Nonce: o.nonce, Attempt: attempt,
		Class: o.intent.Class, Target: o.intent.Target, At: time.Now().UTC(),
	}
	return a, &op.Launching{Header: h, Node: seen.Node, Credential: credential, Request: req, Observed: seen}
}

func (o *lostOp) load() op.Op {
	o.r.T.Helper()
	got, err := journal.LoadOp(o.r.T.Context(), o.memory, o.memory.LedgerID(), o.nonce)
	if err != nil {
		o.r.T.Fatal(err)
	}
	return got
}

func (o *lostOp) put(e op.Event) {
	o.r.T.Helper()
	now := o.load()
	rec, _, err := now.Propose(e)
	if err != nil {
		o.r.T.Fatal(err)
	}
	if done := journal.AppendRecord(o.r.T.Context(), o.memory, o.nonce.Stream(), rec); done.Outcome != journal.AppendOK {
		o.r.T.Fatal(done.Err)
	}
}

// recover is a process that continues the op until its fence is lifted. It is killed after a number of changes to the host or
// the record, before it gets the last answer.
func (o *lostOp) recover(changes int) (killed bool) {
	pace := journal.DefaultIntervals()
	pace.FindTries = 1
	now := o.load()
	for tries := 0; now.State.InFlight() || now.FenceStands(); tries++ {
		if tries > 10 {
			o.r.T.Fatalf("it is not settled: %+v", now)
		}
		j := job.NewRecovery(journal.Identity{Instance: "i", Epoch: o.epoch}, pace, now)
		for cmd := j.Begin(time.Now()); ; {
			if _, over := cmd.(job.Finish); over {
				break
			}
			res := o.carryOut(cmd)
			switch cmd.(type) {
			case job.RaiseFence, job.Append, job.LiftFence:
				if changes--; changes == 0 {
					return true
				}
			}
			cmd = j.Step(time.Now(), res)
		}
		now = o.load()
	}
	return false
}

func (o *lostOp) carryOut(cmd job.Command) job.Result {
	x, ctx := o.r.Exec, o.r.T.Context()
	switch c := cmd.(type) {
	case job.LockTarget:
		return job.TargetLocked{}
	case job.ReadOp:
		return job.OpRead{Op: o.load()}
	case job.FindTasks:
		s, err := x.FindTasks(ctx, c.Announced)
		return job.TasksFound{Search: s, Err: err}
	case job.RaiseFence:
		f, err := x.Fence(ctx, c.Announced, c.Recorded)
		return job.Fenced{Fence: f, Err: err}
	case job.Append:
		return job.AppendDone(journal.AppendRecord(ctx, o.memory, c.Nonce.Stream(), c.Record))
	case job.AskTask:
		t, err := o.r.Host.Task(ctx, c.UPID)
		return job.TaskAsked{Task: t, PrecedesEffect: x.PrecedesEffect(t.ExitStatus), Err: err}
	case job.ProbeHost:
		f, err := x.Probe(ctx, c.Announced, c.ExitStatus, c.Log)
		return job.Probed{Finding: f, Err: err}
	case job.LiftFence:
		l, err := x.LiftFence(ctx, c.Announced, c.Fenced, c.Fenced.VoidAt)
		return job.FenceLifted{Lifting: l, Err: err}
	}
	o.r.T.Fatalf("the job wants %T", cmd)
	return nil
}

// Kills the process twice, after any two steps of a fence. The guest ends up unchanged, and the same writ runs again.
func TestFenceSurvivesTwoKillsInARow(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			histories := 0
			for first := 1; ; first++ {
				once := histories + 1
				for second := 1; ; second++ {
					histories++
					o := lose(r, kind, histories)
					before := r.Digest(op.GuestType(kind))
					twice := o.recover(first) && o.recover(second)
					o.recover(0)
					if end := o.load(); !end.Released.Lifted || r.Digest(op.GuestType(kind)) != before {
						t.Fatalf("killed after %d and %d changes: got %+v, want the guest as it was", first, second, end.Released)
					}
					a, l := o.announce(2, 1)
					if _, err := r.Exec.Launch(t.Context(), a, l); err != nil {
						t.Fatalf("killed after %d and %d changes: the next attempt: %v", first, second, err)
					}
					if !twice {
						break
					}
				}
				if histories == once { // the first kill came too late
					break
				}
			}
			if histories < 20 {
				t.Errorf("%d histories, want two kills at every pair of steps", histories)
			}
		})
	}
}

// Kills the process while it raises a fence, and then the late request begins its task. The task fails if the guest is
// protected by then, and the guest ends up unchanged.
func TestFenceOfALateTask(t *testing.T) {
	for name, c := range map[string]struct {
		kind      pvesim.Kind
		protected bool
		epoch     uint64
	}{
		"protected":                        {pvesim.QEMU, true, 1},
		"protected, container":             {pvesim.LXC, true, 1},
		"protected, by the sender":         {pvesim.QEMU, true, 0},
		"not yet protected":                {pvesim.QEMU, false, 1},
		"not yet protected, by the sender": {pvesim.QEMU, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			o := lose(r, c.kind, 1)
			o.epoch = c.epoch
			before, l := r.Digest(op.GuestType(c.kind)), o.load().Launching
			request := r.Fault(cluster.Fault{
				Kind: cluster.FaultHold, Method: "DELETE", Path: "/nodes/*/*/107", Point: cluster.PointFork, ClientGone: true,
			})
			_, err := r.Exec.Launch(t.Context(),
				host.Attempt{Nonce: o.nonce, Number: 1, Intent: o.intent, ExpiresAt: time.Now().Add(time.Hour)}, l)
			proxmoxtest.WantKind(t, err, "ambiguous")
			plan, err := r.Exec.Fence(t.Context(), l, nil)
			if err != nil {
				t.Fatal(err)
			}
			o.put(&op.Fenced{Header: l.Header, Protection: plan.Protection})
			worker := r.Fault(cluster.Fault{Kind: cluster.TaskHold, VMID: 107, Stage: cluster.StageStart})
			request.Release()
			if c.protected {
				if _, err := r.Exec.Fence(t.Context(), l, o.load().Fenced); err != nil {
					t.Fatal(err)
				}
			}
			worker.Release()

			o.recover(0)
			switch end := o.load(); {
			case !c.protected && end.State != op.StateSucceeded:
				t.Errorf("got %s, want the guest destroyed", end.State)
			case c.protected && (end.State != op.StateFailedClean || end.Released == nil || !end.Released.Lifted ||
				r.Digest(op.GuestType(c.kind)) != before):
				t.Errorf("got %s, released %+v, want a task that failed and the guest as it was", end.State, end.Released)
			}
		})
	}
}

// The process dies twice between the protection and the end of the attempt's token.
func TestFenceSurvivesKillsBeforeTokenIsVoid(t *testing.T) {
	r := proxmoxtest.NewAttemptRig(t)
	o := lose(r, pvesim.QEMU, 1)
	before, l := r.Digest(op.QEMU), o.load().Launching
	plan, err := r.Exec.Fence(t.Context(), l, nil)
	if err != nil {
		t.Fatal(err)
	}
	o.put(&op.Fenced{Header: l.Header, Protection: plan.Protection})
	recorded := o.load().Fenced
	for range 2 {
		ctx, kill := context.WithCancel(t.Context())
		held := r.Hold("POST", proxmoxtest.TokenPath, "", cluster.PointArrival)
		defer held.Release()
		ended := make(chan struct{})
		go func() { defer close(ended); _, _ = r.Exec.Fence(ctx, l, recorded) }()
		<-held.Reached()
		kill()
		<-ended
	}
	o.recover(0)
	if end := o.load(); end.Released == nil || !end.Released.Lifted || r.Digest(op.QEMU) != before {
		t.Errorf("got %+v, want the guest as it was", end.Released)
	}
}

// The process dies after it has removed the protection of a guest in the recycle bin, right before the destroy, and its
// successor after any step of the fence. The guest is protected again, and stays so.
func TestKillsBeforeDestroyFromRecycleBin(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewAttemptRig(t)
			killed := 0
			for ; ; killed++ {
				o := loseGuest(r, kind, killed+1, map[string]string{"protection": "1"})
				before := r.Digest(op.GuestType(kind))
				r.Sim.EditGuest(107, map[string]string{"protection": ""})
				late := !o.recover(killed + 1)
				o.recover(0)
				end := o.load()
				if end.State != op.StateFailedClean || end.Released == nil || end.Released.Lifted ||
					r.Digest(op.GuestType(kind)) != before {
					t.Fatalf("killed after %d changes: got %s, %+v, want the guest as it was in the recycle bin",
						killed+1, end.State, end.Released)
				}
				if late {
					break
				}
			}
			if killed < 3 {
				t.Errorf("killed %d times, want it at each step", killed)
			}
		})
	}
}
