package service

import (
	"archive/zip"
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

// newLeaderAndStandby starts the leader "first" and a standby, both with a recycle bin and a web page.
func newLeaderAndStandby(t *testing.T) (w *gatewayWorld, standby *Service) {
	t.Helper()
	w, first, second := newReplicas(t)
	policy, err := os.ReadFile(first.Policy.Path)
	noError(t, err)
	policy = bytes.Replace(policy, []byte("on: {vmids: [100-9999]}"), []byte("on: {vmids: [100-9999]}, undo: 14d"), 1)
	password := writtest.File(t, "password", simcluster.AddServiceUser(w.sim)+"\n")
	for _, c := range []*config.Config{&first, &second} {
		c.Policy.Path, c.Serve.Web = filepath.Join(t.TempDir(), "policy.yaml"), true
		noError(t, os.WriteFile(c.Policy.Path, policy, 0o600))
		c.Host.Proxmox.User, c.Host.Proxmox.PasswordFile = simcluster.ServiceUser, password
		c.Store.EventStoreDB.Lease = config.Duration(time.Hour) // so that no heartbeat comes between two reads
	}
	w.conf = &first
	w.start()
	standby, err = startTest(t, &second)
	noError(t, err)
	t.Cleanup(func() { stopTest(t, standby) })
	w.until("the standby's first look at the ledger", func() bool { return standby.engine.Leadership().Leader != "" })
	return w, standby
}

// fillLedger records something of every kind that readers see, and returns the nonces of the requests and of a standing order.
func (w *gatewayWorld) fillLedger() (nonces []string) {
	t, desk := w.t, w.service.desk
	ask := func(class op.Class, vmid int) request.Request {
		guest := pvesim.Guest{
			Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), Disks: []string{"local-lvm:1"}, MACs: []string{""},
		}
		_, err := w.sim.AddGuest(guest)
		noError(t, err)
		w.sim.PowerGuest(vmid, class == op.GuestStop)
		intent := op.Intent{Class: class, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
		r, err := desk.Make(t.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: intent, Reason: "not needed"})
		noError(t, err)
		nonces = append(nonces, string(r.Nonce))
		return r
	}
	withdraw := func(by request.Caller, r request.Request) {
		_, err := desk.Withdraw(t.Context(), by, r.Nonce, "still needed")
		noError(t, err)
	}
	ask(op.GuestStop, 201) // waits for approval
	stop := ask(op.GuestStop, 202)
	w.sign(stop)
	w.service.engine.Wait(t.Context(), stop.Nonce)
	withdraw(request.Caller{Name: "alice"}, ask(op.GuestStop, 203))
	decliner := request.Caller{Name: "bob", Approves: true, ReadsAll: true}
	withdraw(decliner, ask(op.GuestStop, 204))
	ask(op.GuestDestroy, 205)         // in the recycle bin
	w.sign(ask(op.GuestDestroy, 206)) // there too, and approved
	w.sign(ask(op.GuestDestroy, 207))
	w.keep(207)
	w.allowOwn(3, op.GuestStop)
	orders, _, err := w.service.standingDesk.List(t.Context())
	noError(t, err)
	_, err = w.service.standingDesk.Freeze(t.Context(), "bob", "strange deletes")
	noError(t, err)
	return append(nonces, string(orders[0].Nonce))
}

// ownParts has what describes the instance itself or the moment of the call, by route. All else must be equal.
var ownParts = map[string]*regexp.Regexp{
	"/readyz":               regexp.MustCompile(`^\d+|"ready":\w+|"surveyed":"\w+"`),
	"/v1/recovery":          regexp.MustCompile(`"surveyed":\w+`),
	"/v1/status":            regexp.MustCompile(`,\{"kind":"standby"[^}]*\}`),
	"/v1/audit/changes":     regexp.MustCompile(`(?s)\n.*`), // each gateway keeps its own changes
	"/v1/audit/report":      regexp.MustCompile(`"changes":\{.*`),
	"/v1/audit/period":      regexp.MustCompile(`<dt>Gateway</dt>.*`),
	"/v1/session/challenge": regexp.MustCompile(`"challenge":"\w+"`),
	"/metrics":              regexp.MustCompile(`(?m)^writ_attention_entries\{kind="standby"\}.*\n`),
}

// ledgerMetrics are the metrics that don't describe the process.
var ledgerMetrics = regexp.MustCompile(`(?m)^writ_(attention_entries|ops_in_flight|ops_corrupt|requests_open|bin_guests|bin_bytes)\b.*\n`)

// pathsOf returns the calls that cover a route.
func pathsOf(t *testing.T, route string, nonces []string) (paths []string) {
	t.Helper()
	if strings.Contains(route, "{nonce}") {
		for _, n := range nonces {
			paths = append(paths, strings.Replace(route, "{nonce}", n, 1))
		}
		return paths
	}
	if route == "/v1/plan" {
		route += "?class=guest-destroy&type=qemu&vmid=206"
	}
	path := strings.NewReplacer("{vmid}", "206", "{person}", "bob", "{number}", "4719-0362").Replace(route)
	if strings.Contains(path, "{") {
		t.Fatalf("%s: give its parameter a value in pathsOf", route)
	}
	return []string{path}
}

// storyOf returns the status and body of a GET, without the instance's own parts.
func storyOf(t *testing.T, s *Service, route, path string) (story string, ok bool) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
	noError(t, err)
	resp, err := http.DefaultClient.Do(req)
	noError(t, err)
	defer resp.Body.Close()
	body := bodyOf(t, resp)
	if route == "/metrics" {
		body = strings.Join(ledgerMetrics.FindAllString(body, -1), "")
	}
	story = fmt.Sprint(resp.StatusCode, "\n", body)
	if own := ownParts[route]; own != nil {
		story = own.ReplaceAllString(story, "")
	}
	return story, resp.StatusCode == http.StatusOK
}

// bodyOf reads a response. It unpacks an archive, and reads a stream of events until that has caught up.
func bodyOf(t *testing.T, resp *http.Response) string {
	t.Helper()
	var text bytes.Buffer
	kind := resp.Header.Get("Content-Type")
	if kind == "text/event-stream" {
		for lines := bufio.NewScanner(resp.Body); lines.Scan() && lines.Text() != "event: caught-up"; {
			fmt.Fprintln(&text, lines.Text())
		}
		return text.String()
	}
	body, err := io.ReadAll(resp.Body)
	noError(t, err)
	if kind != "application/zip" {
		return string(body)
	}
	archive, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
	noError(t, err)
	for _, f := range archive.File {
		content, err := f.Open()
		noError(t, err)
		_, err = text.ReadFrom(content)
		noError(t, err)
	}
	return text.String()
}

// firstDifference returns both texts around the first byte that differs.
func firstDifference(ofLeader, ofStandby string) string {
	at := 0
	for at < min(len(ofLeader), len(ofStandby)) && ofLeader[at] == ofStandby[at] {
		at++
	}
	from := max(0, at-150)
	return fmt.Sprintf("leader:  %.400q\nstandby: %.400q", ofLeader[from:], ofStandby[from:])
}

// storyTries is how often two instances are compared before they count as different. Their views lag behind the ledger.
const storyTries = 200

func TestStandbyAnswersEveryGETAsTheLeader(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	w, standby := newLeaderAndStandby(t)
	nonces := w.fillLedger()
	routes := w.service.api.API.OpenAPI().Paths
	for _, route := range slices.Sorted(maps.Keys(routes)) {
		if routes[route].Get == nil {
			continue
		}
		answered := route == "/v1/passkeys/{person}/{number}" // only the instance that got a new passkey knows it
		for _, path := range pathsOf(t, route, nonces) {
			var want, got string
			tries := 0
			w.until("equal answers to "+path, func() bool {
				var ok bool
				want, ok = storyOf(t, w.service, route, path)
				got, _ = storyOf(t, standby, route, path)
				answered = answered || ok
				tries++
				return got == want || tries == storyTries
			})
			if got != want {
				t.Errorf("GET %s differs:\n%s", path, firstDifference(want, got))
			}
		}
		if !answered {
			t.Errorf("%s: no call has succeeded, so the comparison proves nothing; extend pathsOf or fillLedger", route)
		}
	}
}

func TestStandbyRefusalsNameTheLeader(t *testing.T) {
	t.Parallel()
	w, standby := newLeaderAndStandby(t)
	r, err := w.service.desk.Make(t.Context(), request.Caller{Name: "local"}, destroy105())
	noError(t, err)
	const reason, envelope = `{"reason": "a test"}`, `{"envelope": "e30="}`
	stop := `{"intent": {"class": "guest-stop", "target": {"guest": {"type": "qemu", "vmid": 911}}}, "reason": "a test"}`
	ofRequest := "/v1/requests/" + string(r.Nonce)
	for path, body := range map[string]string{
		"/v1/requests":                         stop,
		ofRequest + "/signatures":              `{"key": "SHA256:x", "signature": "AAAA"}`,
		ofRequest + "/withdraw":                reason,
		"/v1/bin/qemu/105/keep":                reason,
		"/v1/ops/" + string(r.Nonce) + "/void": reason,
		"/v1/standing":                         envelope,
		"/v1/freeze/end":                       envelope,
	} {
		if got := answerOf(t, standby, http.MethodPost, path, body); !strings.Contains(got, "the leader is first") {
			t.Errorf("POST %s: got %s", path, got)
		}
	}
	if _, err := standby.ReloadPolicy(t.Context()); err == nil || !strings.Contains(err.Error(), "the leader is first") {
		t.Errorf("a reload of the policy: got %v", err)
	}
	if got := standby.engine.Resolve(t.Context(), nil, "bob").Detail; !strings.Contains(got, "the leader is first") {
		t.Errorf("a resolution: got %s", got)
	}
	if got := w.call(standby.GatewayURL, http.MethodDelete, "/nodes/pve1/qemu/911"); !strings.Contains(got.Status, "the leader is first") {
		t.Errorf("the gateway: got %+v", got)
	}
}

func TestStandbyIsWellUnlessItsPolicyFileDiffers(t *testing.T) {
	t.Parallel()
	w, standby := newLeaderAndStandby(t)
	w.until("a standby that is well", func() bool {
		var status struct{ OK bool }
		noError(t, json.Unmarshal([]byte(answerOf(t, standby, http.MethodGet, "/v1/status", "")), &status))
		return status.OK
	})
	wantEntries(t, entriesOf(t, standby, attention.Standby), "the leader is first")

	policy, err := os.ReadFile(w.conf.Policy.Path)
	noError(t, err)
	noError(t, os.WriteFile(w.conf.Policy.Path, bytes.Replace(policy, []byte("14d"), []byte("15d"), 1), 0o600))
	_, err = w.service.ReloadPolicy(t.Context())
	noError(t, err)
	wantEntries(t, entriesOf(t, standby, attention.Policy), "is a version that was replaced. At a takeover, the ledger's policy stays")
	if got := answerOf(t, standby, http.MethodGet, "/v1/policy", ""); !strings.Contains(got, `"serial":2`) {
		t.Errorf("the standby doesn't show the new policy: %s", got)
	}
}

func TestStandbyShowsUnansweredRequestAsUnknownOutcome(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	got := recoveryqueue.Unanswered([]recoveryqueue.Item{
		{Nonce: viewtest.Nonce(1), State: op.StateLaunching, Since: now.Add(-time.Second)},
		{Nonce: viewtest.Nonce(2), State: op.StateLaunching, Since: now.Add(-time.Hour)},
		{Nonce: viewtest.Nonce(3), State: op.StateTaskRunning, Since: now.Add(-time.Hour)},
	}, now, "the leader is first")
	if len(got) != 1 || got[0].Nonce != viewtest.Nonce(2) || !strings.Contains(got[0].Detail, "the leader is first") {
		t.Errorf("got %+v, want only the old request", got)
	}
}

func TestStandbyListsUnknownOutcomeAsNeedingAttention(t *testing.T) {
	t.Parallel()
	w, _, second := newReplicas(t)
	store, err := ledger.Open(t.Context(), &second, slog.New(slog.DiscardHandler))
	noError(t, err)
	who := journal.Identity{Site: gate.Site{Agent: second.Agent}, Instance: "first"}
	_, err = leader.TakeOver(t.Context(), store, who, clock.System{})
	noError(t, err)
	lost := viewtest.NewStory(t, store, viewtest.Nonce(1)).At(clock.System{}.Now().Add(-time.Hour))
	lost.Started()
	lost.Launching()
	noError(t, store.Close())
	second.Store.EventStoreDB.Lease = config.Duration(time.Hour)
	w.conf = &second
	w.service, err = startTest(t, &second)
	noError(t, err)
	w.until("the unknown outcome", func() bool { return len(entriesOf(t, w.service, attention.Outcome)) == 1 })
}
