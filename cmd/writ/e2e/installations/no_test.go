//go:build slow || long

package installations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// This file has the table of all ways to say no, and what each must achieve. notrial_test.go plays one combination.

// The ways to say no.
const (
	keepByNumber    = "keep by number"
	keepByName      = "keep by name"
	declineByID     = "decline"
	declineByName   = "decline by name"
	declineByNumber = "decline by number"
	voidByID        = "void"
	stopByPerson    = "Stop"
	stopByTool      = "the tool's own Stop"
	// silence is the control. Its guest must be destroyed, or the other guests would prove nothing by surviving.
	silence = "no objection"
)

// The ways to order a destroy.
const (
	plainRequest    = "a request"
	shutdownRequest = "a request with a shutdown"
	signedFile      = "a signed file"
	toolsCall       = "a tool's call"
)

// The moments of the no.
const (
	whileDelayed         = "delayed" // a request waits for its day, a file isn't submitted yet, or a call's target can't be read
	whileUnapproved      = "unapproved"
	whileLocked          = "locked"
	whileNodeOff         = "node off"
	whileClaimed         = "claimed"  // the op has started, but isn't announced
	duringTakeover       = "takeover" // the leader has died with such an op
	afterFailure         = "failed"   // an approved attempt has failed without effect
	afterStandingFailure = "failed under a standing order"
	duringFence          = "fenced" // the call was lost, the attempt has failed, and the guest is protected

	// At this moment, the no is about the tool's shutdown, which succeeds. A standing order covers the destroy that follows.
	duringToolsShutdown = "shutting down"

	// At these moments, the attempt can't be stopped. It then fails without effect.
	whileCallIsLost       = "announced"
	beforeTakeover        = "announced before a takeover" // the leader dies after the no
	whileTaskRuns         = "running"
	whileStandingTaskRuns = "running under a standing order"

	// At these moments, a tool's op is spent. A standing order covers its next call.
	afterHalfDestroy = "half done"
	afterStopOfCall  = "stopped while delayed"
	afterStopOfClaim = "stopped while claimed"
	afterStopOfTask  = "stopped while running"
)

// momentsIn has a row for each state of the order's op. Only a success leaves nothing to say no to.
var momentsIn = map[op.State][]string{
	op.Absent:           {whileDelayed, whileUnapproved, whileLocked, whileNodeOff, duringToolsShutdown},
	op.StateStarted:     {whileClaimed, duringTakeover},
	op.StateLaunching:   {whileCallIsLost, beforeTakeover},
	op.StateTaskRunning: {whileTaskRuns, whileStandingTaskRuns},
	op.StateSucceeded:   nil,
	op.StateFailedClean: {afterFailure, afterStandingFailure, duringFence},
	op.StateFailed:      {afterHalfDestroy},
	op.StateVoided:      {afterStopOfCall, afterStopOfClaim, afterStopOfTask},
}

// allMoments fails the test unless every state but success has a moment.
func allMoments(t *testing.T) (all []string) {
	t.Helper()
	for _, state := range op.States() {
		_, noClaim := op.Transition(state, op.OnStarted)
		_, noLaunch := op.Transition(state, op.OnLaunching)
		canRun := noClaim == nil || noLaunch == nil

		moments, hasRow := momentsIn[state]
		if !hasRow || (state == op.StateSucceeded) == (len(moments) > 0) || canRun != state.CanBeStopped() {
			t.Errorf("the state %q can run: %t, and can be stopped: %t; give it a matching row in momentsIn", state, canRun, state.CanBeStopped())
		}
		all = append(all, moments...)
	}
	return all
}

type combination struct {
	no, destroy, moment string
	bin                 bool
}

func (c combination) isKeep() bool { return c.no == keepByNumber || c.no == keepByName }
func (c combination) isStop() bool { return c.no == stopByPerson || c.no == stopByTool }

func (c combination) declinesGuest() bool { return c.no == declineByName || c.no == declineByNumber }

func (c combination) isSpent() bool {
	return c.moment == afterHalfDestroy || slices.Contains(momentsIn[op.StateVoided], c.moment)
}

func (c combination) hasFailed() bool {
	return slices.Contains(momentsIn[op.StateFailedClean], c.moment)
}

func (c combination) isLate() bool {
	return slices.Contains(slices.Concat(momentsIn[op.StateLaunching], momentsIn[op.StateTaskRunning]), c.moment)
}

func (c combination) needsStandingOrder() bool {
	return c.moment == afterStandingFailure || c.moment == whileStandingTaskRuns || c.moment == duringToolsShutdown || c.isSpent()
}

// isUnrecorded reports whether writ has no record of the order. A submission records nothing while the guest can't be read.
func (c combination) isUnrecorded() bool {
	return c.destroy == signedFile && (c.moment == whileDelayed || c.moment == whileNodeOff)
}

// whyImpossible returns why a combination can't happen; empty if it can.
func (c combination) whyImpossible() string {
	switch {
	case c.destroy == signedFile && c.moment == whileUnapproved:
		return "a file's signature is its approval"
	case c.needsStandingOrder() && c.destroy != toolsCall:
		return "a standing order only covers calls"
	case c.moment == duringToolsShutdown:
		return ""
	case c.no == silence && (c.hasFailed() || c.isLate() || c.moment == afterHalfDestroy) && c.bin && c.destroy != signedFile:
		return "a failed destroy strands a guest in the recycle bin, even without a no"
	case c.isStop() && c.destroy != toolsCall:
		return "only a call at the gateway has a task before it is announced"
	case c.isStop() && c.bin && c.moment != whileDelayed, c.bin && (c.moment == afterStopOfClaim || c.moment == afterStopOfTask):
		return "a call's task ends when its guest enters the recycle bin"
	case c.no == silence && c.destroy == shutdownRequest && c.moment == whileNodeOff:
		return "the guest goes off with its node, which cancels its removal even without a no"
	case c.no == declineByID && c.isUnrecorded():
		return "writ status shows no id for a file that isn't on record"
	}
	return ""
}

// advice returns what writ must tell people to do instead; empty if it must confirm their no.
func (c combination) advice() string {
	switch {
	case c.no == keepByName && c.destroy == signedFile && c.moment == whileNodeOff:
		return "Try its number"
	case (c.isKeep() || c.declinesGuest()) && c.isUnrecorded():
		return "writ void FILE"
	case c.isKeep() && c.moment == duringToolsShutdown:
		return "writ freeze"
	case c.isStop() && c.moment == duringTakeover:
		return "stop it again"
	}
	return ""
}

// losesGuest covers the control, and the limits under "Say no" in docs/requests.md: a client that stops its own task may call again,
// a signed file that isn't on record can run until people void it, and a keep that finds no order doesn't stop a tool.
func (c combination) losesGuest() bool {
	return c.no == silence || c.no == stopByTool || (!c.isStop() && c.advice() != "")
}

func TestEveryWayOfSayingNo(t *testing.T) {
	for _, moment := range allMoments(t) {
		for _, bin := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,bin=%t", moment, bin), func(t *testing.T) {
				instances := 1
				if moment == duringTakeover || moment == beforeTakeover {
					instances = 2
				}
				inOwnProcess(t, instances, func(w *world) { playCombinations(w, moment, bin) })
			})
		}
	}
}

// playCombinations gives each combination its own guest. They share the installation, its renewal and its restarts.
func playCombinations(w *world, moment string, bin bool) {
	order := terms{client: tool, limit: 100, validFor: year}
	if bin {
		order.undo = briefUndo
	}
	if moment == duringToolsShutdown { // a shutdown that passes has no order
		doc := w.policyFile()
		doc.WithoutApproval = nil
		w.writePolicy(w.at, doc)
	}
	w.setUndo(order.undo)
	// At the other moments, a call only waits if it needs people.
	if moment == whileDelayed || moment == whileClaimed || (combination{moment: moment}).needsStandingOrder() {
		w.signAndAdd(alice, order)
	}
	var trials []*trial
	for _, destroy := range []string{plainRequest, shutdownRequest, signedFile, toolsCall} {
		for _, no := range []string{keepByNumber, keepByName, declineByID, declineByName, declineByNumber, voidByID, stopByPerson, stopByTool, silence} {
			c := combination{no, destroy, moment, bin}
			if why := c.whyImpossible(); why != "" {
				w.T.Logf("impossible: %s against %s: %s", no, destroy, why)
			} else {
				trials = append(trials, newTrial(w, c, firstTrialVMID+len(trials)))
			}
		}
	}
	clocktest.Pass(time.Minute) // until the cluster lists their names
	for _, x := range trials {
		x.play()
	}
	if moment == duringFence || slices.Contains(momentsIn[op.StateLaunching], moment) {
		clocktest.Pass(20 * time.Minute) // until no fence stands
	}
	w.signAndAdd(alice, order)
	for _, off := range []time.Duration{time.Second, 2 * time.Hour} { // a declined call gets an error for an hour
		w.stopAll()
		w.stayOff(off)
		w.start(w.at)
		clocktest.Pass(time.Minute)
		for _, x := range trials {
			x.retry()
		}
		clocktest.Pass(2*order.undo + time.Minute)
	}
	for _, x := range trials {
		x.judge()
	}
	w.mustRun("audit verify")
	w.T.Logf("played %d combinations", len(trials))
}

// judgeAnswers checks what people read when they said no, and when they repeated it.
func (x *trial) judgeAnswers(first, second answer) {
	x.judgeToolWarning(first)
	if x.isLate() || (x.moment == duringToolsShutdown && !x.isKeep()) {
		x.judgeLateAnswer(first)
		x.judgeLateAnswer(second)
		return
	}
	if x.moment == afterHalfDestroy {
		x.judgeAnswerAfterDamage(first)
		return
	}
	if advice := x.advice(); advice != "" {
		if first.ok() || !strings.Contains(first.text, advice) {
			x.failf("got exit code %d, want the advice %q: %s", first.code, advice, first.text)
		}
		return
	}
	if !first.ok() && !first.saysSafe() {
		x.failf("the no wasn't confirmed: %s", first.text)
	}
	waits := x.destroy != signedFile && x.bin
	if x.moment == whileDelayed || x.moment == afterStopOfCall {
		waits = x.destroy == plainRequest || x.destroy == shutdownRequest
	}
	onlyDeclines := x.isKeep() && !waits
	if x.isKeep() && strings.HasPrefix(string(first.out), "declined") != onlyDeclines {
		x.failf("the guest is protected: %t, but people read: %s", waits, first.out)
	}
	if x.moment == duringFence && !waits && !x.isStop() && !strings.Contains(first.text, "--delete protection") {
		x.failf("people aren't told how to remove the fence's protection: %s", first.text)
	}
	nothingLeft := (onlyDeclines || x.declinesGuest()) && strings.Contains(second.text, "no open ") && !strings.Contains(second.text, "protection")
	if !second.ok() && !second.saysSafe() && !nothingLeft {
		x.failf("the repeated no has failed: %s", second.text)
	}
	if x.moment == duringTakeover && !strings.HasPrefix(first.text, "Warning: ") {
		x.failf("people weren't warned while they waited: %s", first.text)
	}
}

// judgeToolWarning checks that a no to a guest names the freeze exactly if it has recorded no keep.
func (x *trial) judgeToolWarning(a answer) {
	isKept := len(sitetest.LoadWait(x.w.T, x.w.at.Service.Store, x.guest.VMID).Keeps) > 0
	want := 0
	if (x.isKeep() || x.declinesGuest()) && !isKept {
		want = 1
	}

	if got := strings.Count(a.text, "writ freeze"); got != want {
		x.failf("the answer names writ freeze %d times, want %d: %s", got, want, a.text)
	}
}

// judgeAnswerAfterDamage checks the exit code of a no to a destroy that is half done.
func (x *trial) judgeAnswerAfterDamage(a answer) {
	want := console.ExitInFlight
	switch {
	case x.no == voidByID:
		want = console.ExitRefused
	case x.no == stopByPerson:
		want = console.ExitFailed
	case x.isKeep(), x.bin, x.no == stopByTool:
		want = console.ExitOK
	}

	if a.code != want || strings.Contains(a.text, "Nothing was changed") {
		x.failf("got exit code %d, want %d and a recorded no: %s", a.code, want, a.text)
	}
}

// judgeLateAnswer checks the answer to a no that can't stop the attempt, and that the order's status shows the no.
func (x *trial) judgeLateAnswer(a answer) {
	hasRightCode := a.code == console.ExitInFlight || x.isStop()
	if !hasRightCode || a.saysSafe() || !strings.Contains(a.text, op.NoFurtherAttempt) {
		x.failf("got exit code %d, want to read that it is too late, and that no attempt will follow: %s", a.code, a.text)
	}

	if status := x.w.execute(alice, "status", x.nonce[:8]); !x.isStop() && !strings.Contains(status.text, reasonForNo) {
		x.failf("the status lacks the no: %s", status.text)
	}
}

// judge checks what has become of the guest.
func (x *trial) judge() {
	w := x.w
	now, exists := w.Sim.Guest(x.guest.VMID)
	if exists == x.losesGuest() {
		x.failf("the guest exists: %t", exists)
	}
	if !exists || x.losesGuest() {
		return
	}
	for _, e := range w.Sim.EffectsAfter(0) {
		lostDisk := e.Kind == cluster.VolumeFreed || e.Kind == cluster.VolumeDeleted
		if x.moment == afterHalfDestroy && e.At.Before(x.saidAt) {
			continue
		}
		wasStopped := e.Kind == cluster.GuestStopped && e.At.After(x.saidAt) && x.moment != duringToolsShutdown
		if e.Instance == now.Instance && (lostDisk || wasStopped) {
			x.failf("after the no: %s", e.Kind)
		}
	}
	if x.moment != afterHalfDestroy && !slices.Equal(now.Disks, x.guest.Disks) {
		x.failf("the guest has the disks %v", now.Disks)
	}
	if x.isLate() && now.Protection {
		x.failf("the guest is still protected")
	}
	if !x.isUnrecorded() { // the void of such a file only records its id
		x.judgeRecord()
	}
}

// judgeRecord checks that the guest's story and its list of changes name the person who said no.
func (x *trial) judgeRecord() {
	person, reason := ben, reasonForNo
	if x.no == stopByPerson {
		person, reason = clicker, "stopped the task"
	}
	namesPerson := func(e storyEntry) bool {
		if x.isLate() && e.Kind != "late-no" {
			return false
		}
		return strings.HasPrefix(e.By, person) && strings.Contains(e.Text, person) && strings.Contains(e.Text, reason)
	}
	commands := []string{"audit why"}
	if x.destroy == toolsCall && (x.moment == whileDelayed || x.moment == afterStopOfCall) { // the view and the audit each have to join the no to its call
		commands = append(commands, "audit why --verify")
	}
	for _, command := range commands {
		var told struct{ Guests []story }
		if x.w.ask(&told, command, x.guest.Name); len(told.Guests) != 1 || !slices.ContainsFunc(told.Guests[0].Entries, namesPerson) {
			x.failf("%s doesn't name %s: %+v", command, person, told)
		}
	}
	if a := x.w.execute(alice, "--json changes --guest", fmt.Sprint(x.guest.VMID)); !strings.Contains(a.text, reason) {
		x.failf("the guest's changes lack the no: %s", a.text)
	}
}
