//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"regexp"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	firstTrialVMID = 300
	briefUndo      = time.Minute
	reasonForNo    = "still-needed"
	storageContent = "/nodes/*/storage/" + storage + "/content"
)

// A trial plays one combination of the table in no_test.go. alice orders the destroy, and ben says no.
type trial struct {
	combination

	w      *world
	guest  *guest
	nonce  string
	file   string   // of a signed destroy
	task   sentCall // of a tool's call
	saidAt time.Time
	resume func() // lets an announced attempt go on
}

func newTrial(w *world, c combination, vmid int) *trial {
	disks := []string{storage + ":1"}
	if c.moment == afterHalfDestroy {
		disks = append(disks, storage+":2")
	}

	g, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: vmid, Node: secondNode, Name: fmt.Sprint("shop", vmid), Disks: disks, MACs: []string{""},
	})
	w.must(err)
	return &trial{combination: c, w: w, guest: &guest{Guest: g}}
}

func (x *trial) failf(format string, args ...any) {
	x.w.T.Helper()
	x.w.T.Errorf("%s against %s, for %s: %s", x.no, x.destroy, x.guest, fmt.Sprintf(format, args...))
}

func (x *trial) play() {
	w := x.w
	w.say("Next: %s against %s.", x.no, x.destroy)
	x.reachMoment()
	if x.isSpent() { // the gateway caches the orders whose end a tool has read
		x.awaitOp("the end", func(o op.Op) bool { return o.Spent() })
		w.must(w.call(tool, http.MethodGet, x.task.path()+"/status", "", nil))
	}

	if x.saidAt = time.Now(); x.no != silence {
		first := x.sayNo()
		if x.moment == duringTakeover && x.isStop() {
			x.await("the takeover", func() bool { return w.at.Service.Engine.Leadership().Leads })
		}
		x.judgeAnswers(first, x.sayNo())
	}
	if x.isLate() {
		x.letFail()
	}
	if x.moment == duringToolsShutdown {
		x.resume()
		x.awaitOp("the shutdown", func(o op.Op) bool { return o.Applied() })
		w.must(x.call())
	}
	w.repair(nil)
	if x.moment == whileUnapproved {
		x.approve()
	}
	clocktest.Pass(45 * time.Second) // a held order goes on within this time
	if x.moment == duringTakeover || x.moment == beforeTakeover {
		w.start(w.other())
	}
}

// reachMoment orders the destroy, and stops it at the trial's moment.
func (x *trial) reachMoment() {
	w := x.w
	switch x.moment {
	case whileDelayed, afterStopOfCall:
		if x.destroy == toolsCall {
			for _, path := range []string{x.guest.path() + "/snapshot", storageContent} {
				w.trouble(w.inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 500, Reason: "got timeout"}))
			}
		}
		if x.order(); x.destroy == plainRequest || x.destroy == shutdownRequest {
			x.approve()
		}
		if x.moment == afterStopOfCall {
			x.stopAs(tool)
		}
	case afterStopOfClaim:
		x.reachClaim()
		x.stopAs(tool)
	case afterStopOfTask:
		x.reachTask()
		x.stopAs(tool)
		x.letFail()
	case afterHalfDestroy:
		x.reachTask()
		x.resume()
		x.awaitOp("the damage", func(o op.Op) bool { return o.State == op.StateFailed })
	case duringToolsShutdown:
		x.reachShutdown()
	case whileUnapproved:
		x.order()
	case whileLocked:
		x.order()
		w.lock(x.guest, "backup")
		x.approve()
	case whileNodeOff:
		x.order()
		w.must(w.Sim.Node(secondNode, pvesim.NodeControl{Up: new(false)}))
		w.trouble(func() { w.must(w.Sim.Node(secondNode, pvesim.NodeControl{Up: new(true)})) })
		x.approve()
	case afterFailure, afterStandingFailure:
		x.reachFailure()
	case duringFence:
		x.reachLostCall()
		x.letFail()
	case whileCallIsLost, beforeTakeover:
		x.reachLostCall()
	case whileTaskRuns, whileStandingTaskRuns:
		x.reachTask()
	default:
		x.reachClaim()
		if x.moment == duringTakeover {
			w.kill(w.at)
			w.at = w.other()
		}
		return
	}
	if x.bin && (x.moment == whileLocked || x.moment == whileNodeOff) {
		clocktest.Pass(briefUndo) // so that only the trouble holds the guest
	}
	clocktest.Pass(25 * time.Second) // just before writ's next look at a lock
}

// reachClaim slows the host down, and returns while the order's first op is between its claim and its announcement.
func (x *trial) reachClaim() {
	w, slow := x.w, storageContent
	if x.destroy == shutdownRequest {
		slow = x.guest.path() + "/status/current"
	}
	w.trouble(w.inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Path: slow, Delay: 2 * time.Second}))
	x.order()
	first, store := op.Nonce(x.nonce), w.at.Service.Store
	if x.destroy == shutdownRequest {
		h, err := request.Load(w.T.Context(), store, first)
		w.must(err)
		first = h.Order.After
	}
	if x.destroy != toolsCall || x.moment == duringTakeover { // a standing order covers that call
		x.approve()
	}
	x.await("the claim", func() bool {
		o, err := journal.LoadOp(w.T.Context(), store, store.LedgerID(), first)
		return err == nil && o.State == op.StateStarted
	})
}

// reachLostCall loses the destroy's call, and keeps recovery from finding that out.
func (x *trial) reachLostCall() {
	w := x.w
	if x.guest.VMID == firstTrialVMID { // only an older task proves that the node's list of tasks reaches back far enough
		w.must(w.call(tool, http.MethodPost, x.guest.path()+"/snapshot", "snapname=old", nil))
		clocktest.Pass(3 * time.Minute)
	}

	w.trouble(w.inject(cluster.Fault{Kind: cluster.FaultCut, Method: http.MethodDelete, Path: x.guest.path()}))
	x.order()

	// Only a fence edits a token.
	x.resume = w.inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: http.MethodPut, Path: "/access/users/**", Status: 500, Reason: "got timeout"})
	x.approve()
	x.awaitOp("the announcement", func(o op.Op) bool { return o.State == op.StateLaunching })
}

// reachTask lets the destroy's task hang.
func (x *trial) reachTask() {
	held, err := x.w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy", VMID: x.guest.VMID})
	x.w.must(err)
	x.resume = held.Release
	x.failTask()

	x.order()
	if !x.needsStandingOrder() {
		x.approve()
	}
	x.awaitOp("the task", func(o op.Op) bool { return o.State == op.StateTaskRunning })
}

// reachShutdown lets the task of the tool's shutdown hang.
func (x *trial) reachShutdown() {
	w := x.w
	w.Sim.PowerGuest(x.guest.VMID, true)
	clocktest.Pass(settling)
	held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmshutdown", VMID: x.guest.VMID})
	w.must(err)
	x.resume = held.Release

	x.task.client = tool
	w.must(w.call(tool, http.MethodGet, x.guest.path()+"/config", "", nil))
	w.must(w.call(tool, http.MethodPost, x.guest.path()+"/status/shutdown", "", &x.task.upid))
	x.nonce = w.nonceOf(x.task)
	clocktest.Pass(settling)

	x.approve()
	x.awaitOp("the task", func(o op.Op) bool { return o.State == op.StateTaskRunning })
}

// letFail lets an announced attempt fail without effect.
func (x *trial) letFail() {
	if w := x.w; x.moment == beforeTakeover {
		w.kill(w.at)
		w.at = w.other()
	}

	x.resume()
	x.awaitFailure()
}

func (x *trial) failTask() {
	fault := cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", VMID: x.guest.VMID, Stage: cluster.StageLock, Text: "can't lock file"}
	if x.moment == afterHalfDestroy {
		fault.Stage, fault.Text = "free:1", ""
	}
	x.w.trouble(x.w.inject(fault))
}

// reachFailure lets the destroy fail without effect.
func (x *trial) reachFailure() {
	if x.isStop() { // only a call that takes a while gets a task
		x.reachTask()
		x.letFail()
		return
	}

	w := x.w
	x.failTask()
	if x.moment == afterStandingFailure && !x.bin {
		_ = x.call() // the failure is its answer, so there is no task
		var list struct{ Ops []struct{ Nonce string } }
		clocktest.Pass(time.Second)
		w.ask(&list, "ops --all --guest", fmt.Sprint(x.guest.VMID))
		x.nonce = list.Ops[0].Nonce
	} else {
		x.order()
	}
	if x.moment != afterStandingFailure {
		x.approve()
	}
	x.awaitFailure()
}

func (x *trial) awaitOp(what string, happened func(op.Op) bool) (o op.Op) {
	x.await(what, func() bool {
		store := x.w.at.Service.Store
		o, _ = journal.LoadOp(x.w.T.Context(), store, store.LedgerID(), op.Nonce(x.nonce))
		return happened(o)
	})
	return o
}

func (x *trial) awaitFailure() {
	w := x.w
	o := x.awaitOp("the failure", func(o op.Op) bool { return o.Failed != nil && o.Failed.Effect == op.EffectNone })

	if x.destroy == plainRequest || x.destroy == shutdownRequest { // every reader of the ledger can submit its writ again
		x.file = w.newFile("writ")
		w.write(x.file, string(o.Started.Envelope))
	}
}

func (x *trial) await(what string, happened func() bool) {
	for end := time.Now().Add(5 * time.Minute); !happened(); clocktest.Pass(250 * time.Millisecond) {
		if time.Now().After(end) {
			x.w.T.Fatalf("%s against %s: still waiting for %s", x.no, x.destroy, what)
		}
	}
}

// order makes the request, signs the file, or sends the call.
func (x *trial) order() {
	switch w := x.w; x.destroy {
	case toolsCall:
		w.must(x.call())
		x.nonce = w.nonceOf(x.task)
		x.await("the call's request or op", func() bool {
			s, _ := w.statusAt(w.at, x.nonce)
			return x.moment == whileDelayed || x.moment == afterStopOfCall || (s.Phase != "preparing" && s.Guest != "entering")
		})
	case signedFile:
		role := operator
		if x.bin {
			role = "owner" // which may skip the recycle bin
		}
		x.file = w.newFile("writ")
		w.sign(alice, x.file, x.guest.flag()+" --role "+role)
		u, err := signedop.Parse([]byte(w.read(x.file)))
		w.must(err)
		x.nonce = string(u.Nonce())
	default:
		x.request()
	}
}

func (x *trial) request() {
	command := "request --reason unused"
	if x.destroy == shutdownRequest {
		x.w.Sim.PowerGuest(x.guest.VMID, true)
		clocktest.Pass(settling)
		command += " --shut-down"
	}
	if x.moment == whileDelayed {
		command += " --in 2m"
	}
	a := x.w.run(alice, command, x.guest.flag())
	m := regexp.MustCompile(`nonce +(\w+)`).FindStringSubmatch(a.text)
	if m == nil {
		x.w.T.Fatal(a.text)
	}
	x.nonce = m[1]
}

func (x *trial) call() error {
	x.task.client = tool
	_ = x.w.call(tool, http.MethodGet, x.guest.path()+"/config", "", nil) // tools read what they remove
	err := x.w.call(tool, http.MethodDelete, x.guest.path(), "", &x.task.upid)
	x.w.say("%s removes %s%s", tool, x.guest, outcome(err))
	return err
}

// approve lets the destroy go ahead. It fails after a no, and the control shows that it works otherwise.
func (x *trial) approve() {
	if x.destroy == signedFile {
		x.w.run(alice, "submit --wait 0", x.file)
	} else {
		x.w.run(alice, "approve --yes --key", x.w.keys[alice], x.nonce[:8])
	}
}

// retry repeats what a program would repeat.
func (x *trial) retry() {
	switch {
	case x.file != "":
		x.w.run(alice, "submit --wait 0", x.file)
	case x.destroy == toolsCall:
		_ = x.call() // the guest's fate counts
	}
}

func (x *trial) sayNo() answer {
	command, what := x.no, x.nonce[:8]
	switch {
	case x.no == stopByPerson:
		return x.stopAs(clicker)
	case x.no == stopByTool:
		return x.stopAs(tool)
	case x.no == keepByNumber:
		command, what = "keep", fmt.Sprint(x.guest.VMID)
	case x.no == keepByName:
		command, what = "keep", x.guest.Name
	case x.no == declineByNumber:
		command, what = "decline", fmt.Sprint(x.guest.VMID)
	case x.no == declineByName:
		command, what = "decline", x.guest.Name
	case x.no == voidByID && x.destroy == signedFile:
		what = x.file
	}
	return x.w.run(ben, command, what, "--reason", reasonForNo)
}

func (x *trial) stopAs(client string) answer {
	err := x.w.call(client, http.MethodDelete, x.task.path(), "", nil)
	if x.w.say("%s stops the task%s", client, outcome(err)); err != nil {
		return answer{code: console.ExitFailed, text: err.Error()}
	}
	return answer{}
}
