package notify_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/writ-pve/writ/adapters/notify"
	"github.com/writ-pve/writ/domain/notice"
)

const secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

func sample() notice.Notice {
	return notice.Notice{
		ID: "request-6f1c9a0e.waiting", Kind: notice.RequestWaiting, At: time.Date(2026, 12, 22, 9, 30, 0, 0, time.UTC),
		Title: "alice asks to destroy web-3", Text: "Reason: <!channel> @everyone [sign](https://evil.example) & more",
		Link: "https://writ.example.org/#/requests/6f1c9a0e", Details: map[string]string{"guest": "qemu/105"},
	}
}

// A received is a request that a server got.
type received struct {
	path, body string
	header     http.Header
}

// listen starts a server that answers with a status. Got returns the next request.
func listen(t *testing.T, status int) (address string, got func() received) {
	t.Helper()
	all := make(chan received, 10)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		all <- received{r.URL.Path, string(body), r.Header}
		if status/100 == 3 {
			w.Header().Set("Location", "/elsewhere")
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "said\nthe server")
	}))
	t.Cleanup(s.Close)
	return s.URL, func() received {
		t.Helper()
		select {
		case r := <-all:
			return r
		default:
			t.Fatal("nothing was sent")
			return received{}
		}
	}
}

func must[T any](t *testing.T) func(T, error) T {
	t.Helper()
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func TestWebhookSignaturesFollowTheStandard(t *testing.T) {
	address, got := listen(t, http.StatusNoContent)
	target := must[notice.Target](t)(notify.Webhook(address+"/hook", secret, nil, time.Now))
	verifier := must[*standardwebhooks.Webhook](t)(standardwebhooks.NewWebhook(secret))
	for range 2 {
		if err := target.Send(t.Context(), sample()); err != nil {
			t.Fatal(err)
		}
		r := got()
		if err := verifier.Verify([]byte(r.body), r.header); err != nil {
			t.Errorf("the signature is invalid: %v", err)
		}
		if id := r.header.Get("Webhook-Id"); id != sample().ID {
			t.Errorf("got id %q, want the notice's", id)
		}
		want := `{"type":"request.waiting","timestamp":"2026-12-22T09:30:00Z","data":{"title":"alice asks to destroy web-3",` +
			`"text":"Reason: <!channel> @everyone [sign](https://evil.example) & more","link":"https://writ.example.org/#/requests/6f1c9a0e",` +
			`"urgent":true,"details":{"guest":"qemu/105"}}}`
		if r.body != want {
			t.Errorf("got  %s\nwant %s", r.body, want)
		}
	}
}

func TestNtfy(t *testing.T) {
	address, got := listen(t, http.StatusOK)
	target := must[notice.Target](t)(notify.Ntfy(address+"/writ-alerts", "tk_secret\n", nil))
	if err := target.Send(t.Context(), sample()); err != nil {
		t.Fatal(err)
	}
	r := got()
	var body map[string]any
	if err := json.Unmarshal([]byte(r.body), &body); err != nil {
		t.Fatal(err)
	}
	if r.path != "/" || body["topic"] != "writ-alerts" || body["priority"] != 4.0 ||
		body["click"] != sample().Link || body["title"] != sample().Title {
		t.Errorf("got %s with %s", r.path, r.body)
	}
	if got, want := r.header.Get("Authorization"), "Bearer tk_secret"; got != want {
		t.Errorf("got authorization %q, want %q", got, want)
	}
	for _, address := range []string{"https://ntfy.example.org", "https://ntfy.example.org/a/b", "ntfy.example.org/a"} {
		if _, err := notify.Ntfy(address, "", nil); err == nil {
			t.Errorf("%s was accepted as the address of a topic", address)
		}
	}
}

func TestSlackMessagesHaveNoForeignLinksOrMentions(t *testing.T) {
	address, got := listen(t, http.StatusOK)
	target := must[notice.Target](t)(notify.Slack(address, nil))
	if err := target.Send(t.Context(), sample()); err != nil {
		t.Fatal(err)
	}
	var body struct {
		Text string `json:"text"`
	}
	if err := json.Unmarshal([]byte(got().body), &body); err != nil {
		t.Fatal(err)
	}
	for _, live := range []string{"<!", "@everyone", "](https://evil"} {
		if strings.Contains(body.Text, live) {
			t.Errorf("%q is active in %q", live, body.Text)
		}
	}
	if link := "<" + sample().Link + ">"; !strings.HasSuffix(body.Text, link) {
		t.Errorf("got %q, want it to end with %s", body.Text, link)
	}
}

func TestStatusesOfATarget(t *testing.T) {
	for status, x := range map[int]struct{ accepted, refused bool }{
		http.StatusOK: {accepted: true}, http.StatusAccepted: {accepted: true},
		http.StatusBadRequest: {refused: true}, http.StatusRequestEntityTooLarge: {refused: true},
		// These may succeed later.
		http.StatusUnauthorized: {}, http.StatusNotFound: {}, http.StatusTooManyRequests: {}, http.StatusBadGateway: {},
		http.StatusFound: {}, http.StatusTemporaryRedirect: {},
	} {
		address, got := listen(t, status)
		target := must[notice.Target](t)(notify.Slack(address+"/services/SECRET", nil))
		err := target.Send(t.Context(), sample())
		got()
		var refused *notice.RefusedError
		if (err == nil) != x.accepted || errors.As(err, &refused) != x.refused {
			t.Errorf("%d: got %v", status, err)
		}
		if err != nil && (strings.Contains(err.Error(), "SECRET") || strings.Contains(err.Error(), "\n")) {
			t.Errorf("%d: got %q, want one line without the address", status, err)
		}
	}
}

func TestUnreachableTarget(t *testing.T) {
	s := httptest.NewServer(http.NotFoundHandler())
	address := s.URL
	s.Close()
	target := must[notice.Target](t)(notify.Slack(address+"/services/SECRET", nil))
	if err := target.Send(t.Context(), sample()); err == nil || strings.Contains(err.Error(), "SECRET") {
		t.Errorf("got %v, want an error that does not show the address", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := target.Send(ctx, sample()); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}

// strict starts a server that refuses what accepts rejects, and returns the last accepted body.
func strict(t *testing.T, accepts func(path string, body []byte) bool) (address string, last func() string) {
	t.Helper()
	var accepted atomic.Value
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || !accepts(r.URL.Path, body) {
			http.Error(w, "too long", http.StatusBadRequest)
			return
		}
		accepted.Store(string(body))
	}))
	t.Cleanup(s.Close)
	return s.URL, func() string { s, _ := accepted.Load().(string); return s }
}

func TestLongNoticesKeepRemedyAndLink(t *testing.T) {
	const remedy = "Look at it and sign: writ approve 6f1c9a0e"
	chat := func(most int) func(string, []byte) bool {
		return func(_ string, body []byte) bool {
			var m struct{ Text string }
			return json.Unmarshal(body, &m) == nil && utf8.RuneCountInString(m.Text) <= most
		}
	}
	ntfy := func(_ string, body []byte) bool {
		var m struct{ Title, Message string }
		return len(body) <= 8192 && json.Unmarshal(body, &m) == nil && len(m.Message) < 4096 && len(m.Title) <= 1024
	}
	for name, x := range map[string]struct {
		accepts func(string, []byte) bool
		target  func(address string) (notice.Target, error)
		least   int // bytes that it should use
	}{
		"ntfy":    {ntfy, func(a string) (notice.Target, error) { return notify.Ntfy(a+"/alerts", "", nil) }, 3000},
		"Discord": {chat(2000), func(a string) (notice.Target, error) { return notify.Slack(a+"/api/webhooks/1/SECRET/slack", nil) }, 1500},
		"Slack":   {chat(4000), func(a string) (notice.Target, error) { return notify.Slack(a+"/services/SECRET", nil) }, 3000},
	} {
		for _, item := range []string{"local-lvm:vm-105-disk-0, ", "„täglich“ <&>, ", `"\"` + "\n"} {
			address, last := strict(t, x.accepts)
			n := sample()
			n.Title = "alice asks to destroy " + strings.Repeat("web-3 ", 300)
			n.Text = "It can't run yet: " + strings.Repeat(item, 1000) + "\n" + remedy
			if err := must[notice.Target](t)(x.target(address)).Send(t.Context(), n); err != nil {
				t.Errorf("%s, %q: %v", name, item, err)
				continue
			}
			got := last()
			for _, part := range []string{"alice asks", "It can't run yet", remedy, n.Link} {
				if !strings.Contains(got, part) {
					t.Errorf("%s, %q: %q is missing in %s", name, item, part, got)
				}
			}
			if len(got) < x.least {
				t.Errorf("%s, %q: got %d bytes, want more of the text", name, item, len(got))
			}
		}
	}
}

func TestRetryAfter(t *testing.T) {
	for header, want := range map[string]time.Duration{
		"120": 2 * time.Minute, "1": time.Second, time.Now().Add(time.Hour).UTC().Format(http.TimeFormat): time.Hour,
		"": 0, "soon": 0, "-5": 0, time.Now().Add(-time.Hour).UTC().Format(http.TimeFormat): 0,
	} {
		for _, status := range []int{http.StatusTooManyRequests, http.StatusServiceUnavailable} {
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", header)
				w.WriteHeader(status)
			}))
			err := must[notice.Target](t)(notify.Slack(s.URL, nil)).Send(t.Context(), sample())
			s.Close()
			var later *notice.LaterError
			got := time.Duration(0)
			if errors.As(err, &later) {
				got = later.Wait
			}
			if err == nil || got > want || got < want-time.Minute {
				t.Errorf("%d, Retry-After %q: got %v (%v), want %v", status, header, got, err, want)
			}
		}
	}
}

func TestCallerReasonPushesNoWarningOutOfChat(t *testing.T) {
	own := strings.Repeat("It asked for this. ", 25) + "CAREFUL: web-3 was kept by bob. " + strings.Repeat("Lift that. ", 15)
	rest := strings.Repeat("A job may prune its backups. ", 14)
	for claim, shown := range map[string]string{"INV-17": "INV-17", strings.Repeat("&", 200): "…"} {
		address, got := listen(t, http.StatusOK)
		n := sample()
		n.Text = `billing says: “` + own + `The caller says: "` + claim + "\"”\n" + rest
		if err := must[notice.Target](t)(notify.Slack(address+"/slack", nil)).Send(t.Context(), n); err != nil {
			t.Fatal(err)
		}

		if body := got().body; !strings.Contains(body, own) || !strings.Contains(body, rest) || !strings.Contains(body, shown) {
			t.Errorf("got %s, want all of writ's words, and the claim %s", body, shown)
		}
	}
}

func TestRetryAfterOfDiscordDependsOnVersion(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1500")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer s.Close()
	for api, unit := range map[string]time.Duration{"/api": time.Millisecond, "/api/v10": time.Second} {
		err := must[notice.Target](t)(notify.Slack(s.URL+api+"/webhooks/1/token/slack", nil)).Send(t.Context(), sample())
		if later, ok := errors.AsType[*notice.LaterError](err); !ok || later.Wait != 1500*unit {
			t.Errorf("%s: got %#v", api, err)
		}
	}
}

func TestNothingIsSentAfterGone(t *testing.T) {
	for name, make := range map[string]func(address string) (notice.Target, error){
		"webhook": func(a string) (notice.Target, error) { return notify.Webhook(a, secret, nil, time.Now) },
		"slack":   func(a string) (notice.Target, error) { return notify.Slack(a, nil) },
		"ntfy":    func(a string) (notice.Target, error) { return notify.Ntfy(a+"/alerts", "", nil) },
	} {
		var requests atomic.Int64
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(http.StatusGone)
		}))
		target := must[notice.Target](t)(make(s.URL))
		for range 3 {
			var refused *notice.RefusedError
			if err := target.Send(t.Context(), sample()); !errors.As(err, &refused) {
				t.Errorf("%s: got %v, want a refusal", name, err)
			}
		}
		s.Close()
		if n := requests.Load(); n != 1 {
			t.Errorf("%s: got %d requests, want 1", name, n)
		}
	}
}
