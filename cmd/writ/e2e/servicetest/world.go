// Package servicetest runs a service with the gateway in front of a simulated cluster, for the tests of both.
// Make a [World] inside bubbletest.Run, unless the test needs real sockets.
package servicetest

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A World is a service with the gateway to a simulated cluster, and a tool that uses either.
type World struct {
	T       *testing.T
	Service *service.Service
	Sim     *pvesim.Sim
	Cluster *pvesim.Server // only on a stock site
	Bob     signedop.Signer
	Conf    *config.Config

	Gateway, Host string   // URLs
	Setup         *Command // how a test runs writ setup; nil if it doesn't

	Behind *atomic.Int64 // how far the host's clock is behind
	Calls  *sitetest.HostCalls
	Pace   journal.Intervals // for the next start; zero is the default
	// Patience is for the next start. Zero selects the gateway's real timeouts, for tests in which something hangs.
	Patience time.Duration
	Log      *slog.Logger // for the next start; nil discards the log
	Listener net.Listener // replaces Conf.Listen unless it is nil
	Away     atomic.Bool  // the collector of Collect refuses everything

	dir    string
	reads  *readLog
	busy   chan struct{}          // is full while HostHandler serves a request; waiting for a mutex would stop the bubble's clock
	before *func(r *http.Request) // see Intercept
}

// A Command is a command line.
type Command struct{ Args []string }

func NewWorld(t *testing.T, nodes ...string) *World {
	t.Helper()
	w := NewSite(t, nodes...)
	w.Start()
	return w
}

// NewSite returns a world whose service is not started yet.
func NewSite(t *testing.T, nodes ...string) *World {
	t.Helper()
	calls := new(sitetest.HostCalls)
	o := pvesim.Options{OnRequest: calls.Note, Nodes: nodes}
	behind := addClock(&o)

	// The host's lists omit the names of guests that are less than 10 s old.
	behind.Store(int64(time.Minute))
	c, bob, sim := sitetest.OneSignerSimulated(t, o)
	c.Serve.ProxmoxListen = "127.0.0.1:0"

	policy, err := os.ReadFile(c.Policy.Path)
	if err != nil {
		t.Fatal(err)
	}
	wider := strings.NewReplacer("classes: [guest-destroy]",
		"classes: [guest-destroy, guest-stop, guest-shutdown, guest-reboot, guest-reset, backup-offline, restore-overwrite, snapshot-rollback, snapshot-delete]",
		"on: {vmids: [100-199]}}",
		"on: {vmids: [100-9999]}, standing: true}, {classes: [volume-delete, backup-delete], on: {storages: [local, local-lvm, tank]}}").Replace(string(policy))
	if err := os.WriteFile(c.Policy.Path, []byte(wider), 0o600); err != nil {
		t.Fatal(err)
	}

	sim.AddUser("terraform@pve", "")
	sim.Grant("/", "terraform@pve", "Administrator", true)
	if _, err := sim.AddToken("terraform@pve!tf", pvesim.Token{Secret: "secret"}); err != nil {
		t.Fatal(err)
	}

	for vmid, name := range map[int]string{100: "template", 911: "target"} {
		_, err := sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		if err != nil {
			t.Fatal(err)
		}
	}
	behind.Store(0)

	w := &World{T: t, Sim: sim, Bob: bob, Conf: c, Host: c.Host.Proxmox.URL, Behind: behind, Calls: calls, Patience: time.Minute}
	w.dir = filepath.Dir(c.Policy.Path)
	t.Cleanup(w.Stop)
	return w
}

// addClock adds a clock to a cluster's options. Tests can set that clock back.
func addClock(o *pvesim.Options) (behind *atomic.Int64) {
	behind = new(atomic.Int64)
	o.Now = func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
	o.AfterFunc = func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }
	return behind
}

// TryStart starts the service. It doesn't wait until the service is ready, which a standby never is.
func (w *World) TryStart() error {
	s, err := service.Start(w.T.Context(), service.Options{
		Config: w.Conf, Log: cmp.Or(w.Log, slog.New(slog.DiscardHandler)), Listener: w.Listener,
		Version: "test", Pace: w.Pace, Patience: w.Patience,
	})
	if err == nil {
		w.Service, w.Gateway = s, s.GatewayURL
	}
	return err
}

// Start starts the service, and waits until it is ready.
func (w *World) Start() {
	w.T.Helper()
	sitetest.NoError(w.T, w.TryStart())
	sitetest.AwaitReady(w.T, w.Service)
	bubbletest.Tick()
}

// Stop stops the service if it is running.
func (w *World) Stop() {
	w.T.Helper()
	if w.Service != nil {
		sitetest.Stop(w.T, w.Service)
		w.Service = nil
	}
}

// Call sends a request as terraform, with the parameters in a form.
func (w *World) Call(at, method, path string, form ...string) sitetest.Answer {
	w.T.Helper()
	return w.CallAs("terraform@pve!tf", at, method, path, form...)
}

func (w *World) CallAs(token, at, method, path string, form ...string) sitetest.Answer {
	w.T.Helper()
	var body io.Reader
	if len(form) > 0 {
		body = strings.NewReader(strings.Join(form, "&"))
	}
	r, err := http.NewRequestWithContext(w.T.Context(), method, at+"/api2/json"+path, body)
	if err != nil {
		w.T.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken="+token+"=secret")
	if body != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	a := w.Send(r)
	if at == w.Gateway && method != http.MethodGet {
		w.Prepared(a.Text(), func(path string) string { return string(w.CallAs(token, at, "GET", path).Data) })
	}
	return a
}

func (w *World) Send(r *http.Request) sitetest.Answer {
	w.T.Helper()
	resp, err := writtest.Client.Do(r)
	if err != nil {
		w.T.Fatal(err)
	}
	defer resp.Body.Close()
	a := sitetest.Answer{Status: resp.Status}
	if text, err := io.ReadAll(resp.Body); err != nil || (len(text) > 0 && json.Unmarshal(text, &a) != nil) {
		w.T.Fatalf("%s %s: %s, %q, %v", r.Method, r.URL.Path, resp.Status, text, err)
	}
	return a
}

// Prepared waits until an order's request is open or its op has begun. Until then, its task has no log. It doesn't wait for
// the orders of a shared task.
func (w *World) Prepared(upid string, get func(path string) string) {
	w.T.Helper()
	u, err := gateway.ParseUPID(upid)
	hasNoLog := func() bool { return strings.Contains(get("/nodes/"+u.Node+"/tasks/"+upid+"/log"), "no content") }
	for err == nil && u.Ours() && !u.Shared() && hasNoLog() && !w.entersBin(u) {
		err = clock.System{}.Wait(w.T.Context(), 5*time.Millisecond)
	}
	if err == nil && u.Ours() {
		w.AwaitListed()
	}
}

// entersBin reports whether a task's guest is entering the recycle bin. Meanwhile, the task has no log.
func (w *World) entersBin(u gateway.UPID) bool {
	vmid, _ := strconv.Atoi(u.ID)
	g, err := bin.Load(w.T.Context(), w.Service.Store, bin.GuestStream(vmid))
	return err == nil && strings.HasSuffix(u.Type, "destroy") && g.State == bin.StateEntering
}

// AwaitListed waits until lists have all requests that are on record. A task's log shows its request a moment earlier.
func (w *World) AwaitListed() {
	w.T.Helper()
	ctx, cancel := context.WithTimeout(w.T.Context(), time.Minute)
	defer cancel()
	filter := eventstore.Filter{StreamPrefixes: []string{request.StreamPrefix}}
	for e, err := range w.Service.Store.ReadAll(ctx, eventstore.Cursor{}, filter) {
		if err == nil {
			err = w.Service.View("requests").WaitFor(ctx, e.Position)
		}
		if err != nil {
			w.T.Logf("the list of requests may be behind: %v", err) // some tests break the ledger
			return
		}
	}
}

// Task returns "running" or a task's exit status.
func (w *World) Task(upid string) string {
	w.T.Helper()
	a := w.Call(w.Gateway, "GET", "/nodes/"+strings.Split(upid, ":")[1]+"/tasks/"+upid+"/status")
	var s struct{ Status, ExitStatus string }
	if err := json.Unmarshal(a.Data, &s); err != nil {
		w.T.Fatalf("%+v: %v", a, err)
	}
	if s.Status == "running" {
		return s.Status
	}
	return s.ExitStatus
}

// Requests returns the open requests.
func (w *World) Requests() []request.Request {
	w.T.Helper()
	page, err := w.Service.Desk.List(w.T.Context(), request.Caller{Name: "test", ReadsAll: true}, request.Query{State: request.StateOpen})
	if err != nil {
		w.T.Fatal(err)
	}
	return page.Requests
}

// Approved approves a request, and returns the exit status of its task.
func (w *World) Approved(r request.Request, upid string) string {
	w.T.Helper()
	sitetest.Approve(w.T, w.Service.Desk, w.Bob, r)
	w.Service.Engine.Wait(w.T.Context(), r.Nonce)
	return w.Task(upid)
}

// WantSound audits the ledger.
func (w *World) WantSound() {
	w.T.Helper()
	rep, err := audit.Verify(w.T.Context(), audit.NewStoreReader(w.Service.Store), audit.Options{})
	if err != nil || !rep.Sound || rep.Counts.Clients == 0 {
		w.T.Errorf("the audit: got %+v and findings %+v, %v", rep.Counts, rep.Findings, err)
	}
}

// Start starts a further instance that logs nothing. It doesn't wait until the instance is ready, which a standby never is.
func Start(t *testing.T, c *config.Config) (*service.Service, error) {
	t.Helper()
	return service.Start(t.Context(), service.Options{Config: c, Log: slog.New(slog.DiscardHandler), Version: "test", Patience: time.Minute})
}

// NameClient gives terraform's credential a name at the gateway.
func (w *World) NameClient(name string) {
	w.T.Helper()
	if err := w.Conf.ChangeGatewayClients(func(f *config.GatewayClients) error {
		f.Clients = append(f.Clients, config.GatewayClient{Name: name, Credential: "terraform@pve!tf"})
		return nil
	}); err != nil {
		w.T.Fatal(err)
	}
}
