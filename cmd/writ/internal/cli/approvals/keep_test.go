//go:build slow || long

package approvals

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/request"
)

// Only the keep of a guest that waits bars the writs that were signed before it.
func TestKeepThatOnlyDeclinesWarnsOfSignedWrits(t *testing.T) {
	for _, waits := range []bool{true, false} {
		routes := morningRoutes()
		if !waits {
			routes["POST /v1/bin/qemu/101/keep"] = requests.OpRequest{Status: &request.Status{Outcome: request.OutcomeDeclined}}
		}
		if out, code := keepWith(t, routes, "--qemu", "101"); code != 0 || strings.Contains(out, "writ void") == waits {
			t.Errorf("waits %t: got %d and\n%s", waits, code, out)
		}
		var answer struct {
			Safe *bool `json:"safe"`
		}
		out, _ := keepWith(t, routes, "--qemu", "101", "--json")
		if err := json.Unmarshal([]byte(out), &answer); err != nil || answer.Safe == nil || *answer.Safe != waits {
			t.Errorf("waits %t: got %s", waits, out)
		}
	}
}
