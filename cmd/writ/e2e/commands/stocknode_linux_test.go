//go:build slow || long

package commands

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// withTOTP returns the address of a front that demands the code 271828 of root@pam, in Proxmox VE's two steps.
func withTOTP(m *servicetest.World) string {
	const challenge = `PVE:!tfa!{"totp"%3Atrue}:6B2FE59A::c2lnbmVk`
	host, err := url.Parse(m.Host)
	must(m.T, err)
	proxy := httputil.NewSingleHostReverseProxy(host)
	front := bubbletest.Serve(m.T, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/access/ticket") {
			_ = r.ParseForm()
			form := r.PostForm
			if form.Get("password") == servicetest.RootPassword {
				ticket := strings.ReplaceAll(challenge, `"`, `\"`)
				_, _ = io.WriteString(w, `{"data": {"NeedTFA": 1, "CSRFPreventionToken": "6B2FE59A:x", "ticket": "`+ticket+`"}}`)
				return
			}
			if form.Get("tfa-challenge") == challenge && form.Get("password") == "totp:271828" {
				form.Set("password", servicetest.RootPassword)
			}
			form.Del("tfa-challenge")
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(form.Encode())), int64(len(form.Encode()))
		}
		proxy.ServeHTTP(w, r)
	}))
	return front.URL
}

func TestSetupAsksForCodeOfSecondFactor(t *testing.T) {
	t.Parallel()
	s := newStockSite(t)
	setup := setupCommand(s, "--url", withTOTP(s), "--within", "none")
	if said, code := runs(t, setup...); code == 0 || !strings.Contains(said, "--admin-token") {
		t.Errorf("without a terminal: exit code %d:\n%s", code, said)
	}
	questions := []question{{"Code of the second factor", []string{"000000", "271 828"}}}
	if screen, code := atTerminal(t, s.Path(""), questions, setup...); code != 0 || !strings.Contains(screen, "refuses this code") {
		t.Errorf("exit code %d:\n%s", code, screen)
	}
}
