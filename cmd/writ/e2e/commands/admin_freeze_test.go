package commands

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
)

func TestFreezeWarnsIfNoRoleCanEndIt(t *testing.T) {
	for want, unfreezes := range map[string]*bool{"Roles that can end a freeze": new(true), "Warning": new(false), "": nil} {
		var said strings.Builder
		admin.PrintUnfreezeRoles(&said, []httpapi.PolicyRole{{Name: "owner", Unfreezes: unfreezes}})
		if got, _, _ := strings.Cut(said.String(), ":"); got != want {
			t.Errorf("got %q, want %q", said.String(), want)
		}
	}
}
