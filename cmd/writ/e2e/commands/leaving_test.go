//go:build slow || long

package commands

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/internal/porttest"
)

func TestUndoFirstNamesWhatDependsOnGateway(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const secret = "6f1c9a0e-5d7b-4c2f-8a3e-1d0c9b8a7f6e"
		s, gateway := newStockSite(t), porttest.Free(t)
		mustRun(t, setupCommand(s)...)
		c, err := config.Load(s.Path("site/writ.yaml"), []string{"WRIT_LISTEN=127.0.0.1:0", "WRIT_SERVE_PROXMOX_LISTEN=" + gateway})
		must(t, err)
		client, _ := config.NewGatewayToken("terraform", "tf@pve!ci", secret, time.Unix(1, 0))
		must(t, c.ChangeGatewayClients(func(f *config.GatewayClients) error {
			f.Clients = append(f.Clients, client)
			return nil
		}))
		running, err := start(t, c, nil)
		must(t, err)
		root, err := access.AdministratorWithPassword(t.Context(), "http://"+gateway, nil, "root@pam", servicetest.RootPassword)
		must(t, err)
		must(t, root.Do(t.Context(), http.MethodPost, "/cluster/firewall/ipset", url.Values{"name": {"writ-direct"}}, nil))
		for _, rule := range []string{"action=DROP", "action=ACCEPT&source=%2Bdc/writ-direct"} { // a new rule comes first
			form, err := url.ParseQuery("type=in&proto=tcp&dport=8006&enable=1&" + rule)
			must(t, err)
			must(t, root.Do(t.Context(), http.MethodPost, "/cluster/firewall/rules", form, nil))
		}
		undo := func(firstChange string) {
			t.Helper()
			said, _ := runs(t, setupCommand(s, "--undo")...)
			before, _, hasChanged := strings.Cut(said, firstChange)
			for _, want := range []string{
				"pvesh set /cluster/firewall/rules/1 --enable 0    # IN DROP -p tcp -dport 8006\n", "+dc/writ-direct",
				"\n  root@pam\n", "tf@pve!ci (terraform): its secret only works at the gateway", c.Serve.ProxmoxClientsFile,
			} {
				if !hasChanged || !strings.Contains(before, want) || strings.Contains(said, secret) {
					t.Fatalf("want %q before %q, and no secret:\n%s", want, firstChange, said)
				}
			}
		}
		requestAsAlice(s, running, "--qemu", "100")
		undo("Kept ")
		stop(t, running)
		undo("Changed.")
	})
}
