//go:build slow || long

package installations

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// The person's link would join the revoked entry, and never work.
func TestInviteDropsTokenThatAnotherInstanceHasRevoked(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		one, two := w.pair()
		w.mustRun("people add-key --yes", ben, w.keys[ben]+".pub")
		w.copyToStandby(policyName)
		w.shareToken(ben)
		w.wantAt(two, "token revoke ben", true)

		w.wantAt(one, "invite ben --no-passkey --second-person no --approve-shell no --void-clicks no --destroy-now yes", true)
		file, err := config.ReadTokens(one.Path("tokens.yaml"))
		w.must(err)
		if slices.ContainsFunc(file.Tokens, func(e config.TokenEntry) bool { return e.Name == ben }) {
			w.T.Errorf("the leader's file still has the revoked token: %+v", file.Tokens)
		}
	})
}
