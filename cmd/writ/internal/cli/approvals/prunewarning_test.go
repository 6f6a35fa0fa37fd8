//go:build slow || long

package approvals

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
)

func TestTerminalNamesJobThatPrunesWaitingGuest(t *testing.T) {
	const warning = "Backup job nightly goes on while the guest waits"
	plan := ops.PlanOf(op.Plan{Remains: []op.PlanItem{{Kind: op.PlanActiveJob, Name: "nightly", Note: warning}}})
	r := &requests.OpRequest{State: "open", Target: web1, Plan: &plan, Status: statusIn("", "")}
	var requester, approver strings.Builder
	requestedText(&requester, r)
	obstaclesText(&approver, r)
	for reader, got := range map[string]string{"requester": requester.String(), "approver": approver.String()} {
		if !strings.Contains(got, warning) {
			t.Errorf("the %s reads %q, want the warning", reader, got)
		}
	}
}

func TestTerminalWarnsOfSuccessorsAddress(t *testing.T) {
	const warning = "web-4 (qemu 106) has the same MAC address"
	plan := ops.PlanOf(op.Plan{Remains: []op.PlanItem{{Kind: op.PlanAddress, Name: "AA on vnet1", Note: warning}}})
	var approver strings.Builder
	obstaclesText(&approver, &requests.OpRequest{State: "open", Target: web1, Plan: &plan, Status: statusIn("", "")})
	if !strings.Contains(approver.String(), warning) {
		t.Errorf("the approver reads %q, want the warning", approver.String())
	}
}
