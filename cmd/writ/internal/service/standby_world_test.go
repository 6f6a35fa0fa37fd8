//go:build slow || long

package service_test

import (
	"archive/zip"
	"bufio"
	"bytes"
	"context"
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

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/viewtest"
)

// newLeaderAndStandby starts the leader "first" and a standby, both with a recycle bin and a web page.
func newLeaderAndStandby(t *testing.T) (w *servicetest.World, standby *service.Service) {
	t.Helper()
	w, second := newLeader(t)
	standby, err := servicetest.Start(t, second)
	sitetest.NoError(t, err)
	t.Cleanup(func() { sitetest.Stop(t, standby) })
	return w, standby
}

// newLeader is newLeaderAndStandby, but only returns the standby's configuration.
func newLeader(t *testing.T) (w *servicetest.World, standby *config.Config) {
	t.Helper()
	w, first, second := servicetest.NewReplicas(t)
	policy, err := os.ReadFile(first.Policy.Path)
	sitetest.NoError(t, err)
	policy = bytes.Replace(policy, []byte("on: {vmids: [100-9999]}"), []byte("on: {vmids: [100-9999]}, undo: 14d"), 1)
	password := writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	for _, c := range []*config.Config{&first, &second} {
		c.Policy.Path, c.Serve.Web = filepath.Join(t.TempDir(), "policy.yaml"), true
		sitetest.NoError(t, os.WriteFile(c.Policy.Path, policy, 0o600))
		c.Host.Proxmox.User, c.Host.Proxmox.PasswordFile = simcluster.ServiceUser, password
		c.Store.EventStoreDB.Lease = config.Duration(time.Hour) // so that no heartbeat comes between two reads
	}
	w.Conf = &first
	w.Start()
	return w, &second
}

// ownParts has what describes the instance itself or the moment of the call, by route. All else must be equal.
var ownParts = map[string]*regexp.Regexp{
	"/readyz":               regexp.MustCompile(`^\d+|"ready":\w+|"surveyed":"\w+"`),
	"/leaderz":              regexp.MustCompile(`(?s).*`),
	"/v1/activity":          regexp.MustCompile(`instance \w+ are missing`),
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
	route = strings.Replace(route, "/orders/{id}", "/orders/{nonce}", 1)
	if strings.Contains(route, "{nonce}") {
		for _, n := range nonces {
			paths = append(paths, strings.Replace(route, "{nonce}", n, 1))
		}
		return paths
	}
	route += map[string]string{
		"/v1/plan": "?class=guest-destroy&type=qemu&vmid=206", "/v1/stories": "?guest=206", "/v1/audit/guest": "?guest=206",
		"/v1/backups": "?vmid=206", "/v1/orders/declinable": "?guest=206", "/v1/orders": "?id=" + strings.Join(nonces, ","),
		"/v1/storages": "?node=pve1",
	}[route]
	path := strings.NewReplacer("{vmid}", "206", "{person}", "bob", "{number}", "4719-0362").Replace(route)
	if strings.Contains(path, "{") {
		t.Fatalf("%s: give its parameter a value in pathsOf", route)
	}
	return []string{path}
}

// storyOf returns the status and body of a GET, without the instance's own parts.
func storyOf(t *testing.T, s *service.Service, route, path string) (story string, ok bool) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
	sitetest.NoError(t, err)
	resp, err := writtest.Client.Do(req)
	sitetest.NoError(t, err)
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
	sitetest.NoError(t, err)
	if kind != "application/zip" {
		return string(body)
	}
	archive, err := zip.NewReader(bytes.NewReader(body), int64(len(body)))
	sitetest.NoError(t, err)
	for _, f := range archive.File {
		content, err := f.Open()
		sitetest.NoError(t, err)
		_, err = text.ReadFrom(content)
		sitetest.NoError(t, err)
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
	bubbletest.Run(t, func(t *testing.T) {
		w, standby := newLeaderAndStandby(t)
		nonces := w.FillLedger()
		routes := w.Service.API().API.OpenAPI().Paths
		for _, route := range slices.Sorted(maps.Keys(routes)) {
			if routes[route].Get == nil {
				continue
			}
			answered := route == "/v1/passkeys/{person}/{number}" // only the instance that got a new passkey knows it
			for _, path := range pathsOf(t, route, nonces) {
				var want, got string
				tries := 0
				w.Until("equal answers to "+path, func() bool {
					var ok bool
					want, ok = storyOf(t, w.Service, route, path)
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
	})
}

// delayTakeovers makes the bubble's database take a second to record a takeover.
func delayTakeovers(t *testing.T) {
	t.Helper()
	open := ledger.OpenDatabase
	t.Cleanup(func() { ledger.OpenDatabase = open })

	ledger.OpenDatabase = func(ctx context.Context, o esdb.Options) (ledger.Database, error) {
		db, err := open(ctx, o)
		db.(bubbletest.Database).Before = func(call storetest.AppendCall) {
			if call.Events[0].Type == op.TypeTookOver {
				_ = clock.System{}.Wait(t.Context(), time.Second)
			}
		}
		return db, err
	}
}

func TestOnlyInstanceOnDatabaseAcceptsRequestRightAfterStart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, only, _ := servicetest.NewReplicas(t)
		w.Conf = &only
		delayTakeovers(t)

		for range 2 { // on a new ledger, and after a clean stop
			sitetest.NoError(t, w.TryStart())
			_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "local"}, sitetest.Destroy105())
			sitetest.NoError(t, err)
			w.Stop()
		}
	})
}

func TestFailedStartAppendsNothingAndLetsNextOneLeadAtOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, only, _ := servicetest.NewReplicas(t)
		onBusyPort := only
		onBusyPort.Listen = bubbletest.Serve(t, http.NotFoundHandler()).Listener.Addr().String()
		if _, err := servicetest.Start(t, &onBusyPort); err == nil || !strings.Contains(err.Error(), "listen") {
			t.Fatalf("got %v, want an error about the port", err)
		}
		if types := typesOn(t, openLedger(t, &only)); len(types) > 0 {
			t.Errorf("the failed start has appended %v", types)
		}

		w.Conf = &only
		sitetest.NoError(t, w.TryStart())
		if status := w.Service.Engine.Leadership(); !status.Leads {
			t.Errorf("got %+v, want a leader", status)
		}
	})
}

func TestStandbyRefusalsNameTheLeader(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, standby := newLeaderAndStandby(t)
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "local"}, sitetest.Destroy105())
		sitetest.NoError(t, err)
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
			if got := service.AnswerOf(t, standby, http.MethodPost, path, body); !strings.Contains(got, "the leader is first") {
				t.Errorf("POST %s: got %s", path, got)
			}
		}
		if _, err := standby.ReloadPolicy(t.Context()); err == nil || !strings.Contains(err.Error(), "the leader is first") {
			t.Errorf("a reload of the policy: got %v", err)
		}
		if got := standby.Engine.Resolve(t.Context(), nil, "bob").Detail; !strings.Contains(got, "the leader is first") {
			t.Errorf("a resolution: got %s", got)
		}
		if got := w.Call(standby.GatewayURL, http.MethodDelete, "/nodes/pve1/qemu/911"); !strings.Contains(got.Status, "the leader is first") {
			t.Errorf("the gateway: got %+v", got)
		}
	})
}

func TestStandbyIsWellUnlessItsPolicyFileDiffers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, standby := newLeaderAndStandby(t)
		w.Until("a standby that is well", func() bool {
			var status struct{ OK bool }
			sitetest.NoError(t, json.Unmarshal([]byte(service.AnswerOf(t, standby, http.MethodGet, "/v1/status", "")), &status))
			return status.OK
		})
		service.WantEntries(t, service.EntriesOf(t, standby, attention.Standby), "the leader is first")

		policy, err := os.ReadFile(w.Conf.Policy.Path)
		sitetest.NoError(t, err)
		sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, bytes.Replace(policy, []byte("14d"), []byte("15d"), 1), 0o600))
		_, err = w.Service.ReloadPolicy(t.Context())
		sitetest.NoError(t, err)
		service.WantEntries(t, service.EntriesOf(t, standby, attention.Policy),
			"is a version that was replaced. At a takeover, the ledger's policy stays")
		if got := service.AnswerOf(t, standby, http.MethodGet, "/v1/policy", ""); !strings.Contains(got, `"serial":2`) {
			t.Errorf("the standby doesn't show the new policy: %s", got)
		}
	})
}

func TestStandbyListsUnknownOutcomeAsNeedingAttention(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, _, second := servicetest.NewReplicas(t)
		store, err := ledger.Open(t.Context(), &second, slog.New(slog.DiscardHandler))
		sitetest.NoError(t, err)
		who := journal.Identity{Site: gate.Site{Agent: second.Agent}, Instance: "first"}
		_, err = leader.TakeOver(t.Context(), store, who, clock.System{})
		sitetest.NoError(t, err)
		lost := viewtest.NewStory(t, store, viewtest.Nonce(1)).At(clock.System{}.Now().Add(-time.Hour))
		lost.Started()
		lost.Launching()
		sitetest.NoError(t, store.Close())
		second.Store.EventStoreDB.Lease = config.Duration(time.Hour)
		w.Conf = &second
		w.Service, err = servicetest.Start(t, &second)
		sitetest.NoError(t, err)
		w.Until("the unknown outcome", func() bool { return len(service.EntriesOf(t, w.Service, attention.Outcome)) == 1 })
	})
}
