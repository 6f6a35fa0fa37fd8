//go:build slow || long

package commands

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func setTokenPolicy(t *testing.T, root *access.Administrator, policy string) {
	t.Helper()
	must(t, root.Do(t.Context(), http.MethodPut, "/cluster/options", url.Values{"token-policy": {policy}}, nil))
}

func TestSetupCompliesWithTokenPolicy(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"require-privilege-separation=1", "require-expiry=1", "max-lifetime=1800,default-to-max-lifetime=1"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			ready, interrupt := startPvesim(t, "--guests", "1", "--release", "9.3")
			defer interrupt()
			root, at := rootOf(t, ready), setupFolder(t)
			setTokenPolicy(t, root, policy)
			unlimited := url.Values{"privsep": {"0"}, "expire": {"0"}}
			if root.Do(t.Context(), http.MethodPost, api.TokensPath("root@pam")+"/other", unlimited, nil) == nil {
				t.Fatal("the host doesn't enforce the policy")
			}

			said := mustRun(t, setupArgs(at, ready, "--no-guest")...)
			if mustExpire := !strings.Contains(policy, "separation"); strings.Contains(said, "is valid until") != mustExpire {
				t.Errorf("the token should expire: %t\n%s", mustExpire, said)
			}
			var left []access.TokenInfo
			must(t, root.Do(t.Context(), http.MethodGet, api.TokensPath("root@pam"), nil, &left))
			if len(left) > 0 {
				t.Errorf("setup has left its own token: %v", left)
			}
			if again := mustRun(t, setupArgs(at, ready, "--no-guest")...); !strings.Contains(again, "has all users, roles and rights") {
				t.Errorf("a second run changes something:\n%s", again)
			}
		})
	}
}

func TestSetupRenewsExpiredToken(t *testing.T) {
	t.Parallel()
	for policy, keepsSecret := range map[string]bool{
		"max-lifetime=7776000": true, "max-lifetime=7776000,disallow-expiry-extension=1": false,
	} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			ready, interrupt := startPvesim(t, "--guests", "1", "--release", "9.3", "--auth-delay", "1ms")
			defer interrupt()
			root, at := rootOf(t, ready), setupFolder(t)
			setTokenPolicy(t, root, policy)
			mustRun(t, setupArgs(at, ready, "--no-guest")...)
			c, err := config.Load(at("site/writ.yaml"), nil)
			must(t, err)
			secret := read(t, c.Host.Proxmox.TokenSecretFile)
			user, name, _ := strings.Cut(c.Host.Proxmox.TokenID, "!")
			must(t, root.Do(t.Context(), http.MethodPut, api.TokensPath(user)+"/"+name, url.Values{"expire": {"1000"}}, nil))
			if said, code := runs(t, "doctor", "--config", at("site/writ.yaml")); code == 0 ||
				!strings.Contains(said, "writ setup renews it") {
				t.Errorf("doctor with an expired token: exit code %d\n%s", code, said)
			}

			said := mustRun(t, setupArgs(at, ready, "--no-guest")...) // it ends with doctor
			if kept := read(t, c.Host.Proxmox.TokenSecretFile) == secret; kept != keepsSecret {
				t.Errorf("the secret was kept: %t", kept)
			}
			if !strings.Contains(said, "is valid until") || strings.Contains(said, "restart it") == keepsSecret {
				t.Error(said)
			}
		})
	}
}
