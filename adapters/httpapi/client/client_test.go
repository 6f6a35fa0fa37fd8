//go:build slow || long

package client_test

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/exampletb"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	m.Run()
}

var destroyWeb1 = op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}}

// serve starts a service, sets WRIT_URL, and changes to a folder with robot.pem and web-1.writ. It runs the named writs.
func serve(writs ...string) (stop func()) {
	t := new(exampletb.T)
	site := inprocesstest.New(t)
	t.Chdir(filepath.Dir(site.Config))
	t.Check(os.WriteFile("web-1.writ", site.Sign(destroyWeb1), 0o600))
	service := site.Open(inprocess.Options{Listen: true})
	for _, name := range writs {
		must(service.RunSignedJob(context.Background(), must(os.ReadFile(name))))
	}
	t.Check(os.Setenv("WRIT_URL", service.URL()))
	t.Cleanup(func() { t.Check(os.Unsetenv("WRIT_URL")) })
	return t.End
}

func TestSignRejectsDocumentThatWasNotRequested(t *testing.T) {
	defer serve()()
	c, key := client.Client{URL: os.Getenv("WRIT_URL")}, must(client.ReadKey("robot.pem"))
	made := must(c.Request(t.Context(), client.Removal("qemu", 100, "web-1", "retired")))
	for field, change := range map[string]func(*client.Request){
		"class":  func(r *client.Request) { r.Intent.Class = op.GuestStop },
		"target": func(r *client.Request) { r.Intent.Target.Guest.VMID = 101 },
		"params": func(r *client.Request) { r.Intent.Params.Purge = new(true) },
		"expect": func(r *client.Request) { r.Expect.Name = "db-1" },
	} {
		want := client.Removal("qemu", 100, "web-1", "retired")
		change(&want)
		if _, err := c.Sign(t.Context(), made, want, key); err == nil || !strings.HasPrefix(err.Error(), field+":") {
			t.Errorf("got %v, want an error about %s", err, field)
		}
	}
	if got := must(c.Order(t.Context(), made.Nonce, "")); !got.LacksApprovals() {
		t.Errorf("got %+v, want it unsigned", got)
	}
}

func TestRequestWithKeyIsMadeOnce(t *testing.T) {
	defer serve()()
	c, removal := client.Client{URL: os.Getenv("WRIT_URL") + "/"}, client.Removal("qemu", 100, "web-1", "retired")
	removal.Key = "run-7"
	if first, second := must(c.Request(t.Context(), removal)), must(c.Request(t.Context(), removal)); first.Nonce != second.Nonce {
		t.Errorf("got the requests %s and %s, want one", first.Nonce, second.Nonce)
	}
	removal.Reason = "another"
	if _, err := c.Request(t.Context(), removal); !errors.As(err, new(*route.Problem)) {
		t.Errorf("another body with the same key: got %v, want a problem", err)
	}
}

func TestReadKeyReadsOpenSSHFormat(t *testing.T) {
	text := string(pem.EncodeToMemory(must(ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), ""))))
	saved := writtest.File(t, "key", "\ufeff"+strings.ReplaceAll(text, "\n", "\r\n"))
	if got := must(client.ReadKey(saved)).Key().Format; got != signedop.SSH {
		t.Errorf("got the format %s, want ssh", got)
	}
}

// A script answers each call with its next reply.
type script struct {
	replies []reply
	calls   []*http.Request
}

// The zero reply is a lost connection.
type reply struct {
	status     int
	kind, body string
}

var (
	stopping      = reply{503, "application/problem+json", `{"status":503,"reason":"stopping"}`}
	noRoute       = reply{404, "text/plain", "404 page not found"}
	proxysProblem = reply{404, "application/problem+json", `{"status":404}`}
	waiting       = reply{200, "application/json", `{"phase":"waiting","version":"1"}`}
	ended         = reply{200, "application/json", `{"phase":"ended","outcome":"succeeded","version":"2"}`}
)

func (s *script) Do(req *http.Request) (*http.Response, error) {
	r := s.replies[len(s.calls)]
	s.calls = append(s.calls, req)
	if r.status == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	return &http.Response{StatusCode: r.status, Header: http.Header{"Content-Type": {r.kind}}, Body: io.NopCloser(strings.NewReader(r.body))}, nil
}

func scripted(replies ...reply) (*client.Client, *script) {
	s := &script{replies: replies}
	return &client.Client{URL: "http://writ.invalid", Token: "token\n", HTTP: s}, s
}

func TestChangeIsSentOnce(t *testing.T) {
	for _, r := range []reply{{}, stopping, {200, "text/html", "{}"}} {
		c, s := scripted(r, r)
		if _, err := c.Request(t.Context(), client.Request{}); err == nil || len(s.calls) != 1 {
			t.Errorf("%v: got %d calls and error %v, want one call that fails", r, len(s.calls), err)
		}
		if got := s.calls[0].Header.Get("Authorization"); got != "Bearer token" {
			t.Errorf("got the authorization %q", got)
		}
	}
}

func TestWaitSurvivesRestartButNotWrongAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scripted(waiting, stopping, reply{}, reply{502, "text/html", ""}, noRoute, proxysProblem, waiting, ended)
		seen := ""
		if _, err := c.Wait(t.Context(), "n", func(o requests.Order) { seen += o.Version }); err != nil || seen != "12" {
			t.Errorf("got the versions %q and error %v, want 1 and 2", seen, err)
		}
		c, _ = scripted(reply{}, ended)
		if _, err := c.Wait(t.Context(), "n", nil); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %v, want the first call's error", err)
		}
	})
}

func TestEventsResumeAndTolerateNewerService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, s := scripted(
			reply{200, "text/event-stream", "id: 1\ndata: " + `{"type":"OpStarted","data":{"new":1}}` + "\n\nid: 2\n\nid: 3\ndata: {"},
			stopping,
			noRoute,
			reply{200, "text/event-stream", "id: 3\ndata: " + `{"type":"New","data":{}}` + "\n\nevent: end\ndata: " + `{"status":412}` + "\n\n"},
		)
		var got []string
		for e, err := range c.Events(t.Context(), client.EventQuery{}) {
			got = append(got, fmt.Sprintf("%s %T %T", e.Type, e.Value, err))
		}
		if want := []string{"OpStarted *op.Started <nil>", "New <nil> <nil>", " <nil> *route.Problem"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := s.calls[2].Header.Get("Last-Event-ID"); got != "2" {
			t.Errorf("it resumed after %q, want the heartbeat's cursor", got)
		}
	})
}

func TestWaitEndsIfRetryCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, replies := range [][]reply{
			{noRoute, ended},
			{waiting, {404, stopping.kind, `{"status":404,"reason":"not-found"}`}, ended},
			{waiting, {503, stopping.kind, `{"status":503,"reason":"unavailable","damaged":true}`}, ended},
		} {
			c, _ := scripted(replies...)
			c.OnRetry = func(error, time.Duration) error { return nil }
			if _, err := c.Wait(t.Context(), "n", nil); err == nil {
				t.Errorf("it went on after %v", replies)
			}
		}
	})
}

func TestWaitObeysRetryAfter(t *testing.T) {
	for _, busy := range []reply{stopping, {429, "text/html", ""}} {
		for _, header := range []string{"90", "Sat, 01 Jan 2000 00:01:30 GMT"} { // a bubble begins at midnight
			synctest.Test(t, func(t *testing.T) {
				c, s := scripted(waiting, busy, ended)
				c.HTTP = doer(func(req *http.Request) (*http.Response, error) {
					resp, err := s.Do(req)
					resp.Header.Set("Retry-After", header)
					return resp, err
				})
				began := time.Now()
				if _, err := c.Wait(t.Context(), "n", nil); err != nil || time.Since(began) != 90*time.Second {
					t.Errorf("%d with %s: got %v after %s", busy.status, header, err, time.Since(began))
				}
			})
		}
	}
}

func TestRedirectIsAnError(t *testing.T) {
	var followed atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/moved" {
			http.Redirect(w, r, "/moved", http.StatusMovedPermanently)
			return
		}
		followed.Store(true)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, "{}")
	}))
	defer proxy.Close()
	own := proxy.Client()
	for _, c := range []client.Client{{}, {HTTP: own}, {HTTP: doer(own.Do)}} {
		c.URL = proxy.URL
		_, err := c.Request(t.Context(), client.Request{})
		if _, isWrapped := c.HTTP.(doer); err == nil || followed.Load() != isWrapped {
			t.Errorf("%T: got %v; followed: %v", c.HTTP, err, followed.Load())
		}
	}
}

func TestClientLimitsWhatItReads(t *testing.T) {
	huge := strings.Repeat("data: "+strings.Repeat("x", 1<<10)+"\n", 17<<10)
	c, _ := scripted(reply{200, "application/json", huge}, reply{200, "text/event-stream", huge})
	errs := make(map[string]error)
	_, errs["key"] = client.ReadKey(writtest.File(t, "key", huge[:1<<20]))
	_, errs["writ"] = c.Submit(t.Context(), []byte(huge), 0)
	_, errs["answer"] = c.Status(t.Context())
	for _, err := range c.Events(t.Context(), client.EventQuery{}) {
		errs["event"] = err
	}
	c.Token = huge
	_, errs["token"] = c.Status(t.Context())
	for what, err := range errs {
		if err == nil || !strings.Contains(err.Error(), " bytes") {
			t.Errorf("%s: got %v, want the limit", what, err)
		}
	}
}

func TestOrdersAnswersEachIDInItsPlace(t *testing.T) {
	defer serve()()
	c := client.Client{URL: os.Getenv("WRIT_URL")}
	made := must(c.Request(t.Context(), client.Removal("qemu", 100, "web-1", "retired")))

	ids := []string{strings.Repeat("0", 32), "", made.Nonce + "," + made.Nonce, made.Nonce}
	got := must(c.Orders(t.Context(), ids...))
	for i, status := range []int{http.StatusNotFound, http.StatusUnprocessableEntity, http.StatusUnprocessableEntity} {
		if got[i].ID != ids[i] || got[i].Problem == nil || got[i].Problem.Status != status {
			t.Errorf("%q: got %+v, want the status %d", ids[i], got[i], status)
		}
	}
	if last := got[3].Order; last == nil || string(last.Nonce) != made.Nonce {
		t.Errorf("got %+v, want the request's status", got[3])
	}
}
