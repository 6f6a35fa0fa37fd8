//go:build slow || long

package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	shellOnPVE1 = "/nodes/pve1/termproxy"
	shellRole   = "allow: [{classes: [host-call], on: {topics: [shell]}}, "
	shellsPass  = "\nwithout_approval: [{classes: [host-call], on: {topics: [shell]}, only: {nodes: [pve1]}}]\n"
)

// shellForms are the forms of the page's three kinds of shell.
var shellForms = map[string]string{
	"termproxy": "cmd=upgrade", "vncshell": "websocket=1&width=800&height=600", "spiceshell": "proxy=pve1.example.org",
}

// newShellSite returns a world in which shells pass on pve1, and need approval on pve2. It isn't started yet.
func newShellSite(t *testing.T) *servicetest.World {
	t.Helper()
	w := newCallSite(t, "pve1", "pve2")
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		err = os.WriteFile(w.Conf.Policy.Path, []byte(strings.Replace(string(policy), "allow: [", shellRole, 1)+shellsPass), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// opensShell returns the secret part of a shell's ticket.
func (p page) opensShell(path, form string) string {
	p.w.T.Helper()
	a := p.call("POST", path, form)
	var shell struct{ Ticket, Password string }
	if err := json.Unmarshal(a.Data, &shell); err != nil || a.Success != 1 || shell.Ticket+shell.Password == "" {
		p.w.T.Fatalf("%s: got %s, want a ticket", path, a.Body)
	}
	_, secret, _ := strings.Cut(shell.Ticket, "::")
	return secret + shell.Password
}

// A sharedBuffer collects what several goroutines write.
type sharedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *sharedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *sharedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestShellTicketsOnlyReachTheirCaller(t *testing.T) {
	t.Parallel()
	w := newShellSite(t)
	var logged, notices, changes, ledger sharedBuffer
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&notices, r.Body) }))
	t.Cleanup(receiver.Close)
	address, key := writtest.File(t, "url", receiver.URL), writtest.File(t, "secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
	w.Conf.Notify = []config.Notify{
		{Name: "lake", Type: "http-json", URLFile: address}, {Name: "hook", Type: "webhook", URLFile: address, SecretFile: key},
	}
	w.Log = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug}))
	w.Start()

	alice := pageOf(w, "alice")
	var secrets []string
	for name, form := range shellForms {
		secrets = append(secrets, alice.opensShell("/nodes/pve1/"+name, form))
		path := "/nodes/pve2/" + name
		r := alice.asks("POST", path, form)
		if w.Sign(r); countSent(w, "POST", path) != 0 {
			t.Fatalf("%s was sent before it was repeated", path)
		}
		secrets = append(secrets, alice.opensShell(path, strings.Replace(form, "800", "1024", 1)))
		if o := endedOp(w, r.Nonce); o.Succeeded == nil {
			t.Errorf("%s: the op is %s", path, o.State)
		}
		if next := alice.asks("POST", path, form); next.Nonce == r.Nonce || countSent(w, "POST", path) != 1 {
			t.Errorf("%s: one approval must open one shell", path)
		}
	}
	for _, secret := range secrets {
		w.Call(w.Gateway, "GET", "/nodes/pve1/vncwebsocket?port=5900&vncticket=PVEVNC::"+secret)
	}
	if !hasChange(w, "termproxy") || len(passedChanges(w)) != len(shellForms) {
		t.Errorf("got the changes %q, want the shells on pve1", passedChanges(w))
	}
	w.WantSound()

	// Notices and events arrive in order, so those about the shells precede these.
	alice.asks("POST", "/nodes/pve2/status", "command=reboot")
	alice.call("PUT", "/cluster/firewall/options", "enable=0")
	for _, last := range []string{"Reboot node pve2", "/cluster/firewall/options"} {
		for !strings.Contains(notices.String(), last) {
			if err := (clock.System{}).Wait(t.Context(), 5*time.Millisecond); err != nil {
				t.Fatal(err)
			}
		}
	}
	for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&ledger, "%s\n", e.Data)
	}
	if err := w.Service.Changes.Copy(t.Context(), &changes); err != nil {
		t.Fatal(err)
	}
	for name, record := range map[string]*sharedBuffer{"log": &logged, "notices": &notices, "changes": &changes, "ledger": &ledger} {
		text := record.String()
		if text == "" || (name != "log" && !strings.Contains(text, "termproxy") && !strings.Contains(text, "host-call")) {
			t.Errorf("the %s: no trace of the shells", name)
		}
		for _, secret := range secrets {
			if strings.Contains(text, secret) {
				t.Errorf("the %s: found a ticket", name)
			}
		}
	}
}

func TestToolsGetNoShell(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newShellSite(t)
		if err := w.Conf.ChangeGatewayClients(func(f *config.GatewayClients) error {
			f.Clients = append(f.Clients, config.GatewayClient{Name: "playbook", Credential: "ansible@pve"})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		w.Start()
		session := func(p page) http.Header {
			return http.Header{"Cookie": {"PVEAuthCookie=" + url.QueryEscape(p.ticket)}, "Csrfpreventiontoken": {p.csrf}}
		}
		inBrowser := func(h http.Header) http.Header {
			h.Set("Sec-Fetch-Site", "same-origin") // a console sends only this
			return h
		}
		send := func(path string, h http.Header) string {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, w.Gateway+"/api2/json"+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header = h
			return w.Send(r).Status
		}
		alice, ansible := pageOf(w, "alice"), pageOf(w, "ansible")
		for want, h := range map[string]http.Header{
			"this is an API token":        inBrowser(http.Header{"Authorization": {"PVEAPIToken=terraform@pve!tf=secret"}}),
			"belongs to the tool":         inBrowser(session(ansible)),
			"doesn't come from a browser": session(alice),
		} {
			for name := range shellForms {
				for _, path := range []string{"/nodes/pve1/" + name, "/nodes/pve2/" + name} {
					if got := send(path, h); !strings.Contains(got, want) || countSent(w, "POST", path) != 0 {
						t.Errorf("%s: got %s, want %q", path, got, want)
					}
				}
			}
		}
		w.Sim.Revoke("/", "alice@pve")
		alice.wantRefused("POST", "/nodes/pve2/termproxy", "", "Sys.Console")
		if open := w.Requests(); len(open) > 0 {
			t.Errorf("got %d requests, want none", len(open))
		}
		if got := send(shellOnPVE1, inBrowser(session(pageOf(w, "carol")))); got != "200 OK" {
			t.Errorf("a person's console: got %s", got)
		}
	})
}

func TestRefusalNamesSetupIfPolicyLacksTopic(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "alice")
		alice.wantRefused("POST", shellOnPVE1, "", "add the topic shell to the policy, by hand or with sudo writ setup")
		for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
			if err != nil || bytes.Contains(e.Data, []byte("termproxy")) {
				t.Errorf("the refusal has left %s: %v", e.Data, err)
			}
		}
		alice.wantRefused("POST", "/nodes/pve1/status", "command=reboot",
			"add the topic node-reboot to the policy, by hand or with sudo writ setup")
		if n := countSent(w, "POST", shellOnPVE1); n != 0 {
			t.Errorf("the host got %d calls for a shell", n)
		}
	})
}

func TestSPICEViewerIsNotSentToWritsMachine(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newShellSite(t)
		w.Start()
		if a := pageOf(w, "alice").call("POST", "/nodes/pve1/spiceshell", "proxy=writ.example.org"); !strings.Contains(a.Body, "//pve1:3128") {
			t.Errorf("got %s, want the node as proxy", a.Body)
		}
	})
}
