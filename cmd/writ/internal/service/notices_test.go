//go:build slow || long

package service

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/writ-pve/writ/adapters/webpage"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
)

const webhookSecret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

// verifyWebhook checks a signature with the official library. Like the servers of Node and Python, it decodes the id as
// Latin-1: Go's own server passes the bytes on, which would hide an id that isn't ASCII.
func verifyWebhook(t *testing.T, header http.Header, body []byte) {
	t.Helper()
	var id []rune
	for _, b := range []byte(header.Get("Webhook-Id")) {
		id = append(id, rune(b))
	}
	header.Set("Webhook-Id", string(id))
	verifier, err := standardwebhooks.NewWebhook(webhookSecret)
	if err == nil {
		err = verifier.Verify(body, header)
	}
	if err != nil {
		t.Errorf("webhook %q: %v", string(id), err)
	}
	// The mail's Message-ID is the same id and "@writ", which has the form of an address.
	if _, err := mail.ParseAddress("<" + string(id) + "@writ>"); err != nil || len(id) != len(string(id)) {
		t.Errorf("%q is no part of a Message-ID: %v", string(id), err)
	}
}

// Only people who can approve a request are notified of it. Others are notified when it has run.
func TestServiceSendsNotices(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		type message struct {
			to, kind, text, link string
		}
		got := make(chan message, 100)
		hooks := bubbletest.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				t.Error(err)
			}
			verifyWebhook(t, r.Header, body)
			var m struct {
				Type string `json:"type"`
				Data struct {
					Title   string            `json:"title"`
					Text    string            `json:"text"`
					Link    string            `json:"link"`
					Details map[string]string `json:"details"`
				} `json:"data"`
			}
			if err := json.Unmarshal(body, &m); err != nil {
				t.Errorf("%s: %v", body, err)
			}
			d := m.Data.Details
			if m.Type == "request.waiting" && (len(d["request"]) != 8 || d["asked_by"] != "agent" || d["by_agent"] != "false") {
				t.Errorf("got the details %q", d)
			}
			got <- message{strings.Trim(r.URL.Path, "/"), m.Type, m.Data.Title + "\n" + m.Data.Text, m.Data.Link}
		}))
		secret := writtest.File(t, "hook.secret", webhookSecret+"\n")
		c, bob := oneSignerSite(t, "WRIT_NOTIFY=["+
			"{name: bob, type: webhook, people: [bob], secret_file: "+secret+", url_file: "+writtest.File(t, "bob", hooks.URL+"/bob\n")+"},"+
			"{name: carol, type: webhook, people: [carol], secret_file: "+secret+", url_file: "+writtest.File(t,
			"carol", hooks.URL+"/carol\n")+"}]")
		c.Serve.URL = "https://writ.example.org"
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		next := func() message {
			t.Helper()
			select {
			case m := <-got:
				return m
			case <-time.After(time.Minute):
				t.Fatal("no notice for a minute")
				return message{}
			}
		}
		r, err := s.Desk.Make(t.Context(), request.Caller{Name: "agent"}, sitetest.Destroy105())
		if err != nil {
			t.Fatal(err)
		}
		m := next()
		if m.to != "bob" || m.kind != "request.waiting" || !strings.Contains(m.text, "Destroy web-3? No backup.") ||
			!strings.Contains(m.text, "writ approve "+string(r.Nonce[:8])) {
			t.Errorf("got %+v, want bob notified, with the command to approve", m)
		}
		if strings.Contains(m.text, string(r.Nonce)) {
			t.Error("the notice contains the whole nonce")
		}
		if want := "https://writ.example.org/#/request/" + string(r.Nonce); m.link != want {
			t.Errorf("link %s, want %s", m.link, want)
		}
		sitetest.Approve(t, s.Desk, bob, r)
		ends := map[string]string{}
		for range 2 {
			m := next()
			ends[m.to] = m.kind
			if want := "https://writ.example.org/#/op/" + string(r.Nonce); m.link != want {
				t.Errorf("link %s, want %s", m.link, want)
			}
		}
		if ends["bob"] != "op.succeeded" || ends["carol"] != "op.succeeded" {
			t.Errorf("got %v, want both notified of the success", ends)
		}
	})
}

func TestNoticesLinkToExistingViews(t *testing.T) {
	t.Parallel()
	files, err := webpage.Files()
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	files["/assets/app.js"].ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/assets/app.js", nil))
	_, views, _ := strings.Cut(w.Body.String(), "const views = {")
	views, _, _ = strings.Cut(views, "}")
	for _, view := range []string{" request,", " op,", " 'sign-in':"} {
		if !strings.Contains(views, view) {
			t.Errorf("app.js has no view%s it has%s", view, views)
		}
	}
}
