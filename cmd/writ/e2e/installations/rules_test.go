//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

// These steps test two rules: a call only continues while its caller or people want it, and a temporary lock wastes no approval.

// pollTimeout is how long a delayed call outlives its tool.
const pollTimeout = 2 * time.Minute

// pollTasks lets the tools follow their tasks. The page never does.
func (w *world) pollTasks() {
	for _, c := range w.calls {
		if c.client != clicker && w.leads && w.cutAt.IsZero() && w.expiredAt.IsZero() {
			_ = w.call(c.client, http.MethodGet, c.path()+"/status", "", nil)
		}
	}
}

// pickUntouched returns a guest on a local storage that nothing has happened to, if all is calm.
func (w *world) pickUntouched(d *dice) *guest {
	return w.pickGuest(d, func(g *guest) bool {
		untouched := len(g.deeds) == 0 && !g.looksNew && !g.isShared()
		return untouched && g.isOn(storage) && w.healthy() && w.leads && !w.mayHalt
	})
}

// stopDelayed ends a tool's delayed removal at a random moment: people say no, or the tool is interrupted.
func (w *world) stopDelayed(d *dice) bool {
	way := oneOf(d, "keep", "decline", "void", "stop", "interrupt")
	g := w.pickUntouched(d)
	if g == nil {
		return false
	}
	w.say("The snapshots and disks of %s can't be listed.", g)
	for _, path := range []string{g.path() + "/snapshot", "/nodes/*/storage/" + storage + "/content"} {
		w.trouble(w.inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: http.MethodGet, Path: path, Status: 500, Reason: "got timeout"}))
	}
	w.removeAs(tool, g)
	c := sentCall{client: tool, upid: g.task}
	w.pass(time.Duration(d.roll(200)) * time.Second)
	s, _ := w.statusAt(w.at, w.nonceOf(c))
	if s.Phase != "preparing" {
		w.repair(d)
		w.pass(settling)
		return false
	}
	switch g.task = ""; way {
	case "keep":
		w.sayNo("keep", fmt.Sprint(g.VMID))
	case "decline", "void":
		w.sayNo(way+" --reason wrong", s.Nonce[:8])
	case "stop":
		w.say("%s stops the task%s", clicker, outcome(w.call(clicker, http.MethodDelete, c.path(), "", nil)))
	default:
		w.say("%s is interrupted.", tool)
		w.calls = slices.DeleteFunc(w.calls, func(sent sentCall) bool { return sent.upid == c.upid })
		w.pass(pollTimeout + settling)
	}
	w.repair(d)
	if g.stay = (stay{}); way != "interrupt" {
		g.declinedAt = time.Now()
		if _, err := w.order(tool, g.VMID, http.MethodDelete, g.path(), ""); err == nil {
			w.breach("law 1, declined call", "the repeated removal of %s was accepted", g)
		}
	}
	w.pass(time.Minute)
	if s, _ = w.statusAt(w.at, s.Nonce); !s.isOver() || g.isMarked() || !g.goneAt.IsZero() {
		w.breach("law 1, declined call", "after the %s, the removal of %s is %s", way, g, s)
	}
	return true
}

// approveShutdown removes a running guest. Before the approval, the host may lock it, or its owner may shut it down.
func (w *world) approveShutdown(d *dice) bool {
	event := oneOf(d, "backup", "off", "migrate", "snapshot", "clone", "")
	g, person := w.pickUntouched(d), w.pickPerson(d)
	if g == nil || !w.signs(w.keys[person], w.requester(person) == person) {
		return false
	}
	w.Sim.PowerGuest(g.VMID, true)
	defer w.Sim.PowerGuest(g.VMID, false)
	clocktest.Pass(settling)
	a := w.run(w.requester(person), "request --reason unused --shut-down", g.flag())
	var r row
	if m := regexp.MustCompile(`nonce +(\w+)`).FindStringSubmatch(a.text); m == nil || !w.get(w.at, "/v1/requests/"+m[1], &r) {
		return false
	}
	g.did("requested", w.requester(person), true)
	g.ordered()
	if event == "off" {
		w.say("The owner of %s shuts it down.", g)
		w.Sim.PowerGuest(g.VMID, false)
		a = w.approveAs(person, r, g)
		clocktest.Pass(settling)
		if s, _ := w.statusAt(w.at, r.Nonce); a.ok() || s.Outcome != "canceled" {
			w.breach("law 7, lost approval", "the removal of %s is %s, and its approver has read: %s", g, s, a.text)
		}
		w.kept(g)
		return true
	}
	if event != "" {
		w.lock(g, event)
	}
	if a = w.approveAs(person, r, g); event != "" && !strings.Contains(a.text, "waits for the lock to go") {
		w.breach("law 3, late shutdown", "the approver of %s wasn't told that it waits: %s", g, a.text)
	}
	w.pass(time.Duration(d.roll(300)) * time.Second)
	w.repair(d)
	if w.pass(time.Minute); !g.isMarked() {
		w.breach("law 4, lost approval", "%s should be in the recycle bin", g)
	}
	return true
}

func (w *world) lock(g *guest, lock string) {
	w.say("The host locks %s (%s).", g, lock)
	w.Sim.EditGuest(g.VMID, map[string]string{"lock": lock})
	w.trouble(func() { w.Sim.EditGuest(g.VMID, map[string]string{"lock": ""}) })
}

// backUpOnItsDay locks a waiting guest until after its day.
func (w *world) backUpOnItsDay(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.state() == "waiting" && w.mayGo(g) })
	if g == nil || !w.healthy() || !w.leads {
		return false
	}
	w.lock(g, "backup")
	w.pass(longUndo + time.Minute)
	w.repair(d)
	if w.pass(time.Minute); g.inBin() && strings.Contains(g.row.Wait.Why, "locked") {
		w.breach("law 4, stale cause", "the backup of %s has ended, but it is held: %s", g, g.row.Wait.Why)
	}
	return true
}

// rotateWhileOff lets the tool rotate its own snapshots while the other node is off.
func (w *world) rotateWhileOff(d *dice) bool {
	rotates := slices.ContainsFunc(w.orders, func(o *order) bool { return o.snapshots && o.onlyOwn && o.isOpen() && w.accepts(o) })
	if !rotates || !w.healthy() || !w.leads || w.mayHalt || !w.frozenAt.IsZero() {
		return false
	}
	w.Sim.AddStorage(pvesim.Storage{ID: "ceph", Type: "rbd", Shared: true, Content: []string{"images"}})
	on := oneOf(d, storage, "ceph")
	g, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: 8600 + w.step, Node: "pve1", Name: "spare", Disks: []string{on + ":1"}})
	w.must(err)
	r := &rotator{world: w, guest: &guest{Guest: g}, reads: true}
	w.hostFails(new(dice))
	for range snapshotsToKeep + 1 {
		w.must(r.snap())
	}
	err = r.prune()
	w.say("%s rotates the snapshots of %s on %s%s", tool, r.guest, on, outcome(err))
	if err != nil {
		w.breach("law 5, rotation", "a node that is off holds the rotation")
	}
	w.repair(d)
	w.pass(time.Minute)
	return true
}

// noDuringElection says no while the database is away for a moment.
func (w *world) noDuringElection(d *dice) bool {
	step := oneOf(d, (*world).keep, (*world).freeze, (*world).voidOrder)
	if w.other() == nil || !w.leads || !w.healthy() {
		return false
	}
	lasts := time.Duration(1+d.roll(15)) * time.Second
	w.say("The database elects a leader, which takes %s.", lasts)
	db, _ := w.at.Service.Store.Store.(bubbletest.Database)
	db.Cut()
	time.AfterFunc(lasts, db.Heal)
	w.interrupted()
	done := step(w, d)
	// A no that has worked may still mention a list that is unavailable.
	if done && !w.lastAnswer.ok() && strings.Contains(w.lastAnswer.text, "unavailable: ") {
		w.breach("law 1, election", "the no has failed")
	}
	clocktest.Pass(lasts + settling)
	return done
}

// judgeHiddenHeirs checks that a restored ledger doesn't hide a new guest as the one that its tool has removed.
func (w *world) judgeHiddenHeirs() {
	clocktest.Pass(100 * time.Millisecond)
	for _, g := range w.guests {
		if g.isHeir && len(g.deeds) == 0 && w.healthy() && w.other() == nil {
			if err := w.call(tool, http.MethodGet, g.path()+"/snapshot", "", nil); err != nil {
				w.breach("law 6, hidden guest", "%s reads %s%s", tool, g, outcome(err))
			}
		}
	}
}
