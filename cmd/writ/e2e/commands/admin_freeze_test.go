//go:build slow || long

package commands

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
)

func TestFreezeWarnsIfNoRoleCanEndIt(t *testing.T) {
	for want, unfreezes := range map[string]*bool{"Roles that can end a freeze": new(true), "Warning": new(false)} {
		var said strings.Builder
		admin.PrintUnfreezeRoles(&said, []httpapi.PolicyRole{{Name: "owner", Unfreezes: unfreezes}})
		if !strings.Contains(said.String(), want) {
			t.Errorf("got %q, want %q", said.String(), want)
		}
	}
}
