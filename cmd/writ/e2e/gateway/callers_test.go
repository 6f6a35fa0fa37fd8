//go:build slow || long

package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

func TestGatewayRejectsUnauthorizedClients(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.AddUser("auditor@pve", "")
		w.Sim.Grant("/", "auditor@pve", "PVEAuditor", true)
		if _, err := w.Sim.AddToken("auditor@pve!read", pvesim.Token{Secret: "secret"}); err != nil {
			t.Fatal(err)
		}
		for name, c := range map[string]struct{ token, form, status, says string }{
			"forged header":               {"root@pam!tf=guess", "json", "401 ", ""},
			"wrong secret":                {"terraform@pve!tf=guess", "json", "401 ", ""},
			"missing privilege":           {"auditor@pve!read=secret", "json", "403 ", "Permission check failed"},
			"missing privilege, web page": {"auditor@pve!read=secret", "extjs", "200 ", `"success":0`},
		} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, w.Gateway+"/api2/"+c.form+"/nodes/pve1/qemu/105", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Authorization", "PVEAPIToken="+c.token)
			resp, err := writtest.Client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err != nil || !strings.HasPrefix(resp.Status, c.status) || !strings.Contains(string(body), c.says) || len(w.Requests()) != 0 {
				t.Errorf("%s: %s %s, %v; %d requests", name, resp.Status, body, err, len(w.Requests()))
			}
		}
		if _, there := w.Sim.Guest(105); !there {
			t.Error("the guest is gone")
		}
	})
}
