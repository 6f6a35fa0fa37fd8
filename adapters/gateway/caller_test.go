package gateway_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

const secret = "aaaaaaaa-1111-4111-8111-111111111111"

// A lab is a simulated host with a user, tokens and callers.
type lab struct {
	sim     *pvesim.Sim
	url     string
	callers *gateway.Callers
	clients gateway.Clients
	now     time.Time
}

func newLab(t *testing.T) *lab {
	t.Helper()
	sim, err := pvesim.New(pvesim.Options{AuthDelay: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	srv := httptest.NewServer(sim.Handler())
	t.Cleanup(srv.Close)
	u, err := url.Parse(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	sim.AddUser("tf@pve", "terraform")
	l := &lab{sim: sim, url: srv.URL, now: time.Unix(1795416000, 0)}
	l.token(t, "tf@pve!ci")
	l.callers = gateway.NewCallers(gateway.CallersConfig{
		Host: u, Transport: http.DefaultTransport,
		Clients: func() gateway.Clients { return l.clients }, Now: clocktest.Ticking(func() time.Time { return l.now }),
	})
	return l
}

func (l *lab) token(t *testing.T, id string) {
	t.Helper()
	if _, err := l.sim.AddToken(id, pvesim.Token{Secret: secret}); err != nil {
		t.Fatal(err)
	}
}

// login returns a user's ticket and CSRF token.
func (l *lab) login(t *testing.T, user, password string) (ticket, csrf string) {
	t.Helper()
	resp, err := http.PostForm(l.url+"/api2/json/access/ticket", url.Values{"username": {user}, "password": {password}})
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var answer struct {
		Data struct{ Ticket, CSRFPreventionToken string }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		t.Fatal(err)
	}
	return answer.Data.Ticket, answer.Data.CSRFPreventionToken
}

func request(method, path string, header ...string) *http.Request {
	r := httptest.NewRequest(method, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Add(header[i], header[i+1])
	}
	return r
}

const (
	good  = "PVEAPIToken=tf@pve!ci=" + secret
	wrong = "PVEAPIToken=tf@pve!ci=00000000-1111-4111-8111-111111111111"
)

func TestIdentifyAsksHost(t *testing.T) {
	l := newLab(t)
	// Users of OpenID realms are often named by e-mail address.
	l.sim.AddUser("alice@example.com@oidc", "")
	l.token(t, "alice@example.com@oidc!ci")
	ticket, csrf := l.login(t, "tf@pve", "terraform")
	cookie, written := "PVEAuthCookie="+ticket, "PVEAuthCookie="+url.QueryEscape(ticket)
	for name, c := range map[string]struct {
		method string
		header []string
		who    string // empty: refused
		says   string
	}{
		"token":                {"DELETE", []string{"Authorization", good}, "tf@pve!ci", ""},
		"token behind a blank": {"DELETE", []string{"Authorization", strings.Replace(good, "=", " ", 1)}, "tf@pve!ci", ""},
		"token, escaped":       {"DELETE", []string{"Authorization", strings.Replace(good, "!", "%21", 1)}, "tf@pve!ci", ""},
		"token of an address": {
			"DELETE",
			[]string{"Authorization", strings.Replace(good, "tf@pve", "alice@example.com@oidc", 1)},
			"alice@example.com@oidc!ci", "",
		},
		"wrong secret": {"DELETE", []string{"Authorization", wrong}, "", "Authentication failed!"},
		"no such token": {
			"DELETE", []string{"Authorization", strings.Replace(good, "!ci", "!xx", 1)}, "", "Authentication failed!",
		},
		"malformed":                    {"DELETE", []string{"Authorization", "PVEAPIToken=garbage"}, "", "Authentication failed!"},
		"nothing":                      {"DELETE", nil, "", "No ticket"},
		"another scheme":               {"DELETE", []string{"Authorization", "Bearer abc"}, "", "No ticket"},
		"ticket":                       {"DELETE", []string{"Cookie", cookie, "CSRFPreventionToken", csrf}, "tf@pve", ""},
		"ticket, escaped":              {"DELETE", []string{"Cookie", "a=b; " + written, "CSRFPreventionToken", csrf}, "tf@pve", ""},
		"ticket in Authorization":      {"DELETE", []string{"Authorization", cookie, "CSRFPreventionToken", csrf}, "tf@pve", ""},
		"forged: ticket without token": {"DELETE", []string{"Cookie", cookie}, "", "Permission denied - invalid csrf token"},
		"forged: with another's token": {
			"POST", []string{"Cookie", cookie, "CSRFPreventionToken", "6B03E10A:x"}, "", "Permission denied - invalid csrf token",
		},
		"a read needs no token": {"GET", []string{"Cookie", cookie}, "tf@pve", ""},
		"bad cookie goes before token": {
			"DELETE", []string{"Cookie", "PVEAuthCookie=PVE:tf@pve:00000000::abc", "Authorization", good}, "", "Authentication failed!",
		},
		"empty cookie does not": {"DELETE", []string{"Cookie", "PVEAuthCookie=; x=y", "Authorization", good}, "tf@pve!ci", ""},
		"two cookies": {
			"DELETE", []string{
				"Cookie", cookie + "; PVEAuthCookie=PVE:root@pam:00000000::abc", "CSRFPreventionToken", csrf,
			}, "", "several credentials",
		},
		"two tokens": {
			"DELETE",
			[]string{"Authorization", good, "Authorization", strings.Replace(good, "tf@pve", "root@pam", 1)},
			"", "several credentials",
		},
		"another name on a good ticket": {
			"GET", []string{"Cookie", strings.Replace(cookie, "tf@pve", "root@pam", 1)}, "", "Authentication failed!",
		},
		"the second factor is not given": {
			"GET", []string{"Cookie", "PVEAuthCookie=PVE:!tfa!tf@pve:6B03E10A::abc"}, "", "Authentication failed!",
		},
	} {
		who, err := l.callers.Identify(t.Context(), request(c.method, "/api2/json/nodes/pve1/qemu/911", c.header...))
		if who.AuthID != c.who || (err == nil) != (c.who != "") || (err != nil && !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: got %+v, %v; want %q %s", name, who, err, c.who, c.says)
		}
	}
	for _, r := range l.sim.Requests() {
		if r.Executed && r.Path != "/api2/json/access/ticket" {
			t.Errorf("the host was made to do something: %+v", r)
		}
	}
}

// Reads may use an authentication that is some seconds old. Writes never do.
func TestIdentifyCachesReaders(t *testing.T) {
	l := newLab(t)
	read, write := request("GET", "/", "Authorization", good), request("DELETE", "/", "Authorization", good)
	accepted := func(r *http.Request) bool {
		_, err := l.callers.Identify(t.Context(), r)
		return err == nil
	}
	if !accepted(read) || !accepted(write) {
		t.Fatal("a good token is refused")
	}
	l.sim.ExpireToken("tf@pve!ci", 1)
	if accepted(write) {
		t.Error("a write is taken with a token that was revoked")
	}
	l.now = l.now.Add(9 * time.Second)
	if !accepted(read) {
		t.Error("a poll asks the host each time")
	}
	if accepted(request("GET", "/", "Authorization", wrong)) {
		t.Error("a read is taken with a wrong secret")
	}
	l.now = l.now.Add(time.Second)
	if accepted(read) {
		t.Error("a read is taken 10 s after the token was revoked")
	}
}

func TestIdentifyFailsWithoutHost(t *testing.T) {
	l := newLab(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := l.callers.Identify(ctx, request("DELETE", "/", "Authorization", good))
	var refused *gateway.Refusal
	if err == nil || errors.As(err, &refused) {
		t.Errorf("got %v, want an error that is no refusal", err)
	}
}

func TestTokensCanShareAName(t *testing.T) {
	l := newLab(t)
	l.token(t, "tf@pve!second")
	l.clients = gateway.Clients{{Name: "terraform", AuthID: "tf@pve!ci"}, {Name: "terraform", AuthID: "tf@pve!second"}}
	for auth, want := range map[string]string{good: "terraform", strings.Replace(good, "!ci", "!second", 1): "terraform"} {
		who, err := l.callers.Identify(t.Context(), request("DELETE", "/", "Authorization", auth))
		if err != nil || who.Client != want {
			t.Errorf("got %+v, %v, want %s", who, err, want)
		}
	}
}

// The host doesn't accept the gateway's token, and the client never gets the host's.
func TestGatewayTokenIsReplacedForHost(t *testing.T) {
	l := newLab(t)
	const own = "bbbbbbbb-2222-4222-8222-222222222222"
	l.clients = gateway.Clients{
		{Name: "terraform", AuthID: "tf@pve!ci", Own: &gateway.OwnSecret{SHA256: sha256.Sum256([]byte(own)), Behind: secret}},
	}
	shown := "PVEAPIToken=tf@pve!ci=" + own
	who, err := l.callers.Identify(t.Context(), request("DELETE", "/", "Authorization", shown))
	if err != nil || who != (gateway.Caller{Client: "terraform", AuthID: "tf@pve!ci"}) {
		t.Fatalf("got %+v, %v", who, err)
	}
	for sent, want := range map[string]string{shown: good, good: good, wrong: wrong, "Bearer x": "Bearer x"} {
		h := http.Header{"Authorization": {sent}}
		if l.callers.Behind(h); h.Get("Authorization") != want {
			t.Errorf("%q goes to the host as %q, want %q", sent, h.Get("Authorization"), want)
		}
	}
	// The host prefers the cookie, so the gateway must not add a token.
	h := http.Header{"Authorization": {shown}, "Cookie": {"PVEAuthCookie=PVE:x@pve:00000000::a"}}
	if l.callers.Behind(h); h.Get("Authorization") != shown {
		t.Error("a token was put in where the host takes a cookie")
	}
}

var (
	vm       = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}
	ct       = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 912}}
	ctBackup = "local:backup/vzdump-lxc-900-2026_01_01-00_00_00.tar.zst"
	restore  = op.Params{Archive: "local:backup/vzdump-qemu-900-2026_01_01-00_00_00.vma.zst", Storage: "local-lvm"}
)

type orderCall struct {
	method, path, query string
	in                  op.Intent
}

// orderCalls returns calls that become ops. The class descriptions provide those without parameters.
func orderCalls() []orderCall {
	guests := map[class.Kind]op.Target{class.VM: vm, class.Container: ct}
	var calls []orderCall
	for _, d := range class.All() {
		for on, r := range d.Requests {
			if target, onGuest := guests[on]; onGuest && !d.Benign && len(r.Must) == 0 {
				path := strings.NewReplacer("{node}", target.Node, "{vmid}",
					strconv.Itoa(target.Guest.VMID), "{snapshot}", "s1").Replace(r.Path)
				calls = append(calls, orderCall{r.Method, path, "", op.Intent{Target: target}})
			}
		}
	}
	return append(calls, []orderCall{
		{
			"DELETE", "/nodes/pve1/storage/local/content/local:iso/x.iso", "",
			op.Intent{Target: op.Target{Node: "pve1", Volume: "local:iso/x.iso"}},
		},
		{
			"DELETE", "/nodes/pve1/storage/local/content/" + restore.Archive, "",
			op.Intent{Target: op.Target{Node: "pve1", Volume: restore.Archive}},
		},
		{"DELETE", "/nodes/pve1/disks/directory/tank", "", op.Intent{}},
		{"DELETE", "/nodes/pve1/disks/lvm/tank", "", op.Intent{}},
		{"DELETE", "/nodes/pve1/disks/lvmthin/tank", "volume-group=pve", op.Intent{}},
		{"DELETE", "/nodes/pve1/disks/zfs/tank", "", op.Intent{}},
		{"DELETE", "/nodes/pve1/disks/zfs/tank", "cleanup-config=1", op.Intent{Params: op.Params{CleanupConfig: new(true)}}},
		{"PUT", "/nodes/pve1/disks/wipedisk", "disk=/dev/sdx", op.Intent{}},
		{
			"POST", "/nodes/pve1/qemu", "vmid=911&force=1&storage=local-lvm&archive=" + restore.Archive,
			op.Intent{Target: vm, Params: restore},
		},
		{
			"POST", "/nodes/pve1/lxc", "vmid=912&force=1&restore=1&storage=local-lvm&ostemplate=" + ctBackup,
			op.Intent{Target: ct, Params: op.Params{Archive: ctBackup, Storage: "local-lvm"}},
		},
		hostCall("POST", "/nodes/pve1/termproxy", "", op.Target{Node: "pve1"}),
		hostCall("POST", "/nodes/pve1/vncshell", "", op.Target{Node: "pve1"}),
		hostCall("POST", "/nodes/pve1/spiceshell", "", op.Target{Node: "pve1"}),
		hostCall("DELETE", "/storage/local", "", op.Target{}),
		hostCall("DELETE", "/cluster/replication/911-0", "", op.Target{}),
		hostCall("PUT", "/nodes/pve1/qemu/911/config", "protection=0", vm),
		hostCall("POST", "/nodes/pve1/status", "command=reboot", op.Target{Node: "pve1"}),
	}...)
}

func hostCall(method, path, form string, t op.Target) orderCall {
	return orderCall{method, path, form, op.Intent{Class: op.HostCall, Target: t, Params: op.Params{Call: method + " " + path, Form: form}}}
}

func TestStorageRightRemovesReplicationOnlyBeforeVersion9(t *testing.T) {
	calls := orderCalls()
	c := calls[slices.IndexFunc(calls, func(c orderCall) bool { return strings.Contains(c.path, "replication") })]
	l := newLab(t)
	l.sim.AddRole("Storages", "Datastore.Allocate")
	l.sim.Grant("/storage", "tf@pve!ci", "Storages", true)
	l.sim.Grant("/storage", "tf@pve", "Storages", true)

	for release, want := range map[string]bool{"8.4.1": true, "9.2.1": false} {
		if _, err := l.sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/version", Status: 200, Body: `{"data":{"version":"` + release + `"}}`,
		}); err != nil {
			t.Fatal(err)
		}
		err := l.callers.May(t.Context(), request(c.method, "/", "Authorization", good), call.Call{Method: c.method, Path: c.path}, c.in)
		if (err == nil) != want {
			t.Errorf("version %s: got %v", release, err)
		}
	}
}

// The gateway requires exactly the privileges that the host requires.
func TestMayRequiresHostsPrivileges(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, c := range orderCalls() {
		query, err := url.ParseQuery(c.query)
		if err != nil {
			t.Fatal(err)
		}
		asked, allowed := call.Call{Method: c.method, Path: c.path, Params: call.Params(query)}, 0
		for _, granted := range []string{
			"", "VM.Allocate", "VM.PowerMgmt", "VM.Snapshot", "VM.Snapshot.Rollback", "VM.Backup",
			"VM.Audit", "Datastore.Allocate", "Datastore.AllocateSpace", "Sys.Modify",
			"Datastore.AllocateSpace VM.Backup", "Sys.Modify Datastore.Allocate",
			"Datastore.AllocateSpace VM.Allocate", "VM.Allocate Datastore.AllocateSpace Datastore.Allocate",
			"VM.Allocate VM.Backup Datastore.AllocateSpace", "VM.Config.Options", "Sys.PowerMgmt", "VM.Replicate", "Sys.Console",
		} {
			l := newLab(t)
			for _, vmid := range []int{911, 912} {
				kind := map[int]pvesim.Kind{911: pvesim.QEMU, 912: pvesim.LXC}[vmid]
				if _, err := l.sim.AddGuest(pvesim.Guest{VMID: vmid, Kind: kind}); err != nil {
					t.Fatal(err)
				}
			}
			l.sim.AddRole("Some", strings.Fields(granted)...)
			l.sim.Grant("/", "tf@pve!ci", "Some", true)
			l.sim.Grant("/", "tf@pve", "Some", true)

			ours := l.callers.May(t.Context(), request(c.method, "/", "Authorization", good), asked, c.in)
			req, err := http.NewRequestWithContext(t.Context(), c.method, l.url+"/api2/json"+c.path+"?"+c.query, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", good)
			resp, err := http.DefaultTransport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if (ours == nil) != (resp.StatusCode != http.StatusForbidden) {
				t.Errorf("%s %s?%s with %q: we say %v, the host %s %s", c.method, c.path, c.query, granted, ours, resp.Status, text)
			}
			if ours == nil {
				allowed++
			}
		}
		if onlyRoot := strings.HasSuffix(c.path, "wipedisk"); (allowed == 0) != onlyRoot {
			t.Errorf("%s %s?%s is allowed with %d of the sets", c.method, c.path, c.query, allowed)
		}
	}
}

// testdata/verdicts.txt of package call lists the writes that become ops.
func TestMayCoversEveryOrder(t *testing.T) {
	table, err := os.ReadFile("call/testdata/verdicts.txt")
	if err != nil {
		t.Fatal(err)
	}
	calls := orderCalls()
	row, rows := "", 0
	for line := range strings.Lines(string(table)) {
		if !strings.HasPrefix(line, " ") {
			row = strings.TrimSpace(line)
			continue
		}
		if !strings.HasPrefix(strings.TrimSpace(line), "orders ") {
			continue
		}
		rows++
		form := strings.ReplaceAll(regexp.QuoteMeta(row), `\{volume\}`, ".+")
		whole := regexp.MustCompile("^" + regexp.MustCompile(`\\\{[a-z]+\\\}`).ReplaceAllString(form, "[^/]+") + "$")
		if !slices.ContainsFunc(calls, func(c orderCall) bool { return whole.MatchString(c.method + " " + c.path) }) {
			t.Errorf("%s becomes an op: add such a call to orderCalls (caller_test.go)", row)
		}
	}
	if rows < 10 {
		t.Errorf("only %d orders were found in the table", rows)
	}
}

func TestMayAcceptsRightsOnPool(t *testing.T) {
	l := newLab(t)
	l.sim.AddPool("ci", "")
	if _, err := l.sim.AddGuest(pvesim.Guest{VMID: 911, Pool: "ci"}); err != nil {
		t.Fatal(err)
	}
	if _, err := l.sim.AddGuest(pvesim.Guest{VMID: 912}); err != nil {
		t.Fatal(err)
	}
	l.sim.AddRole("Destroy", "VM.Allocate")
	l.sim.Grant("/pool/ci", "tf@pve!ci", "Destroy", true)
	l.sim.Grant("/pool/ci", "tf@pve", "Destroy", true)
	may := func(vmid int) error {
		return l.callers.May(t.Context(), request("DELETE", "/", "Authorization", good),
			call.Call{Method: "DELETE", Path: "/nodes/pve1/qemu/" + strconv.Itoa(vmid)},
			op.Intent{Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}})
	}
	if err := may(911); err != nil {
		t.Errorf("in the pool: %v", err)
	}
	if err := may(912); err == nil || err.Error() != "403 Permission check failed (/vms/912, VM.Allocate)" {
		t.Errorf("outside of it: %v", err)
	}
}

// No privilege allows this on the host, only root@pam's ticket.
func TestOnlyRootMayWipeDisks(t *testing.T) {
	l := newLab(t)
	l.sim.SetPassword("root@pam", "toor")
	l.token(t, "root@pam!t1")
	ticket, csrf := l.login(t, "root@pam", "toor")
	wipe := call.Call{Method: "PUT", Path: "/nodes/pve1/disks/wipedisk"}
	if err := l.callers.May(t.Context(),
		request("PUT", "/", "Cookie", "PVEAuthCookie="+ticket, "CSRFPreventionToken", csrf), wipe, op.Intent{}); err != nil {
		t.Errorf("root@pam: %v", err)
	}
	if err := l.callers.May(t.Context(),
		request("PUT", "/", "Authorization", "PVEAPIToken=root@pam!t1="+secret), wipe, op.Intent{}); err == nil {
		t.Error("a token of root@pam may do it, which it may not on the host")
	}
}

func TestMayRejectsUnknownCalls(t *testing.T) {
	l := newLab(t)
	l.sim.Grant("/", "tf@pve", "Administrator", true)
	l.sim.Grant("/", "tf@pve!ci", "Administrator", true)
	for _, path := range []string{"/nodes/pve1/execute", "/cluster/backup/x", "/nodes/pve1", "/nodes/pve1/qemu/911/new"} {
		err := l.callers.May(t.Context(), request("POST", "/", "Authorization", good), call.Call{Method: "POST", Path: path}, op.Intent{})
		if err == nil {
			t.Errorf("POST %s is allowed", path)
		}
	}
}
