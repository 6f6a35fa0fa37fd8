//go:build slow || long

package approvals

import (
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// A guest that was requested with --in waits outside the recycle bin. Keeping its namesake would let it be destroyed.
func TestKeepNeverGuessesAmongWaitingGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const inBin = `{"name":"web","target":{"guest":{"type":"qemu","vmid":100}},"wait":{"state":"waiting"}},
		{"name":"db","target":{"guest":{"type":"qemu","vmid":101}},"wait":{"state":"waiting"}}`
		c := &apiclient.Client{HTTP: http.DefaultClient, Base: writtest.Answers(t, map[string]string{
			"/v1/bin": `{"guests":[` + inBin + `]}`,
			"/v1/requests": `{"requests":[` + inBin + `,{"name":"web","target":{"guest":{"type":"lxc","vmid":105}},"wait":{"state":"waiting"}},
			{"name":"db","target":{"guest":{"type":"qemu","vmid":106}}}]}`,
		})}
		if g, err := findWaiting(t.Context(), c, "web"); err == nil || !strings.Contains(err.Error(), "--qemu 100 or --lxc 105") {
			t.Errorf("two that wait: got %v, %v, want the choice", g, err)
		}
		if g, err := findWaiting(t.Context(), c, "db"); err != nil || g.VMID != 101 {
			t.Errorf("one that waits: got %v, %v, want 101", g, err)
		}
	})
}
