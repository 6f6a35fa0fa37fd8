//go:build slow || long

package apiclient

import (
	"cmp"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A slowFailure answers every call with a problem, after ten seconds.
type slowFailure struct{ problem route.Problem }

func (f slowFailure) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(10 * time.Second)
	w := httptest.NewRecorder()
	f.problem.Status = cmp.Or(f.problem.Status, http.StatusServiceUnavailable)
	f.problem.Reason = cmp.Or(f.problem.Reason, route.Unavailable)
	route.SendProblem(w, &f.problem, slog.New(slog.DiscardHandler))
	return w.Result(), nil
}

func TestInsistRepeatsForAMinuteInAll(t *testing.T) {
	for name, c := range map[string]struct {
		problem           route.Problem
		json              bool
		seconds, warnings int
	}{
		"outage":  {seconds: 54, warnings: 1},
		"keep":    {problem: route.Problem{Detail: "careful: no database", Cause: "no database"}, seconds: 54, warnings: 1},
		"busy":    {problem: route.Problem{Reason: route.Busy}, seconds: 54, warnings: 1},
		"rate":    {problem: route.Problem{Status: http.StatusTooManyRequests, Reason: route.RateLimited}, seconds: 54, warnings: 1},
		"json":    {json: true, seconds: 54},
		"standby": {problem: route.Problem{Lasting: true}, seconds: 10},
		"halt":    {problem: route.Problem{Halted: true}, seconds: 10},
	} {
		synctest.Test(t, func(t *testing.T) {
			var said strings.Builder
			service := &Client{Base: "http://writ.invalid", HTTP: &http.Client{Transport: slowFailure{c.problem}}}
			service = service.Insisting(&console.Console{Err: &said, JSON: c.json}, "careful")
			for _, seconds := range []int{c.seconds, 10} { // the second guest gets one try
				began := time.Now()
				_, failure := Post[any](t.Context(), service, "/keep", nil, "")
				took := int(time.Since(began).Seconds())
				if took != seconds || failure.Code != console.ExitTryAgain || strings.Count(said.String(), "careful") != c.warnings {
					t.Errorf("%s: got exit code %d after %d s, and %q", name, failure.Code, took, &said)
				}
			}
		})
	}
}
