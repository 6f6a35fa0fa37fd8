//go:build slow || long

package browser

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
)

const (
	nothingSent = "Nothing has been sent yet"
	onlyFurther = "Only further attempts can be stopped"
)

// startSiteForNoes returns a site on which bob approves. Only guest 108 goes through the recycle bin.
func startSiteForNoes(t *testing.T) (s *site, alice, bob *person) {
	t.Helper()
	s = startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob")

	alice, bob = s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [100-107]}}
      - {classes: [guest-destroy], on: {vmids: [108]}, undo: 1s}
`)
	return s, alice, bob
}

// asksForNew adds a guest with two disks, and requests its destruction.
func asksForNew(s *site, by *person, vmid int) (nonce string) {
	s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "shop", Disks: []string{"local-lvm:1", "local-lvm:2"}, MACs: []string{""}})
	return path.Base(by.asksWhy(vmid, "cleanup"))
}

func approvesShop(p *person, nonce string) {
	p.open("/#/request/" + nonce)
	p.clicks("Approve: destroy shop")
}

// declinesIn opens a view of an order, reads what a no can do, and declines.
func declinesIn(p *person, view, nonce, warning string) {
	p.goes("#/" + view + "/" + nonce)
	p.sees(map[string]string{"request": "Everything that happened", "op": "Check it yourself"}[view], warning)
	p.looks(view)

	p.clicks("Decline")
	p.fills("Reason (optional)", "<i>legal</i> hold")
	p.clicks("Decline for good")
}

func holdDestroy(s *site, vmid int) (release func()) {
	held, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy", VMID: vmid})
	s.must(err)
	return held.Release
}

func failHalfWay(s *site, vmid int) {
	_, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", VMID: vmid, Stage: "free:1"})
	s.must(err)
}

func TestPageDeclinesAQueuedOp(t *testing.T) {
	s, alice, bob := startSiteForNoes(t)

	for vmid, view := range map[int]string{105: "request", 106: "op"} {
		nonce := asksForNew(s, alice, vmid)

		target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}
		s.must(s.Service.Engine.WhileKeeping(t.Context(), target, func() { // which holds the target's lock
			approvesShop(bob, nonce)
			bob.sees("shop is about to be destroyed")

			declinesIn(bob, view, nonce, nothingSent)
			bob.sees("bob declined it")
		}))

		if a := s.Service.Engine.Wait(t.Context(), op.Nonce(nonce)); a.State != op.StateVoided || !s.hasGuest(vmid) {
			t.Errorf("in the view %s: the op is %s", view, a.State)
		}
	}
}

func TestPageRecordsEachNoDuringAnAttempt(t *testing.T) {
	s, alice, bob := startSiteForNoes(t)
	release := holdDestroy(s, 105)
	nonce := asksForNew(s, alice, 105)
	approvesShop(bob, nonce)

	declinesIn(alice, "request", nonce, onlyFurther)
	alice.sees("alice said no while it was running")
	declinesIn(bob, "op", nonce, onlyFurther)
	bob.sees("bob said no while it was running: “<i>legal</i> hold”")

	release()
	bob.sees("shop was destroyed", "A no came too late")
	bob.seesNo("tried again", onlyFurther)

	timeline := get[string](bob, `document.querySelector('.attempt').innerText`)
	for _, name := range []string{"alice", "bob"} {
		if !strings.Contains(timeline, fmt.Sprint(name, " said no while it was running, too late")) {
			t.Errorf("the timeline lacks %s's no: %s", name, timeline)
		}
	}
}

func TestPageRecordsANoAfterHalfADestroy(t *testing.T) {
	s, alice, bob := startSiteForNoes(t)
	failHalfWay(s, 105)
	nonce := asksForNew(s, alice, 105)
	approvesShop(bob, nonce)

	declinesIn(alice, "request", nonce, "the approvers of a new request see your objection")
	declinesIn(bob, "op", nonce, "You can object to a new order")
	bob.sees("alice said no after it had ended", "bob said no after it had ended")

	bob.goes("#/record")
	bob.sees("Applied keys", "failed, effect partial")
}

func TestRecycleBinOffersKeepDuringADestroy(t *testing.T) {
	s, alice, bob := startSiteForNoes(t)
	release := holdDestroy(s, 108)
	failHalfWay(s, 108)
	nonce := asksForNew(s, alice, 108)
	approvesShop(bob, nonce)
	bob.sees(onlyFurther, "Decline")

	// Nothing holds this op in the queue, so alice gets the status of one that is queued.
	alice.meets(`const answer = await real(path, options);
		return path === '/v1/bin' ? new Response((await answer.text()).replace('"waits_for":"task"', '"waits_for":"launch"'), answer) : answer`)
	alice.goes("#/bin")
	alice.sees(nothingSent, "Keep it")

	bob.goes("#/bin")
	bob.sees("If you keep one", onlyFurther)
	bob.looks("bin")
	bob.clicks("Keep it")
	bob.sees("no other will follow")

	release()
	bob.sees("The recycle bin is empty")
	if !s.hasGuest(108) {
		t.Error("the guest is gone")
	}
}
