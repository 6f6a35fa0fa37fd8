//go:build slow || long

package mcpserver

import (
	"fmt"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

func TestHintsNameMembersInsteadOfFlags(t *testing.T) {
	err := inToolTerms(fmt.Errorf("%w. Repeat the call", &route.Problem{Reason: "not-now", Detail: "stop it first", Remedy: "shut-down"}))
	if want := "not-now: stop it first. With shut_down: true, writ shuts the guest down first. Repeat the call"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
