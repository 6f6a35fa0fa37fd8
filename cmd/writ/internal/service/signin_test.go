//go:build slow || long

package service

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// A browser shows a page and keeps its cookie.
type browser struct {
	t      *testing.T
	page   string // its origin
	cookie *http.Cookie
}

func (b *browser) ask(s *Service, method, path, body string) (status int, text string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), method, s.URL+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	if method != http.MethodGet {
		r.Header.Set("Origin", b.page)
	}
	if b.cookie != nil {
		r.AddCookie(b.cookie)
	}
	resp, err := writtest.Client.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, c := range resp.Cookies() {
		b.cookie = c
	}
	return resp.StatusCode, string(data)
}

func (b *browser) want(s *Service, method, path, body string, status int, says string) {
	b.t.Helper()
	if got, text := b.ask(s, method, path, body); got != status || !strings.Contains(text, says) {
		b.t.Errorf("%s %s: %d %s, want %d and %q", method, path, got, text, status, says)
	}
}

func signInAndOut(t *testing.T, s *Service, page, secret string) {
	b := &browser{t: t, page: page}
	b.want(s, "POST", "/v1/session", `{"secret":"`+secret+`"}`, 200, "")
	b.want(s, "DELETE", "/v1/session", "", 204, "")
}

// A sign-in survives a restart of the service, and ends when the token is removed.
func TestSignInEndsWithItsToken(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		c := testConfig(t)
		c.TokensFile = filepath.Join(t.TempDir(), "tokens.yaml")
		c.Serve.URL = "http://localhost:7420"
		s, err := startTest(t, c)
		if err != nil {
			t.Fatal(err)
		}
		open := func(name string) (secret string) {
			t.Helper()
			if _, err := c.AddLink(c.Serve.URL, config.TokenEntry{Name: name, Created: time.Now().UTC()}, func(link string) error {
				secret = `{"secret":"` + strings.TrimPrefix(link, "http://localhost:7420/#/sign-in/") + `"}`
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			return secret
		}
		secret := open("alice")
		alice, mallory := &browser{t: t, page: c.Serve.URL}, &browser{t: t, page: c.Serve.URL}
		alice.want(s, "POST", "/v1/session", secret, 200, `"person":"alice"`)
		sitetest.Stop(t, s)

		if s, err = startTest(t, c); err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, s)
		alice.want(s, "GET", "/v1/policy", "", 200, `"serial":`)
		mallory.want(s, "POST", "/v1/session", secret, 410, "link-used")
		mallory.want(s, "GET", "/v1/policy", "", 401, "unauthorized")
		bob := &browser{t: t, page: c.Serve.URL}
		bob.want(s, "POST", "/v1/session", open("bob"), 200, `"person":"bob"`)
		bob.want(s, "DELETE", "/v1/session", "", 204, "")
		bob.want(s, "GET", "/v1/session", "", 401, "unauthorized")
		alice.want(s, "GET", "/v1/audit/report", "", 200, `"sign_ins":3`)
		alice.want(s, "GET", "/v1/audit/report", "", 200, `"findings":[]`)
		if err := c.ChangeTokens(func(f *config.TokensFile) error { f.Tokens = nil; return nil }); err != nil {
			t.Fatal(err)
		}
		for late := time.Now().Add(time.Minute); ; {
			if status, text := alice.ask(s, "GET", "/v1/session", ""); status == 401 {
				break
			} else if time.Now().After(late) {
				t.Fatalf("alice is still signed in a minute after her token was removed: %d %s", status, text)
			}
			_ = clock.System{}.Wait(t.Context(), tokensEvery/10)
		}
	})
}
