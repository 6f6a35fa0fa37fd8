package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/clocktest"
)

// The log may share the ledger's disk, so unauthenticated requests must not fill it.
func TestUnauthenticatedRequestsDontFillTheLog(t *testing.T) {
	newSite(t) // so that only this test calls the next one
	now := since
	s := newSite(t, withToken(route.ScopeRead), func(c *httpapi.Config) { c.Now = clocktest.Ticking(func() time.Time { return now }) })
	lines := func(holding string) int {
		n := 0
		for line := range strings.Lines(s.log.String()) {
			if strings.Contains(line, "msg=request") && strings.Contains(line, holding) {
				n++
			}
		}
		return n
	}
	knock := func(from, path string) {
		r := newRequest(t, "GET", path)
		r.RemoteAddr = from
		s.serve(r)
	}
	for i := range 500 {
		knock(fmt.Sprintf("203.0.113.1:%d", 1000+i), "/v1/ops")
		knock(fmt.Sprintf("[2001:db8::%x]:1000", i+1), "/nowhere")
	}
	for from, want := range map[string]int{"203.0.113.1:": 5, "2001:db8::": 5} {
		if got := lines(from); got != want {
			t.Errorf("%d lines from %s, want %d", got, from, want)
		}
	}
	knock("203.0.113.2:1", "/v1/ops")
	if got := lines("203.0.113.2:"); got != 1 {
		t.Errorf("%d lines from another address, want 1: one that floods must not hide others", got)
	}
	for i := range 200 {
		knock(fmt.Sprintf("198.51.100.%d:1", i), "/v1/ops")
	}
	if got := lines(""); got != 20 {
		t.Errorf("%d lines from all addresses, want 20", got)
	}
	for range 30 {
		if got := ask(t, s, token); got != 200 {
			t.Fatalf("status %d, want 200", got)
		}
	}
	if got := lines("caller=controller"); got != 30 {
		t.Errorf("%d lines of a known caller's 30 requests, want each", got)
	}
	now = now.Add(time.Minute)
	ask(t, s, token)
	if want := "count=1181"; strings.Count(s.log.String(), want) != 1 {
		t.Errorf("the log does not tell once of the others, %s:\n%s", want, s.log)
	}
	knock("203.0.113.1:1", "/v1/ops")
	if got := lines("203.0.113.1:"); got != 6 {
		t.Errorf("%d lines from the first address a minute later, want one more", got)
	}
}
