//go:build slow || long

package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestOneButtonKeepsAllGuestsThatOneCallerRemoved(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo)
	alice.open("/")
	for vmid := 104; vmid <= 107; vmid++ {
		s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("ci-", vmid), Disks: []string{"local-lvm:4"}})
		by := alice
		if vmid == 107 {
			by = bob
		}
		by.asksWhy(vmid, "cleanup")
	}
	alice.goes("#/bin")
	alice.sees("alice removed 3 guests")
	alice.looks("burst")
	alice.clicks("Keep all 3")
	alice.sees("3 guests were kept", "One guest can still be kept")
	alice.seesNo("Keep all")
	for vmid := 104; vmid <= 107; vmid++ {
		if g, there := s.Sim.Guest(vmid); !there || g.Protection != (vmid == 107) {
			t.Errorf("the host has %+v", g)
		}
	}
}

func TestKeepAllIncludesRemovalsOnTheirWay(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password,
			"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		}
	}, emptyPolicy, "bob")
	bob := s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo)

	s.Sim.AddUser("terraform@pve", "")
	s.Sim.Grant("/", "terraform@pve", "Administrator", true)
	_, err := s.Sim.AddToken("terraform@pve!tf", pvesim.Token{Secret: "secret"})
	s.must(err)
	s.addVM(104, "ci-104")
	s.Remove(104)

	release := s.holdCalls(cluster.Fault{Point: cluster.PointQueue, Path: "/nodes/*/storage/*/content"})
	for vmid := 105; vmid <= 106; vmid++ {
		s.addVM(vmid, fmt.Sprint("ci-", vmid))
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodDelete, fmt.Sprint(s.Gateway, "/api2/json/nodes/pve1/qemu/", vmid), nil)
		r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
		s.Send(r)
	}

	bob.isOnAPhone()
	bob.goes("#/bin")
	bob.sees("2 more removals by terraform@pve!tf are on their way")
	bob.looks("coming")
	bob.clicks("Keep all 3")
	bob.sees("2 guests hadn’t arrived")

	release()
	bob.sees("ci-104 was kept", "The recycle bin is empty")
	bob.seesNo("on their way")
	for vmid := 104; vmid <= 106; vmid++ {
		if g, there := s.Sim.Guest(vmid); !there || g.Protection {
			t.Errorf("the host has %+v", g)
		}
	}
}

// startAccident returns a site whose recycle bin has twelve guests, and their requests.
func startAccident(t *testing.T) (s *site, bob *person, nonces []string) {
	t.Helper()
	s = startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + strings.Replace(withUndo, "100-107", "110-121", 1))

	alice.open("/")
	for vmid := 110; vmid <= 121; vmid++ {
		s.addVM(vmid, fmt.Sprint("ci-", vmid))
		nonces = append(nonces, strings.TrimPrefix(alice.asksWhy(vmid, "cleanup"), "#/request/"))
	}
	return s, bob, nonces
}

// silenceHost holds all calls to the host, until they are released.
func (s *site) silenceHost() (release func()) {
	return s.holdCalls(cluster.Fault{Point: cluster.PointArrival})
}

func TestKeepAllWaitsNeitherForHostNorForBackups(t *testing.T) {
	s, bob, _ := startAccident(t)
	bob.open("/")
	release := s.silenceHost()

	bob.goes("#/bin")
	bob.sees("Looking…")
	bob.clicks("Keep all 12")
	bob.sees("12 of 12 guests are safe", "0 of 12 are done")

	release()
	bob.sees("12 guests were kept", "The recycle bin is empty")
	if get[bool](bob, `performance.getEntriesByType('resource').some(e => e.name.includes('/v1/plan'))`) {
		t.Error("the page has asked for a whole plan")
	}
}

func TestDeclineAllDoesNotWaitForHost(t *testing.T) {
	s, bob, nonces := startAccident(t)
	bob.open("/#/together/" + strings.Join(nonces, ","))
	bob.sees("Approve all 12")
	s.silenceHost()

	bob.clicks("Decline all 12")
	bob.clicks("Decline all 12 for good")
	bob.sees("You declined")

	// A decline that had waited for the host would have tried to remove the marks, and failed.
	for _, n := range nonces {
		r, err := s.Service.Desk.Get(t.Context(), request.Caller{ReadsAll: true}, op.Nonce(n))
		if err != nil || r.Wait == nil || r.Wait.State != bin.StateLeaving {
			t.Fatalf("got %+v and %v, want a kept guest", r.Wait, err)
		}
		if r.Wait.Failures == 0 {
			return
		}
	}
	t.Error("every decline has waited for the host")
}

func TestNotesMoveNoButtonInTheRecycleBin(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo)
	s.addVM(104, "ci-104")
	s.addVM(105, "ci-105")
	alice.asksWhy(104, "cleanup")

	bob.isOnAPhone()
	bob.goes("#/bin")
	bob.sees("Keep it")
	const place = `document.querySelector('[aria-label="Keep it: ci-104"]').getBoundingClientRect().top + scrollY`
	before := get[float64](bob, place)
	staysWith := func(note string) {
		t.Helper()
		bob.sees(note)
		if now := get[float64](bob, place); now != before {
			t.Errorf("%q has moved the button from %v to %v", note, before, now)
		}
	}

	alice.asksWhy(105, "cleanup")
	staysWith("alice removed 2 guests")

	get[bool](bob, `document.querySelector('[aria-label="Keep it: ci-105"]').click(), true`)
	staysWith("ci-105 was kept")
}
