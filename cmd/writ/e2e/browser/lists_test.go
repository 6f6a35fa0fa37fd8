//go:build slow || long

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/cdproto/emulation"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// seesOnFirstScreen checks that a screen shows at least so many whole elements, without scrolling.
func (p *person) seesOnFirstScreen(width, height int64, selector string, least int) {
	p.t.Helper()
	p.settles()
	p.resizes(emulation.SetDeviceMetricsOverrideParams{Width: width, Height: height, DeviceScaleFactor: 1})
	whole := get[int](p, `[...document.querySelectorAll(`+quoted(selector)+`)]
		.filter(e => e.getBoundingClientRect().bottom + scrollY <= innerHeight).length`)
	if whole < least {
		p.t.Errorf("a screen of %d by %d shows %d of %s, want at least %d", width, height, whole, selector, least)
	}
}

func TestListsShowTheirRowsOnTheFirstScreen(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password, "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		}
	}, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo)
	alice.open("/")
	for vmid := 100; vmid < 108; vmid++ {
		s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("build-runner-", vmid), Disks: []string{"local-lvm:32"}})
		[]*person{alice, bob}[vmid%2].asksWhy(vmid, "OPS-123: the project has ended")
	}
	alice.goes("#/bin")
	alice.sees("alice removed 4 guests", "bob removed 4 guests")
	alice.seesOnFirstScreen(1280, 860, "tbody tr", 8)
	alice.seesOnFirstScreen(390, 664, `tbody button[aria-label^="Keep it"]`, 1) // a phone, without the browser's bars
	if height := get[int](alice, `document.querySelector('tbody').offsetHeight`); 5*height/8 > 664 {
		t.Errorf("eight guests take %d pixels, so a phone doesn't show five", height)
	}
	alice.looks("bin")

	alice.goes("#/ops")
	alice.sees("build-runner-107 was put into the recycle bin")
	alice.seesOnFirstScreen(1280, 860, "tbody tr:not(.day)", 8)
	if filters := get[int](alice, `document.querySelectorAll('.filters a').length`); filters != 6 {
		t.Errorf("Activity has %d filters", filters)
	}
	alice.looks("activity")
}
