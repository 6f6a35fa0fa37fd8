//go:build slow || long

package browser

import (
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

const oneSignsCalls = `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow: [{classes: [host-call], on: {topics: [retention]}}]
`

func TestACallIsApprovedOnThePage(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		return []string{
			"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0", "WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", simcluster.AddServiceUser(s.Sim)+"\n"),
		}
	}, emptyPolicy, "bob")
	s.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "dir", Path: "/mnt/nas", Content: []string{"backup"}, PruneBackups: "keep-last=9"})
	s.Sim.AddUser("alice@pve", "")
	s.Sim.Grant("/", "alice@pve", "Administrator", true)
	_, err := s.Sim.AddToken("alice@pve!laptop", pvesim.Token{Secret: "secret"})
	s.must(err)
	bob := s.signsIn("bob")
	s.enforce(people(bob.enrols()) + oneSignsCalls)
	call := func() string {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
			s.Gateway+"/api2/json/storage/nas?prune-backups=keep-last%3D2", nil)
		s.must(err)
		r.Header.Set("Authorization", "PVEAPIToken=alice@pve!laptop=secret")
		answer, err := writtest.Client.Do(r)
		s.must(err)
		s.must(answer.Body.Close())
		return answer.Status
	}
	if got := call(); !strings.Contains(got, "waits for approval") {
		t.Fatalf("got %s", got)
	}
	bob.open("/")
	bob.sees("Change the retention of storage nas")
	bob.open("/" + get[string](bob, `document.querySelector('a[href^="#/request/"]').getAttribute('href')`))
	bob.sees("keep-last=9", "keep-last=2", "alice@pve!laptop")
	bob.usesEverydayWords("a call's request")
	bob.clicks("Approve:")
	bob.sees("repeats the call")
	bob.open("/")
	bob.sees("Runs when it is repeated")
	if got := call(); got != "200 OK" {
		t.Fatalf("after the approval: got %s", got)
	}
	bob.open("/#/ops")
	bob.sees("Carried out")
}
