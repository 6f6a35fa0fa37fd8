//go:build slow || long

package ops

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

var troubles = []string{
	"crash-early", "crash-call", "crash-task", "reply", "call", "killed", "half", "dropped", "forgotten", "off", "repair", "repair-crash",
}

// getInto runs an op into one of the troubles.
func getInto(w *servicetest.World, s subject, trouble string) (n op.Nonce) {
	var held *cluster.InjectedFault
	switch trouble {
	case "crash-early": // before anything is sent, while the op waits for its target
		r := requestOp(w, s.intent)
		n = r.Nonce
		sitetest.NoError(w.T, w.Service.Engine.WhileIdle(w.T.Context(), op.Intent{Class: s.intent.Class, Target: r.Plan.Target}, func() {
			w.Sign(r)
			clocktest.Pass(time.Second)
			writ(w, console.ExitConflict, as(w, "ann", "recovery", "settle", string(n), "unknown")...)
			crash(w)
		}))
		w.Start()
	case "crash-call":
		n, _ = runInto(w, s.intent, s.onCall(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival}))
		crash(w)
		w.Start()
	case "crash-task":
		n, held = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskHold, Stage: "start"})
		crash(w)
		w.Start()
		held.Release()
	case "reply":
		n, _ = runInto(w, s.intent, s.onCall(cluster.Fault{Kind: cluster.FaultCut, After: true}))
	case "call":
		n, _ = runInto(w, s.intent, s.onCall(cluster.Fault{Kind: cluster.FaultCut}))
	case "killed":
		n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskKill, Stage: "start"})
	case "half":
		n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskKill, Stage: s.middle})
	case "repair", "repair-crash":
		n = getIntoRepair(w, s, trouble == "repair-crash")
	case "dropped":
		n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskForget})
	case "forgotten":
		inject(w, cluster.Fault{Kind: cluster.TaskForget})
		n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskFail, Stage: "start"})
	case "off":
		n, _ = runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskHold, Stage: "start"})
		sitetest.NoError(w.T, w.Sim.Node("pve2", pvesim.NodeControl{Up: new(false)}))
	}

	clocktest.Pass(80 * time.Second)
	return n
}

// getIntoRepair kills a task that has had an effect. People then hide that effect, and restart the node.
func getIntoRepair(w *servicetest.World, s subject, crashes bool) op.Nonce {
	volumes := w.Sim.Volumes()
	n, _ := runInto(w, s.intent, cluster.Fault{Kind: cluster.TaskKill, Stage: cmp.Or(s.afterEffect, s.middle)})
	if crashes {
		crash(w)
	}

	for _, up := range []bool{false, true} {
		sitetest.NoError(w.T, w.Sim.Node("pve1", pvesim.NodeControl{Up: &up}))
	}
	for _, v := range volumes {
		if !slices.ContainsFunc(w.Sim.Volumes(), func(now pvesim.Volume) bool { return now.VolID == v.VolID }) {
			sitetest.NoError(w.T, w.Sim.AddVolume(v))
		}
	}
	w.Sim.EditGuest(201, map[string]string{"lock": ""})
	w.Sim.PowerGuest(201, s.intent.Class == op.GuestStop)

	if crashes {
		w.Start()
	}
	clocktest.Pass(5 * time.Minute) // recovery looks again
	return n
}

// sampleOfTable is the part of the table that runs at the slow level.
var sampleOfTable = []string{
	"guest-destroy/half/partial", "guest-destroy/off/unknown", "guest-destroy/killed/done", "guest-destroy/crash-early/unknown",
	"restore-overwrite/killed/done", "snapshot-rollback/forgotten/done", "guest-stop/call/done", "guest-stop/dropped/done",
	"backup-delete/killed/done", "storage-wipe/half/none",
	"guest-destroy/repair-crash/none", "snapshot-rollback/repair/none", "snapshot-rollback/repair-crash/none", "backup-delete/repair-crash/none",
}

func TestQueueAcceptsExactlyTheOfferedAnswers(t *testing.T) {
	for _, class := range []op.Class{op.GuestDestroy, op.RestoreOverwrite, op.StorageWipe, op.BackupDelete, op.SnapshotRollback, op.GuestStop} {
		for _, trouble := range troubles {
			for _, answer := range job.Effects() {
				name := fmt.Sprintf("%s/%s/%s", class, trouble, answer)
				if !slowtest.LongWanted() && !slices.Contains(sampleOfTable, name) {
					continue
				}

				t.Run(name, func(t *testing.T) {
					bubbletest.Run(t, func(t *testing.T) { playRow(t, class, trouble, answer) })
				})
			}
		}
	}
}

func playRow(t *testing.T, class op.Class, trouble string, answer op.Effect) {
	node := "pve1"
	if trouble == "off" {
		node = "pve2"
	}
	w := newQueueWorld(t, node, 1)
	s := subjectOf(w, class, node)
	before := len(w.Sim.Effects())

	n := getInto(w, s, trouble)
	it := queued(w, n)
	repaired := strings.HasPrefix(trouble, "repair")
	if repaired && len(tasksBehind(w.Sim.Effects()[before:])) != 1 {
		t.Fatalf("got %+v, want an effect to repair", w.Sim.Effects()[before:])
	}
	if mustEnd := trouble == "crash-early" || trouble == "crash-task" || trouble == "reply"; mustEnd && it != nil {
		t.Fatalf("recovery should have ended it: %+v", it.Advice)
	}
	if it != nil {
		if !repaired { // a repaired target misleads the advice about done, but none must stay refused
			checkAdviceAgainstHost(t, it.Advice, s, w.Sim.Effects()[before:], trouble != "off")
		}
		wantAll(t, statusText(w), it.Advice.Why)
		giveAnswer(w, n, it.Advice, answer)
	}

	// The same writ is delivered again, once any fence is over.
	sitetest.NoError(t, w.Sim.Node(node, pvesim.NodeControl{Up: new(true)}))
	o := loadOp(w, n)
	if repaired && o.State == op.StateFailedClean {
		t.Errorf("the repair has freed the nonce: %+v", o.Failed)
	}
	if o.FenceStands() {
		clocktest.Pass(6 * time.Minute)
	}
	w.Service.Engine.RunSignedJob(t.Context(), job.Submission{Intent: o.Started.Intent, Envelope: o.Started.Envelope})
	clocktest.Pass(20 * time.Second)

	if tasks := tasksBehind(w.Sim.Effects()[before:]); len(tasks) > 1 {
		t.Errorf("one nonce took effect in several tasks: %v", tasks)
	}
	wantSound(w)
}

func tasksBehind(effects []cluster.Effect) (tasks []string) {
	for _, e := range effects {
		if e.UPID != "" && !slices.Contains(tasks, e.UPID) {
			tasks = append(tasks, e.UPID)
		}
	}
	return tasks
}

// checkAdviceAgainstHost compares the offered answers with what really happened.
func checkAdviceAgainstHost(t *testing.T, advice *job.Advice, s subject, effects []cluster.Effect, hostAnswers bool) {
	if !advice.NeedsPeople() || advice.Option(op.EffectUnknown).Refusal != "" {
		t.Fatalf("got %+v, want an op that people can settle", advice)
	}
	if len(tasksBehind(effects)) > 0 && advice.Option(op.EffectNone).Refusal == "" {
		t.Errorf("none is offered after %+v", effects)
	}

	done := advice.Option(op.EffectDone)
	wasDone := slices.ContainsFunc(effects, func(e cluster.Effect) bool { return e.Kind == s.last && e.UPID != "" })
	onlyStubIsLeft := slices.ContainsFunc(effects, func(e cluster.Effect) bool { return e.Kind == cluster.GuestOverwritten })
	showsFailure := !wasDone && hostAnswers

	wantRefusal := showsFailure && s.refutable && !onlyStubIsLeft
	wantWarning := showsFailure && !wantRefusal
	if (done.Refusal != "") != wantRefusal || (done.Warning != "") != wantWarning || done.Advised != wasDone {
		t.Errorf("done: got %+v, want refusal %t, warning %t, advised %t", done, wantRefusal, wantWarning, wasDone)
	}
}

// giveAnswer settles an op with an answer. If that isn't offered, it checks the refusals, and runs the suggested command.
func giveAnswer(w *servicetest.World, n op.Nonce, advice *job.Advice, answer op.Effect) {
	file, said := signFile(w, n, answer)
	refusal := advice.Option(answer).Refusal
	if refusal == "" {
		writ(w, console.ExitOK, "recovery", "resolve", file)
		return
	}

	wantAll(w.T, said, "WARNING")
	wantAll(w.T, writ(w, console.ExitConflict, "recovery", "resolve", file), refusal)
	writ(w, console.ExitConflict, as(w, "ann", "recovery", "settle", string(n), string(answer))...)

	if after := queued(w, n); len(after.Resolutions) > 0 || !slices.Equal(after.Advice.Answers, advice.Answers) {
		w.T.Errorf("after the refusals: got %+v and %+v, want no signature and the same answers", after.Resolutions, after.Advice)
	}
	writ(w, console.ExitOK, as(w, "ann", strings.Fields(advice.Command)[1:]...)...)
}
