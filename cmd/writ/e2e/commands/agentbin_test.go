//go:build slow || long

package commands

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/request"
)

// An agentWithBin is an agent whose guests go into the recycle bin once bob approves.
type agentWithBin struct {
	*servicetest.World

	session *mcp.ClientSession
	key     string
}

type agentsRequest struct {
	Request, State, Status string
	Link                   string    `json:"approve_link"`
	ExpiresAt              time.Time `json:"expires_at"`
	Wait                   struct {
		State string
		Day   time.Time
	}
}

func newAgentWithBin(t *testing.T, guests ...pvesim.Guest) *agentWithBin {
	t.Helper()
	a := &agentWithBin{key: filepath.Join(t.TempDir(), "bob.key")}
	mustRun(t, "keygen", "--out", a.key, "--person", "bob", "--no-passphrase")
	policy := fmt.Sprintf(`version: 1
people: {bob: {keys: [{key: %q, format: ssh}]}}
roles: {operator: {holders: [bob], quorum: 1, max_lifetime: 7d, allow: [{classes: [guest-destroy, guest-shutdown], on: {vmids: [100-199]}, undo: 14d}]}}
`, strings.TrimSpace(read(t, a.key+".pub")))
	a.World = newAgentSiteWith(t, policy, func(sim *pvesim.Sim) []string {
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", simcluster.AddServiceUser(sim)+"\n"),
		}
	}, guests...)
	a.session = connectAgent(a.World, "of an agent", "", nil)
	return a
}

// requests requests the destruction of a guest, and of its shutdown if it is running.
func (a *agentWithBin) requests(vmid int) agentsRequest {
	a.T.Helper()
	r, said := callTool[agentsRequest](a.T, a.session, "request_operation", object{
		"operation": object{"class": "guest-destroy", "type": "qemu", "vmid": vmid},
		"reason":    "unused", "key": fmt.Sprint(vmid), "shut_down": true,
	})
	if r.State != "open" {
		a.T.Fatalf("guest %d: %s", vmid, said)
	}
	return r
}

// approved approves a request, and returns it once its guest waits in the recycle bin.
func (a *agentWithBin) approved(id string) agentsRequest {
	a.T.Helper()
	mustRun(a.T, "approve", id, "--key", a.key, "--yes", "--url", a.Service.URL, "--token-file", writtest.File(a.T, "token", "of an approver\n"))
	for deadline := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
		got, said := callTool[struct{ Requests []agentsRequest }](a.T, a.session, "follow_request", object{"request": id})
		if len(got.Requests) == 1 && got.Requests[0].Wait.State == "waiting" {
			return got.Requests[0]
		}
		if time.Now().After(deadline) {
			a.T.Fatalf("the guest doesn't wait: %s", said)
		}
	}
}

func TestAgentReadsRecordedStateOfItsGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		a := newAgentWithBin(t, pvesim.Guest{
			Kind: pvesim.QEMU, VMID: 106, Name: "db-2", Disks: []string{"local-lvm:1"}, MACs: []string{""}, Running: true,
		})
		made := a.requests(106)
		left := time.Until(made.ExpiresAt)
		if left < 23*time.Hour || left > 24*time.Hour || made.Link == "" || !strings.HasPrefix(made.Status, "Nothing happens until") {
			t.Errorf("without an approval: got %+v, want it to end after a day", made)
		}
		waits := a.approved(made.Request)
		if time.Until(waits.Wait.Day) < 14*24*time.Hour-time.Hour || !waits.ExpiresAt.After(waits.Wait.Day) || waits.Link != "" ||
			!strings.HasPrefix(waits.Status, "The guest is in the recycle bin") || !strings.Contains(waits.Status, "People have approved") {
			t.Errorf("approved: got %+v", waits)
		}
		type explained struct{ Next string }
		if got, said := callTool[explained](t, a.session, "explain_refusal", object{"request": made.Request}); got.Next != waits.Status {
			t.Errorf("approved: got %s", said)
		}
		if got, said := callTool[agentsRequest](t, a.session, "withdraw_request",
			object{"request": made.Request, "reason": "needed"}); got.Wait.State != "kept" || !got.Wait.Day.IsZero() {
			t.Errorf("withdrawn: got %s", said)
		}
		got, said := callTool[explained](t, a.session, "explain_refusal", object{"request": made.Request})
		if !strings.Contains(got.Next, "The guest was shut down") || strings.Contains(said, "Nothing was done") {
			t.Errorf("withdrawn after the shutdown: got %s", said)
		}

		untouched := a.requests(105)
		callTool[object](t, a.session, "withdraw_request", object{"request": untouched.Request, "reason": "needed"})
		if got, said := callTool[explained](t, a.session, "explain_refusal",
			object{"request": untouched.Request}); !strings.HasPrefix(got.Next, "Nothing was done") {
			t.Errorf("withdrawn before an approval: got %s", said)
		}
	})
}

func TestApprovedGuestsInBinDontCountAsOpenRequestsOfAgent(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var guests []pvesim.Guest
		for i := range request.MaxOpenOfAgent {
			guests = append(guests, pvesim.Guest{Kind: pvesim.QEMU, VMID: 110 + i, Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		}
		a := newAgentWithBin(t, guests...)
		var last agentsRequest
		for _, g := range guests {
			last = a.requests(g.VMID)
		}
		_, said := callTool[object](t, a.session, "request_operation", asking("sixth", "unused"))
		if !strings.HasPrefix(said, "error: too-many-requests") {
			t.Errorf("before an approval: got %s", said)
		}
		a.approved(last.Request)
		a.requests(105)
	})
}
