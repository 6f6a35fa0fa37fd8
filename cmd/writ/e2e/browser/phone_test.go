//go:build slow || long

package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const (
	usualReason = "OPS-4211: the shop has moved to shop-frontend-03, and this one has had no traffic since November"

	binOrNoBin = `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [100-109]}, undo: 14d}
      - {classes: [guest-destroy], on: {vmids: [110-119]}}
`
)

func TestRequestOnAPhone(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		return []string{
			"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0", "WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", simcluster.AddServiceUser(s.Sim)+"\n"),
		}
	}, emptyPolicy, "alice", "bob")
	s.Behind.Store(int64(time.Minute)) // so that the cluster's list knows the guests
	for _, vmid := range []int{101, 102, 103, 104, 105, 106, 111, 112, 113, 114} {
		s.addGuest(pvesim.Guest{
			Kind: pvesim.QEMU, VMID: vmid, Name: "shop-frontend-02", Disks: []string{"local-lvm:32", "local-lvm:200"}, MACs: []string{""},
		})
	}
	s.Behind.Store(0)
	for _, vmid := range []int{102, 112} {
		_, err := s.Sim.AddBackup(vmid, "local")
		s.must(err)
	}
	s.Sim.AddSnapshot(111, "before", "")
	s.Sim.AddUser("ben@pve", nodePassword)
	s.Sim.Grant("/", "ben@pve", "Administrator", true)
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + binOrNoBin)

	for _, c := range []struct {
		name    string
		vmid    int
		purge   bool
		visible []string
	}{
		{"recycle bin, no backup", 101, true, []string{"There is no backup", "2 disks", "Undo until then", "In the recycle bin until"}},
		{"recycle bin, backup", 102, true, []string{"Backup Yes", "2 disks", "Undo until then", "In the recycle bin until"}},
		{"no undo, no backup", 111, true, []string{"There is no backup", "2 disks with 232 GiB", "1 snapshot", "No recycle bin, no undo"}},
		{"no undo, backup", 112, false, []string{"Backup Yes", "2 disks with 232 GiB", "No recycle bin, no undo"}},
	} {
		s.part(c.name, func(*testing.T) {
			bob.isOnAPhone()
			bob.open("/#/request/" + alice.requestsDestroy(c.vmid, c.purge))
			bob.sees(c.visible...)
			bob.sees(fmt.Sprintf("Destroy virtual machine %d, shop-frontend-02", c.vmid), "alice requested it", usualReason,
				"Switched off", "232 GiB", "Approve: destroy", "Decline")
			bob.needsNoScrolling()
			bob.sees(fmt.Sprintf("local-lvm:vm-%[1]d-disk-0 and local-lvm:vm-%[1]d-disk-1", c.vmid))
			bob.seesNo("SHA-256", "UUID")
			bob.clicks("Show details")
			bob.sees("SHA-256", "SMBIOS UUID", fmt.Sprintf("local-lvm:vm-%d-disk-1", c.vmid))
		})
	}
	s.part("a click on Remove", func(*testing.T) {
		clickRemove(t, writtest.Client, s.Gateway, "ben", "103")
		bob.isOnAPhone()
		bob.open("/")
		bob.sees("ben clicked Remove")
		bob.goes("#/request/" + get[string](bob,
			`await fetch('/v1/bin').then(a => a.json()).then(b => b.guests.find(g => g.target.guest.vmid === 103).nonce)`))
		bob.sees("ben clicked Remove", "There is no backup", "232 GiB", "In the recycle bin until", "Approve: destroy", "Decline")
		bob.needsNoScrolling()
	})
	s.part("only the signed bytes say what happens", func(*testing.T) { readsOnlySignedBytes(bob, alice.requestsDestroy(104, false)) })
	s.part("a successor may lose its address", func(*testing.T) { s.warnsOfSuccessor(alice, bob) })
	s.part("it was declined before", func(t *testing.T) {
		_, err := s.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "carol", Voids: true},
			op.Nonce(alice.requestsDestroy(113, false)), "legal hold")
		s.must(err)
		again := alice.requestsDestroy(113, false)
		bob.isOnAPhone()
		for name, nonces := range map[string]string{"request": again, "together": alice.requestsDestroy(114, false) + "," + again} {
			bob.open("/#/" + name + "/" + nonces)
			bob.sees("carol declined this before", "legal hold")
			bob.seesAtOnce(".head + .note.look")
			bob.looks(name)
		}
	})
}

// requestsDestroy requests a destroy with the usual reason, and returns its nonce.
func (p *person) requestsDestroy(vmid int, purge bool) string {
	p.t.Helper()
	made := get[struct{ Nonce, Detail string }](p, fmt.Sprintf(`await fetch('/v1/requests', {
		method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({
			intent: {class: 'guest-destroy', target: {guest: {type: 'qemu', vmid: %d}}, params: {purge: %t}}, reason: %q,
		})}).then(a => a.json())`, vmid, purge, usualReason))
	if made.Nonce == "" {
		p.t.Fatalf("request the destroy of %d: %s", vmid, made.Detail)
	}
	return made.Nonce
}

// needsNoScrolling checks that the whole page, with one closed fold, fits the screen.
func (p *person) needsNoScrolling() {
	p.t.Helper()
	p.settles()
	page := get[struct {
		Height, Width, Folds float64
		Scrolls, ButtonsLast bool
	}](p, `await document.fonts.ready.then(() => ({
		height: document.querySelector('.request').getBoundingClientRect().bottom + scrollY +
			(document.querySelector('.decide')?.offsetHeight ?? 0),
		scrolls: document.documentElement.scrollHeight > innerHeight, width: document.documentElement.scrollWidth,
		buttonsLast: (document.querySelector('.decide')?.getBoundingClientRect().bottom ?? innerHeight) === innerHeight,
		folds: document.querySelectorAll('details:not([open])').length,
	}))`)
	p.t.Logf("the page is %.0f px high", page.Height)
	if page.Scrolls || page.Height > 844 || page.Width > 390 || page.Folds != 1 {
		p.t.Errorf("got %.0f by %.0f px with %.0f folds, want at most 390 by 844 with one", page.Width, page.Height, page.Folds)
	}
	if !page.ButtonsLast {
		p.t.Error("the buttons aren't at the bottom of the screen")
	}
}

// readsOnlySignedBytes lets the service misreport a request beside its document. The reader is in California.
func readsOnlySignedBytes(p *person, nonce string) {
	_, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "America/Los_Angeles"})
	p.must(err)
	p.open("/")
	p.meets(`const answer = await real(path, options)
		if (!path.startsWith('/v1/requests/')) return answer
		const request = await answer.json()
		return new Response(JSON.stringify({...request, class: 'guest-reboot', name: 'scratch', reason: 'harmless', requested_by: 'carol'}))`)
	p.goes("#/request/" + nonce)
	p.sees("Destroy shop-frontend-02?", "Approve: destroy shop-frontend-02", "alice requested it", usualReason)
	p.clicks("Show details")
	p.sees("Valid from", "GMT-")
	p.seesNo("reboot", "scratch", "harmless", "carol", "UTC")
	p.meetsNothing()
}

func (s *site) warnsOfSuccessor(alice, bob *person) {
	const net = "virtio=BC:24:11:00:00:05,bridge=vnet1"
	s.addVM(120, "next")
	for _, vmid := range []int{105, 120} {
		s.Sim.EditGuest(vmid, map[string]string{"net0": net})
	}
	nonces := []string{alice.requestsDestroy(105, false), alice.requestsDestroy(106, false)}
	const warning = "next (qemu 120) has the same MAC address (BC:24:11:00:00:05) on vnet1"
	bob.isOnAPhone()
	bob.open("/#/request/" + nonces[0])
	bob.sees("Another guest may lose its IP address", warning)
	bob.seesAtOnce(".note.look")
	bob.looks("request")
	bob.open("/#/together/" + strings.Join(nonces, ","))
	bob.sees("Approve all 2", "Other guests may lose their IP addresses", warning)
}
