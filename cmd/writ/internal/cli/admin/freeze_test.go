package admin

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
)

func TestFreezeWarnsIfNoRoleCanEndIt(t *testing.T) {
	for want, unfreezes := range map[string]*bool{"Roles that can end a freeze": new(true), "Warning": new(false), "": nil} {
		var said strings.Builder
		printUnfreezeRoles(&said, []httpapi.PolicyRole{{Name: "owner", Unfreezes: unfreezes}})
		if got, _, _ := strings.Cut(said.String(), ":"); got != want {
			t.Errorf("got %q, want %q", said.String(), want)
		}
	}
}
