package service

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A gatewayWorld is a service with the gateway to a simulated cluster, and a tool that uses either.
type gatewayWorld struct {
	t       *testing.T
	service *Service
	sim     *pvesim.Sim
	bob     signedop.Signer
	conf    *config.Config

	gateway, host string // URLs

	behind *atomic.Int64 // how far the host's clock is behind
	calls  *hostCalls
	pace   journal.Intervals // for the next start; zero is the default
	// patience is for the next start. Zero selects the gateway's real timeouts, for tests in which something hangs.
	patience time.Duration
	away     atomic.Bool // the collector of collect refuses everything
}

func newGatewayWorld(t *testing.T, nodes ...string) *gatewayWorld {
	t.Helper()
	w := newGatewaySite(t, nodes...)
	w.start()
	return w
}

// newGatewaySite returns a world whose service is not started yet.
func newGatewaySite(t *testing.T, nodes ...string) *gatewayWorld {
	t.Helper()
	// Lists of the host omit names of guests that are less than 10 s old.
	behind := new(atomic.Int64)
	behind.Store(int64(time.Minute))
	calls := new(hostCalls)
	c, bob, sim := oneSignerSimulated(t, pvesim.Options{
		OnRequest: calls.note,
		Nodes:     nodes,
		Now:       func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) },
		AfterFunc: func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
	})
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
	w := &gatewayWorld{t: t, sim: sim, bob: bob, conf: c, host: c.Host.Proxmox.URL, behind: behind, calls: calls, patience: time.Minute}
	t.Cleanup(func() {
		if w.service != nil {
			stopTest(t, w.service)
		}
	})
	return w
}

func (w *gatewayWorld) start() {
	w.t.Helper()
	s, err := Start(w.t.Context(), Options{
		Config: w.conf, Log: slog.New(slog.DiscardHandler), Version: "test", Pace: w.pace, Patience: w.patience,
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.service, w.gateway = s, s.GatewayURL
	<-s.Ready()
}

// An answer is a response as a tool reads it.
type answer struct {
	Status string
	Data   json.RawMessage
	Errors map[string]string
}

func (a answer) text() string {
	var s string
	_ = json.Unmarshal(a.Data, &s)
	return s
}

// call sends a request as terraform, with the parameters in a form.
func (w *gatewayWorld) call(at, method, path string, form ...string) answer {
	w.t.Helper()
	return w.callAs("terraform@pve!tf", at, method, path, form...)
}

func (w *gatewayWorld) callAs(token, at, method, path string, form ...string) answer {
	w.t.Helper()
	var body io.Reader
	if len(form) > 0 {
		body = strings.NewReader(strings.Join(form, "&"))
	}
	r, err := http.NewRequestWithContext(w.t.Context(), method, at+"/api2/json"+path, body)
	if err != nil {
		w.t.Fatal(err)
	}
	r.Header.Set("Authorization", "PVEAPIToken="+token+"=secret")
	if body != nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	a := w.send(r)
	if at == w.gateway && method != http.MethodGet {
		w.prepared(a.text(), func(path string) string { return string(w.callAs(token, at, "GET", path).Data) })
	}
	return a
}

func (w *gatewayWorld) send(r *http.Request) answer {
	w.t.Helper()
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	defer resp.Body.Close()
	a := answer{Status: resp.Status}
	if text, err := io.ReadAll(resp.Body); err != nil || (len(text) > 0 && json.Unmarshal(text, &a) != nil) {
		w.t.Fatalf("%s %s: %s, %q, %v", r.Method, r.URL.Path, resp.Status, text, err)
	}
	return a
}

// prepared waits until an order's request is open or its op has begun. Until then, its task has no log.
func (w *gatewayWorld) prepared(upid string, get func(path string) string) {
	w.t.Helper()
	u, err := gateway.ParseUPID(upid)
	for err == nil && u.Ours() && strings.Contains(get("/nodes/"+u.Node+"/tasks/"+upid+"/log"), "no content") {
		err = clock.System{}.Wait(w.t.Context(), 5*time.Millisecond)
	}
	if err == nil && u.Ours() {
		w.awaitListed()
	}
}

// awaitListed waits until lists have all requests that are on record. A task's log shows its request a moment earlier.
func (w *gatewayWorld) awaitListed() {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	filter := eventstore.Filter{StreamPrefixes: []string{request.StreamPrefix}}
	for e, err := range w.service.Store.ReadAll(ctx, eventstore.Cursor{}, filter) {
		if err == nil {
			err = w.service.views.requests.WaitFor(ctx, e.Position)
		}
		if err != nil {
			w.t.Logf("the list of requests may be behind: %v", err) // some tests break the ledger
			return
		}
	}
}

// task returns "running" or a task's exit status.
func (w *gatewayWorld) task(upid string) string {
	w.t.Helper()
	a := w.call(w.gateway, "GET", "/nodes/"+strings.Split(upid, ":")[1]+"/tasks/"+upid+"/status")
	var s struct{ Status, ExitStatus string }
	if err := json.Unmarshal(a.Data, &s); err != nil {
		w.t.Fatalf("%+v: %v", a, err)
	}
	if s.Status == "running" {
		return s.Status
	}
	return s.ExitStatus
}

func (w *gatewayWorld) log(upid string) string {
	w.t.Helper()
	return string(w.call(w.gateway, "GET", "/nodes/"+strings.Split(upid, ":")[1]+"/tasks/"+upid+"/log").Data)
}

// requests returns the open requests.
func (w *gatewayWorld) requests() []request.Request {
	w.t.Helper()
	page, err := w.service.desk.List(w.t.Context(), request.Caller{Name: "test", ReadsAll: true}, request.Query{State: request.StateOpen})
	if err != nil {
		w.t.Fatal(err)
	}
	return page.Requests
}

// approved approves a request, and returns the exit status of its task.
func (w *gatewayWorld) approved(r request.Request, upid string) string {
	w.t.Helper()
	approve(w.t, w.service, w.bob, r)
	w.service.engine.Wait(w.t.Context(), r.Nonce)
	return w.task(upid)
}

func TestGatewayDestroyWaitsForApproval(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
	a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105/?destroy-unreferenced-disks=1&purge=1")
	upid := a.text()
	if !strings.HasPrefix(upid, "UPID:pve1:") {
		t.Fatalf("got %+v", a)
	}
	if got := w.task(upid); got != "running" {
		t.Errorf("the task is %s", got)
	}
	open := w.requests()
	if len(open) != 1 {
		t.Fatalf("requests: %+v", open)
	}
	if log := w.log(upid); !strings.Contains(log, `{"n":1,"t":"waiting for approval: writ approve `+open[0].Nonce.Short()) {
		t.Errorf("log: %s", log)
	}
	if again := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); again.text() != upid || len(w.requests()) != 1 {
		t.Errorf("second destroy: got %+v and %d requests, want the same task", again, len(w.requests()))
	}
	if got := w.approved(open[0], upid); got != "OK" {
		t.Errorf("the task has ended as %s: %s", got, w.log(upid))
	}
	if a := w.call(w.host, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(a.Status, "does not exist") {
		t.Errorf("the guest is still there: %+v", a)
	}
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.Contains(a.Status, "does not exist") {
		t.Errorf("destroy of the missing guest: got %+v, want the host's error", a)
	}
}

func TestGatewayTaskHasHostWarnings(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.stick("*vm-911-disk-0*")
	upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/911").text()
	if got := w.approved(w.requests()[0], upid); got != "WARNINGS: 1" {
		t.Errorf("got the exit status %q, want the host's", got)
	}
	if log := w.log(upid); !strings.Contains(log, "vm-911-disk-0") || !strings.Contains(log, `"TASK WARNINGS: 1"`) {
		t.Errorf("the log doesn't say what stays behind: %s", log)
	}
	if list := string(w.call(w.gateway, "GET", "/cluster/tasks").Data); !strings.Contains(list, `"status":"WARNINGS: 1"`) {
		t.Errorf("the list of tasks: %s", list)
	}
}

// The gateway never offers a VMID again after its guest is gone: a late destroy would hit the next guest.
func TestNextIDSkipsUsedVMIDs(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	first := w.call(w.gateway, "GET", "/cluster/nextid").text()
	if first != "101" {
		t.Fatalf("first VMID: got %s, want 101", first)
	}
	if second := w.call(w.gateway, "GET", "/cluster/nextid").text(); second != "102" {
		t.Errorf("second VMID: got %s, want 102", second)
	}
	made := w.call(w.gateway, "POST", "/nodes/pve1/qemu/100/clone", "newid=101&full=1").text()
	w.finished(w.gateway, made)
	w.sim.DestroyGuest(101)
	if again := w.call(w.host, "GET", "/cluster/nextid").text(); again != "101" {
		t.Fatalf("the host offers %s, want 101 again", again)
	}
	if next := w.call(w.gateway, "GET", "/cluster/nextid").text(); next != "103" {
		t.Errorf("got %s, want 103 after 101 was used and 102 offered", next)
	}
	if refused := w.call(w.gateway, "POST", "/nodes/pve1/qemu/100/clone", "newid=104&full=1&storage=none"); refused.text() != "" {
		t.Fatalf("got %+v", refused)
	}
	if next := w.call(w.gateway, "GET", "/cluster/nextid").text(); next != "106" {
		t.Errorf("got %s, want 106 after a failed clone to 104, with a guest at 105", next)
	}
}

func TestGatewayTaskSurvivesServiceRestart(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()
	w.restart()
	if got := w.task(upid); got != "running" {
		t.Errorf("after a restart the task is %s: %s", got, w.log(upid))
	}
	if again := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); again.text() != upid {
		t.Errorf("second destroy after a restart: got %+v, want %s", again, upid)
	}
	w.approveAll()
	w.restart()
	if got := w.task(upid); got != "OK" {
		t.Errorf("the task has ended as %s", got)
	}
	list := string(w.call(w.gateway, "GET", "/cluster/tasks").Data)
	if !strings.Contains(list, upid) || !strings.Contains(list, ":qmdestroy:105:writ@pve!") {
		t.Errorf("the list lacks the gateway's or the host's task: %s", list)
	}
}

// restart restarts the service with the same ledger.
func (w *gatewayWorld) restart() {
	w.t.Helper()
	stopTest(w.t, w.service)
	w.start()
}

// wantSound audits the ledger.
func (w *gatewayWorld) wantSound() {
	w.t.Helper()
	rep, err := audit.Verify(w.t.Context(), audit.NewStoreReader(w.service.Store), audit.Options{})
	if err != nil || !rep.Sound || rep.Counts.Clients == 0 {
		w.t.Errorf("the audit: got %+v and findings %+v, %v", rep.Counts, rep.Findings, err)
	}
}

func TestClientOwnsGuestAfterChangingItsUUID(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.clone(300)
	const uuid = "11111111-2222-4333-8444-555555555555"
	if a := w.call(w.gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D"+uuid); a.Status != "200 OK" {
		t.Fatalf("got %+v", a)
	}
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/300"); w.task(a.text()) != "running" {
		t.Errorf("got %+v", a)
	}
	if open := w.requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), "made it itself") {
		t.Errorf("requests: %+v", open)
	}
	w.approveAll()
	// Terraform resets changed values. So it sets its UUID on another guest that now has the VMID.
	w.addGuest(300, "strangers")
	w.call(w.gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1=uuid%3D"+uuid)
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/300"); w.task(a.text()) != "running" {
		t.Errorf("a stranger's guest: got %+v", a)
	}
	if open := w.requests(); !slices.ContainsFunc(open, func(r request.Request) bool {
		return strings.Contains(string(r.Document), "gave it another identity")
	}) {
		t.Errorf("requests: %+v", open)
	}
}

// addGuest creates a guest without the gateway.
func (w *gatewayWorld) addGuest(vmid int, name string) {
	w.t.Helper()
	if _, err := w.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:1"}}); err != nil {
		w.t.Fatal(err)
	}
}

// A recreated container can look exactly like the old one. The approval for the old one must not destroy it.
func TestRecreatedContainerNeedsNewApproval(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	const (
		ct   = "/nodes/pve1/lxc/300"
		made = "vmid=300&hostname=ci&ostemplate=local:vztmpl/bb_1.0_amd64.tar.gz&rootfs=local-lvm:1&net0=name%3Deth0,bridge%3Dvmbr0,hwaddr%3DBC:24:11:00:00:01"
	)
	if err := w.sim.AddVolume(pvesim.Volume{VolID: "local:vztmpl/bb_1.0_amd64.tar.gz", Node: "pve1", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/lxc", made).text())
	before := w.call(w.gateway, "GET", ct+"/config")
	first := w.call(w.gateway, "DELETE", ct).text()
	open := w.requests()
	if len(open) != 1 {
		t.Fatalf("requests: %+v", open)
	}
	w.finished(w.host, w.call(w.host, "DELETE", ct).text())
	w.finished(w.gateway, w.call(w.gateway, "POST", "/nodes/pve1/lxc", made).text())
	if now := w.call(w.gateway, "GET", ct+"/config"); string(now.Data) != string(before.Data) {
		t.Fatalf("the containers differ:\n%s\n%s", before.Data, now.Data)
	}
	if left := w.requests(); len(left) != 0 {
		got := w.approved(open[0], first)
		t.Errorf("the first request is still open; approved, it ends with %q, and the second container is: %s",
			got, w.call(w.host, "GET", ct+"/config").Status)
	}
	if second := w.call(w.gateway, "DELETE", ct).text(); second == first || len(w.requests()) != 1 {
		t.Errorf("second destroy: got task %s, first was %s; %d requests", second, first, len(w.requests()))
	}
}

// A client can cancel its task, as with the web page's Stop button, and order again. If people withdraw the
// request, the client gets their reason each time.
func TestWithdrawnGatewayOrder(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	upid := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/tasks/"+upid); a.Status != "200 OK" || len(w.requests()) != 0 {
		t.Errorf("cancel the task: got %+v and %d requests", a, len(w.requests()))
	}
	if got := w.task(upid); got != "terraform@pve!tf withdrew the request" {
		t.Errorf("canceled task: got %q", got)
	}
	again := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105").text()
	if again == upid || w.task(again) != "running" {
		t.Errorf("second order: got task %s after %s, want a new one", again, upid)
	}
	w.withdrawAll()
	if got := w.task(again); got != "refused by anna: still needed" {
		t.Errorf("refused task: got %q", got)
	}
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); a.Status != "400 refused by anna: still needed" || len(w.requests()) != 0 {
		t.Errorf("after the refusal: got %s and %d requests", a.Status, len(w.requests()))
	}
}
