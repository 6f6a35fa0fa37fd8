package client_test

import (
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/exampletest"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	m.Run()
}

func TestSignRejectsDocumentThatWasNotRequested(t *testing.T) {
	defer exampletest.Serve()()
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
	defer exampletest.Serve()()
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

var stopping = reply{503, "application/problem+json", `{"status":503,"reason":"stopping"}`}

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
		waiting := reply{200, "application/json", `{"phase":"waiting","version":"1"}`}
		ended := reply{200, "application/json", `{"phase":"ended","outcome":"succeeded","version":"2"}`}
		c, _ := scripted(waiting, stopping, reply{}, reply{502, "text/html", ""}, waiting, ended)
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
