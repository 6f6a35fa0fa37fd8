//go:build slow || long

package browser

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// Browsers send a cookie to every port of a host. So a page at another port is the most dangerous
// foreign page: it is same-site, and its requests carry the person's cookie.
func TestAPageElsewhereGetsNothing(t *testing.T) {
	s := startSite(t, emptyPolicy, "alice")
	p := s.signsIn("alice")
	var cookies string
	elsewhere := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cookies = r.Header.Get("Cookie")
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte("<p>elsewhere"))
	}))
	defer elsewhere.Close()
	p.do("go elsewhere", chromedp.Navigate(strings.Replace(elsewhere.URL, "127.0.0.1", "localhost", 1)))
	p.sees("elsewhere")
	if !strings.HasPrefix(cookies, "writ-") {
		t.Errorf("the other port got the cookies %q: this test shows nothing without alice's", cookies)
	}
	for _, ask := range []string{
		`fetch("` + s.url + `/v1/session", {credentials: "include"})`,
		`fetch("` + s.url + `/v1/session", {credentials: "include", method: "DELETE"})`,
		`fetch("` + s.url + `/v1/requests", {credentials: "include", method: "POST", headers: {"Content-Type": "application/json"}, body: "{}"})`,
	} {
		if got := get[string](p, ask+`.then(() => "an answer", () => "nothing")`); got != "nothing" {
			t.Errorf("%s got %s", ask, got)
		}
	}
	// What a page may send without asking first: the service turns it away, and alice stays signed in.
	get[string](p, `fetch("`+s.url+
		`/v1/session", {credentials: "include", mode: "no-cors", method: "POST", body: "{}"}).then(() => "sent", () => "not sent")`)
	p.open("/")
	p.sees("alice", "No one can approve")

	// The browser logs why it blocked the other page.
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = slices.DeleteFunc(p.faults, func(f string) bool {
		return strings.Contains(f, "blocked by CORS policy") || strings.Contains(f, "net::ERR_FAILED")
	})
}
