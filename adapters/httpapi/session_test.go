package httpapi_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

const (
	linkSecret = "writ_the-secret-of-a-link"
	ownPage    = "http://127.0.0.1:7420" // where the requests of these tests are addressed
)

// withLink lets alice sign in with a link that was made a while ago.
func withLink(age time.Duration, scopes ...route.Scope) func(*httpapi.Config) {
	return func(c *httpapi.Config) {
		c.Callers.Tokens = append(c.Callers.Tokens, route.Token{
			Name: "alice", Owner: "alice", Scopes: scopes,
			Links: []route.Link{{SHA256: op.DigestOf([]byte(linkSecret)), Made: time.Now().Add(-age)}},
		})
	}
}

func signInCall(origin string) call {
	return call{method: "POST", path: "/v1/session", body: `{"secret":"` + linkSecret + `"}`, header: map[string]string{"Origin": origin}}
}

// signIn opens the link, and returns the cookie as the browser sends it.
func (s *site) signIn(origin string) string {
	s.t.Helper()
	w := s.do(signInCall(origin))
	wantStatus(s.t, w, http.StatusOK)
	cookies := w.Result().Cookies()
	if len(cookies) != 1 {
		s.t.Fatalf("got cookies %v, want one", cookies)
	}
	return cookies[0].Name + "=" + cookies[0].Value
}

func (s *site) wantRefused(c call, status int, reason string) {
	s.t.Helper()
	w := s.do(c)
	wantStatus(s.t, w, status)
	if p := problemOf(s.t, w); p.Reason != reason {
		s.t.Errorf("reason %q, want %q", p.Reason, reason)
	}
	if set := w.Header().Get("Set-Cookie"); set != "" {
		s.t.Errorf("a cookie is set: %s", set)
	}
}

func TestLinkWorksOnce(t *testing.T) {
	s := newSite(t, withLink(9*time.Minute, route.ScopeRead, route.ScopeSubmit))
	cookie := s.signIn(ownPage)
	s.wantRefused(signInCall(ownPage), http.StatusGone, "link-used")
	got := decode[httpapi.Session](t, s.do(call{method: "GET", path: "/v1/session", header: map[string]string{"Cookie": cookie}}))
	if got.Name != "alice" || got.Person != "alice" || got.By != "sign-in" ||
		!slices.Equal(got.Scopes, []route.Scope{route.ScopeRead, route.ScopeSubmit}) ||
		got.Audience != "lab/3f9c2ab41d6e4a70" || got.Ledger != "3f9c2ab41d6e4a70" ||
		time.Until(got.Until).Round(time.Hour) != signin.Lifetime {
		t.Errorf("got %+v", got)
	}
	wantStatus(t, s.do(call{
		method: "POST", path: "/v1/ops", body: submission, header: map[string]string{"Cookie": cookie, "Origin": ownPage},
	}), 202)
	if sub := s.engine.submissions(); len(sub) != 1 || sub[0].SubmittedBy != "alice" {
		t.Errorf("submitted %+v, want one of alice", sub)
	}
	if log := s.log.String(); strings.Contains(log, linkSecret) || strings.Contains(log, strings.SplitAfter(cookie, ".")[1]) {
		t.Errorf("the log holds a secret: %s", log)
	}
	for e, err := range s.store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil || strings.Contains(string(e.Data), linkSecret) ||
			strings.Contains(string(e.Data), strings.SplitAfter(cookie, ".")[1]) {
			t.Errorf("the record holds a secret: %s (%v)", e.Data, err)
		}
	}
}

// Another person may have used the link first, so the service says so even after the link's ten
// minutes. The browser that used it stays signed in.
func TestUsedLinkIsReported(t *testing.T) {
	s := newSite(t, withLink(0, route.ScopeRead))
	cookie := s.signIn(ownPage)
	again := signInCall(ownPage)
	again.header["Cookie"] = cookie
	for _, age := range []time.Duration{time.Minute, 11 * time.Minute, 24 * time.Hour} {
		withLink(age, route.ScopeRead)(&s.cfg)
		if err := s.api.SetTokens(s.cfg.Callers.Tokens[len(s.cfg.Callers.Tokens)-1:]); err != nil {
			t.Fatal(err)
		}
		s.wantRefused(signInCall(ownPage), http.StatusGone, "link-used")
		w := s.do(again)
		wantStatus(t, w, http.StatusOK)
		if got := w.Result().Cookies(); len(got) != 1 || got[0].Name+"="+got[0].Value != cookie {
			t.Errorf("after %s its own browser gets %v, want the cookie that it has", age, got)
		}
	}
	wantStatus(t, s.do(call{method: "DELETE", path: "/v1/session", header: map[string]string{"Cookie": cookie, "Origin": ownPage}}),
		http.StatusNoContent)
	s.wantRefused(again, http.StatusGone, "link-used")
}

// Opening a link from another person doesn't sign the reader in under another name.
func TestLinkDoesNotReplaceSession(t *testing.T) {
	const other = "writ_the-secret-of-mallory"
	s := newSite(t, withLink(0, route.ScopeRead), func(c *httpapi.Config) {
		c.Callers.Tokens = append(c.Callers.Tokens, route.Token{
			Name: "mallory", Scopes: []route.Scope{route.ScopeRead},
			Links: []route.Link{{SHA256: op.DigestOf([]byte(other)), Made: time.Now()}},
		})
	})
	cookie := s.signIn(ownPage)
	sent := signInCall(ownPage)
	sent.body, sent.header["Cookie"] = `{"secret":"`+other+`"}`, cookie
	s.wantRefused(sent, http.StatusConflict, "conflict")
	wantStatus(t, s.do(call{method: "DELETE", path: "/v1/session", header: map[string]string{"Cookie": cookie, "Origin": ownPage}}),
		http.StatusNoContent)
	wantStatus(t, s.do(sent), http.StatusOK) // it was not used up
}

func TestSignInRejectsLinks(t *testing.T) {
	read := route.ScopeRead
	for name, c := range map[string]struct {
		opt    func(*httpapi.Config)
		change func(*call)
		status int
		reason string
	}{
		"too late":           {withLink(11*time.Minute, read), nil, 410, "link-expired"},
		"made in the future": {withLink(-11*time.Minute, read), nil, 410, "link-expired"},
		"unknown":            {withLink(0, read), func(c *call) { c.body = `{"secret":"other"}` }, 401, "unauthorized"},
		"its digest": {
			withLink(0, read), func(c *call) { c.body = `{"secret":"` + op.DigestOf([]byte(linkSecret)).String() + `"}` },
			401, "unauthorized",
		},
		"of another page":  {withLink(0, read), func(c *call) { c.header["Origin"] = "https://evil.example" }, 403, "wrong-origin"},
		"of another port":  {withLink(0, read), func(c *call) { c.header["Origin"] = "http://127.0.0.1:7421" }, 403, "wrong-origin"},
		"of a hidden page": {withLink(0, read), func(c *call) { c.header["Origin"] = "null" }, 403, "wrong-origin"},
		"of no page":       {withLink(0, read), func(c *call) { c.header["Origin"] = "" }, 403, "wrong-origin"},
		"at a name of others": {
			withLink(0, read), func(c *call) { c.host, c.header["Origin"] = "evil.example", "http://evil.example" }, 403, "wrong-origin",
		},
		"as a form": {withLink(0, read), func(c *call) { c.header["Content-Type"] = "text/plain" }, 415, "wrong-media-type"},
		"of an expired caller": {
			func(c *httpapi.Config) { withLink(0, read)(c); c.Callers.Tokens[0].Expires = time.Now() }, nil, 410, "link-expired",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, c.opt)
			call := signInCall(ownPage)
			if c.change != nil {
				c.change(&call)
			}
			s.wantRefused(call, c.status, c.reason)
			if c.status == http.StatusForbidden { // it is not used up
				s.signIn(ownPage)
			}
		})
	}
}

// Two instances share a ledger, and one restarts. A link still works only once, and both instances see every sign-in and
// sign-out.
func TestSessionsAreSharedByInstances(t *testing.T) {
	here := newSite(t, withLink(0, route.ScopeRead))
	there := newSite(t, withLink(0, route.ScopeRead), func(c *httpapi.Config) {
		c.Callers.SignIns = signin.NewBook(here.store, clocktest.Clock{}, "i-2")
	})
	cookie := here.signIn(ownPage)
	there.wantRefused(signInCall(ownPage), http.StatusGone, "link-used")
	ask := call{method: "GET", path: "/v1/ops", header: map[string]string{"Cookie": cookie}}
	wantStatus(t, there.do(ask), 200)
	out := call{method: "DELETE", path: "/v1/session", header: map[string]string{"Cookie": cookie, "Origin": ownPage}}
	w := there.do(out)
	wantStatus(t, w, http.StatusNoContent)
	if set := w.Result().Cookies(); len(set) != 1 || set[0].MaxAge >= 0 || set[0].Value != "" {
		t.Errorf("cookies %v, want that the browser forgets its own", set)
	}
	for _, s := range []*site{here, there} {
		s.wantRefused(ask, 401, "unauthorized")
		s.wantRefused(out, 401, "unauthorized")
	}
}

func TestRevokedTokenEndsSession(t *testing.T) {
	s := newSite(t, withLink(0, route.ScopeRead))
	cookie := s.signIn(ownPage)
	ask := call{method: "GET", path: "/v1/ops", header: map[string]string{"Cookie": cookie}}
	wantStatus(t, s.do(ask), 200)
	narrowed := s.cfg.Callers.Tokens[0]
	narrowed.Scopes = []route.Scope{route.ScopeVoid}
	if err := s.api.SetTokens([]route.Token{narrowed}); err != nil {
		t.Fatal(err)
	}
	s.wantRefused(ask, 403, "scope-missing")
	if err := s.api.SetTokens(nil); err != nil {
		t.Fatal(err)
	}
	s.wantRefused(ask, 401, "unauthorized")
}

func TestCookieIsHostOnly(t *testing.T) {
	for name, c := range map[string]struct {
		url, origin string
		tls, secure bool
	}{
		"on this machine": {"", ownPage, false, false},
		"over TLS":        {"", "https://127.0.0.1:7420", true, true},
		"behind a proxy":  {"https://writ.example.org", "https://writ.example.org", false, true},
		"by localhost":    {"http://localhost:7420", "http://localhost:7420", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, withLink(0, route.ScopeRead), func(cfg *httpapi.Config) { cfg.Callers.URL = c.url })
			in := signInCall(c.origin)
			r := httptest.NewRequestWithContext(t.Context(), in.method, in.path, strings.NewReader(in.body))
			r.Host = "127.0.0.1:7420"
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Origin", c.origin)
			if c.tls {
				r.TLS = &tls.ConnectionState{}
			}
			w := s.serve(r)
			wantStatus(t, w, 200)
			got := w.Result().Cookies()[0]
			if !got.HttpOnly || got.SameSite != http.SameSiteStrictMode || got.Path != "/" || got.Domain != "" || got.Secure != c.secure ||
				strings.HasPrefix(got.Name, "__Host-") != c.secure || got.MaxAge < 29*24*3600 {
				t.Errorf("got %s", got)
			}
		})
	}
}

func TestTokenOverridesCookie(t *testing.T) {
	s := newSite(t, withLink(0, route.ScopeRead), withToken(route.ScopeSubmit))
	cookie := s.signIn(ownPage)
	both := call{
		method: "GET", path: "/v1/session", header: map[string]string{
			"Cookie": cookie, "Authorization": "Bearer " + token, "Origin": "https://evil.example",
		},
	}
	got := decode[httpapi.Session](t, s.do(both))
	if got.Name != "controller" || got.By != "token" || got.Person != "" || !got.Until.IsZero() {
		t.Errorf("got %+v, want the token's caller", got)
	}
	both.header["Authorization"] = "Bearer other"
	s.wantRefused(both, 401, "unauthorized")
	both.header["Authorization"], both.method = "Bearer "+token, "DELETE"
	s.wantRefused(both, 409, "conflict")
}

// asBrowser lists the three ways in which a browser is authorized without the page's help: a cookie, a certificate, and a
// service without tokens.
func asBrowser(t *testing.T) map[string]func() (*site, func(*http.Request)) {
	t.Helper()
	return map[string]func() (*site, func(*http.Request)){
		"cookie": func() (*site, func(*http.Request)) {
			s := newSite(t, withLink(0, route.Scopes()...))
			cookie := s.signIn(ownPage)
			return s, func(r *http.Request) { r.Header.Set("Cookie", cookie) }
		},
		"certificate": func() (*site, func(*http.Request)) {
			s := newSite(t, func(c *httpapi.Config) {
				c.Callers.URL = ownPage
				c.Callers.Clients = []route.CertificateClient{{Name: "alice", Subject: "CN=alice", Scopes: route.Scopes()}}
			})
			return s, func(r *http.Request) {
				r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "alice"}}}}}
			}
		},
		"local": func() (*site, func(*http.Request)) { return newSite(t), func(*http.Request) {} },
	}
}

// This covers every route, including future ones.
func TestOtherOriginsCantChangeAnything(t *testing.T) {
	for name, enter := range asBrowser(t) {
		s, as := enter()
		routes := 0
		for _, path := range slices.Sorted(maps.Keys(s.doc.Paths)) {
			item := s.doc.Paths[path]
			if item.Put != nil || item.Patch != nil {
				t.Fatalf("%s: this test knows POST and DELETE alone", path)
			}
			for method, o := range map[string]bool{"POST": item.Post != nil, "DELETE": item.Delete != nil} {
				if !o {
					continue
				}
				routes++
				for what, headers := range map[string]http.Header{
					"another site":  {"Origin": {"https://evil.example"}, "Content-Type": {"application/json"}},
					"another port":  {"Origin": {"http://127.0.0.1:3000"}, "Content-Type": {"application/json"}},
					"a hidden page": {"Origin": {"null"}, "Content-Type": {"application/json"}},
					"a form of another site": {
						"Origin": {"https://evil.example"}, "Content-Type": {"text/plain"}, "Sec-Fetch-Dest": {"document"},
					},
					"a form without origin": {
						"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Dest": {"document"}, "Content-Type": {"text/plain"},
					},
					"two origins":             {"Origin": {ownPage, "https://evil.example"}, "Content-Type": {"application/json"}},
					"a browser without them":  {"Sec-Fetch-Site": {"cross-site"}, "Content-Type": {"application/json"}},
					"another port without it": {"Sec-Fetch-Site": {"same-site"}, "Content-Type": {"application/json"}},
				} {
					r := newRequest(t, method, strings.ReplaceAll(path, "{nonce}", string(nonce)))
					maps.Copy(r.Header, headers)
					as(r)
					if w := s.serve(r); w.Code != http.StatusForbidden || problemOf(t, w).Reason != "wrong-origin" {
						t.Errorf("%s: %s %s of %s: %d %s", name, method, path, what, w.Code, w.Body)
					}
				}
			}
		}
		if routes < 10 {
			t.Errorf("only %d routes that change anything", routes)
		}
		if n := len(s.engine.submissions()); n != 0 {
			t.Errorf("%s: the engine got %d submissions", name, n)
		}
		own := newRequest(t, "POST", "/v1/ops")
		own.Header.Set("Origin", ownPage)
		own.Header.Set("Sec-Fetch-Site", "same-origin")
		as(own)
		if w := s.serve(own); w.Code != http.StatusUnsupportedMediaType {
			t.Errorf("%s: the service's own page: %d %s, want it let in, and its body looked at", name, w.Code, w.Body)
		}
	}
}

// Browsers send Origin with every change, so a change with a cookie but no Origin is rejected.
func TestCookieWithoutOriginCantChangeAnything(t *testing.T) {
	s := newSite(t, withLink(0, route.Scopes()...))
	cookie := s.signIn(ownPage)
	s.wantRefused(call{method: "POST", path: "/v1/ops", body: submission, header: map[string]string{"Cookie": cookie}}, 403, "wrong-origin")
	s.wantRefused(call{method: "DELETE", path: "/v1/session", header: map[string]string{"Cookie": cookie}}, 403, "wrong-origin")
	// Programs on the service's machine need not pretend to be a page.
	wantStatus(t, newSite(t).do(call{method: "POST", path: "/v1/ops", body: submission}), 202)
}

func TestOtherOriginsCantRead(t *testing.T) {
	for name, enter := range asBrowser(t) {
		s, as := enter()
		for what, c := range map[string]struct {
			headers map[string]string
			status  int
		}{
			"the own page":           {map[string]string{"Sec-Fetch-Site": "same-origin", "Sec-Fetch-Dest": "empty"}, 200},
			"a person who opens it":  {map[string]string{"Sec-Fetch-Site": "none", "Sec-Fetch-Dest": "document"}, 200},
			"a link on another site": {map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "document"}, 200},
			"another site": {
				map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "empty", "Origin": "https://evil.example"}, 403,
			},
			"a picture on another site":     {map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "image"}, 403},
			"a frame on another port":       {map[string]string{"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "iframe"}, 403},
			"an old browser's foreign page": {map[string]string{"Origin": "https://evil.example"}, 403},
		} {
			r := newRequest(t, "GET", "/v1/ops")
			for k, v := range c.headers {
				r.Header.Set(k, v)
			}
			as(r)
			w := s.serve(r)
			if w.Code != c.status {
				t.Errorf("%s: %s: %d %s, want %d", name, what, w.Code, w.Body, c.status)
			}
			if allowed := w.Header().Get("Access-Control-Allow-Origin"); allowed != "" {
				t.Errorf("%s: %s: %s may read it", name, what, allowed)
			}
		}
	}
}

// An allowed origin may call with a token, but never with the browser's cookie or certificate.
func TestAllowedOriginsNeedToken(t *testing.T) {
	const other = "https://ops.example.org"
	s := newSite(t, withLink(0, route.ScopeRead), withToken(route.ScopeRead), func(c *httpapi.Config) { c.AllowOrigins = []string{other} })
	cookie := s.signIn(ownPage)
	preflight := call{
		method: "OPTIONS", path: "/v1/ops", header: map[string]string{
			"Origin": other, "Access-Control-Request-Method": "POST", "Access-Control-Request-Headers": "authorization,content-type",
		},
	}
	w := s.do(preflight)
	wantStatus(t, w, 204)
	if h := w.Header(); h.Get("Access-Control-Allow-Origin") != other ||
		!strings.Contains(h.Get("Access-Control-Allow-Headers"), "Authorization") ||
		h.Get("Access-Control-Allow-Credentials") != "" || h.Get("Vary") != "Origin" {
		t.Errorf("preflight: %v", h)
	}
	w = s.do(call{
		method: "GET", path: "/v1/ops", header: map[string]string{
			"Origin": other, "Sec-Fetch-Site": "cross-site", "Authorization": "Bearer " + token,
		},
	})
	wantStatus(t, w, 200)
	if h := w.Header(); h.Get("Access-Control-Allow-Origin") != other || h.Get("Access-Control-Allow-Credentials") != "" {
		t.Errorf("with a token: %v", h)
	}
	s.wantRefused(call{method: "GET", path: "/v1/ops", header: map[string]string{"Origin": other, "Cookie": cookie}}, 403, "wrong-origin")
	preflight.header["Origin"] = "https://evil.example"
	w = s.do(preflight)
	if h := w.Header(); w.Code != 405 || h.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("preflight of another page: %d %v", w.Code, h)
	}
}

func TestSessionNamesCaller(t *testing.T) {
	for name, enter := range asBrowser(t) {
		s, as := enter()
		r := newRequest(t, "GET", "/v1/session")
		as(r)
		got := decode[httpapi.Session](t, s.serve(r))
		want := map[string]string{"cookie": "sign-in alice", "certificate": "certificate alice", "local": "local local"}[name]
		if got.By+" "+got.Name != want || len(got.Scopes) != len(route.Scopes()) {
			t.Errorf("%s: got %+v, want %s", name, got, want)
		}
	}
	newSite(t, withToken(route.ScopeRead)).wantRefused(call{method: "GET", path: "/v1/session"}, 401, "unauthorized")
}

// Sign-outs are in the ledger.
func TestSessionNeedsLedger(t *testing.T) {
	s := newSite(t, withLink(0, route.ScopeRead))
	cookie := s.signIn(ownPage)
	s.store.Cut()
	s.wantRefused(call{method: "GET", path: "/v1/session", header: map[string]string{"Cookie": cookie}}, 503, "unavailable")
}
