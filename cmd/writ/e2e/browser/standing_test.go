//go:build slow || long

package browser

import (
	"crypto/ed25519"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const withStandingUndo = `roles:
  operator:
    holders: [alice, bob]
    quorum: 1
    max_lifetime: 24h
    allow: [{classes: [guest-destroy], on: {vmids: [100-199]}, undo: 1s, standing_undo: true}]
`

func TestGuestUnderStandingOrderHasKeepInsteadOfApprove(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := simcluster.AddServiceUser(s.Sim)
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", password+"\n"), "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		}
	}, emptyPolicy, "bob")
	s.addVM(105, "photos")
	s.addVM(106, "build-7")
	alice, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	s.must(err)
	key := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(alice.Key().Public)))
	bob := s.signsIn("bob")
	s.enforce(people(bob.enrols(), fmt.Sprintf("  alice: {keys: [{key: %q, format: raw}]}\n", key)) + withStandingUndo)
	for vmid, undo := range map[int]string{105: "14d", 106: "1s"} {
		now := time.Now().UTC().Truncate(time.Second)
		order, err := signedop.SealStandingOrder(signedop.StandingOrder{
			Version: 1, Nonce: op.Nonce(fmt.Sprintf("%032x", vmid)), Audience: s.Service.Audience, Client: "writ@pve!writ",
			Classes: []op.Class{op.GuestDestroy}, On: signedop.On{VMIDs: []string{fmt.Sprint(vmid)}}, Undo: undo,
			Limits: []signedop.Limit{{Ops: 1}}, Role: "operator", RequestedBy: "bob", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "CI",
		}, alice)
		s.must(err)
		get[int](bob, fmt.Sprintf(`await fetch('/v1/standing', {method: 'POST', headers: {'Content-Type': 'application/json'},
			body: JSON.stringify({envelope: btoa(%q)})}).then(a => a.status)`, order))
		s.toolCalls(http.MethodGet, fmt.Sprintf("/nodes/pve1/qemu/%d/config", vmid))
		s.toolCalls(http.MethodDelete, fmt.Sprint("/nodes/pve1/qemu/", vmid))
	}

	bob.open("/")
	bob.sees("Nothing needs you", "photos", "build-7 was destroyed", "It was done under alice’s standing order")
	bob.seesNo("Approved by", "approval missing")
	nonce := get[string](bob, `await fetch('/v1/bin').then(a => a.json()).then(b => b.guests.find(g => g.name === 'photos').nonce)`)
	get[bool](bob, `await fetch('/v1/freeze', {method: 'POST', headers: {'Content-Type': 'application/json'},
		body: '{"reason":"strange deletes"}'}).then(a => a.ok)`)
	bob.goes("#/freeze")
	bob.sees("photos (105), removed by writ@pve!writ")
	bob.goes("#/request/" + nonce)
	bob.sees("photos is in the recycle bin", "It was removed under alice’s standing order, and needs no approval")
	bob.seesNo("Approve:", "Don’t approve this", "approved.")
	bob.isOnAPhone()
	bob.sees("Switched off", "There is no backup") // the page has a longer text until the host has answered
	bob.needsNoScrolling()
	bob.looks("request")
	bob.clicks("Keep it")
	bob.sees("photos was kept.")
	if g, there := s.Sim.Guest(105); !there || g.Protection {
		t.Errorf("the host has %+v", g)
	}
}

// toolCalls sends a call without parameters to the gateway.
func (s *site) toolCalls(method, path string) {
	s.T.Helper()
	r, err := http.NewRequestWithContext(s.T.Context(), method, s.Gateway+"/api2/json"+path, nil)
	s.must(err)
	r.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ=secret")
	answer, err := writtest.Client.Do(r)
	s.must(err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		s.T.Fatal(answer.Status)
	}
}
