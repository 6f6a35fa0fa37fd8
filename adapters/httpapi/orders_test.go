package httpapi_test

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func (*fakeDesk) Status(context.Context, request.Caller, op.Nonce) (request.Status, error) {
	return request.Status{}, request.ErrNotFound
}

func (*fakeDesk) WithPrefix(context.Context, string) ([]op.Nonce, error) { return nil, nil }

func (*fakeDesk) Declinable(context.Context, request.Caller, string) ([]request.Status, error) {
	return nil, nil
}

func (*fakeDesk) Preview(context.Context, *gate.Policy) ([]request.StatusChange, error) {
	return nil, nil
}

func (*fakeDesk) Stored(context.Context, []op.Nonce) map[op.Nonce]request.Ended { return nil }

func (*fakeDesk) RestoredAt() time.Time { return time.Time{} }

func (*fakeDesk) MayHaveRun(context.Context, op.Nonce, string) (bool, error) { return false, nil }

func (*fakeDesk) CorrectAnswer(_ context.Context, a job.Answer, _ op.Nonce, _ string) job.Answer {
	return a
}

// A movingDesk has an order that waits for 10 seconds, runs for 10 more, and ends.
type movingDesk struct {
	*fakeDesk
	began time.Time
}

func (d movingDesk) Status(_ context.Context, _ request.Caller, n op.Nonce) (request.Status, error) {
	phases := []request.Phase{request.PhaseWaiting, request.PhaseRunning, request.PhaseEnded}
	return request.Status{Nonce: n, Phase: phases[min(2, time.Since(d.began)/(10*time.Second))]}, nil
}

func (movingDesk) WithPrefix(_ context.Context, prefix string) ([]op.Nonce, error) {
	return []op.Nonce{op.Nonce(prefix) + nonce, op.Nonce(prefix+prefix) + nonce}, nil
}

func TestOrderWaitsForItsNextChangeOrItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		s := newSite(t, func(c *httpapi.Config) { c.Requests = movingDesk{c.Requests.(*fakeDesk), began} })
		ask := func(query string, want request.Phase, second int) string {
			t.Helper()
			o := decode[requests.Order](t, s.do(get("/v1/orders/"+string(nonce)+query)))
			if at := time.Since(began).Truncate(time.Second); o.Phase != want || at != time.Duration(second)*time.Second {
				t.Errorf("%s: got %s after %s, want %s in second %d", query, o.Phase, at, want, second)
			}
			return o.Version
		}
		first := ask("", request.PhaseWaiting, 0)
		ask("?wait=3s", request.PhaseWaiting, 3)
		ask("?wait=1m&seen="+first, request.PhaseRunning, 10)
		ask("?wait=1m&seen="+first, request.PhaseRunning, 10)
		ask("?wait=1m", request.PhaseEnded, 20)
		for _, bad := range []string{"abc", "12345678", string(nonce) + "?wait=1h"} { // too short, ambiguous, too long
			wantStatus(t, s.do(get("/v1/orders/"+bad)), http.StatusUnprocessableEntity)
		}
	})
}

// A deskWithEndedOrder lets all other orders wait forever.
type deskWithEndedOrder struct {
	*fakeDesk
	ended op.Nonce
}

func (d deskWithEndedOrder) Status(_ context.Context, _ request.Caller, n op.Nonce) (request.Status, error) {
	if n == d.ended {
		return request.Status{Nonce: n, Phase: request.PhaseEnded}, nil
	}
	return request.Status{Nonce: n, Phase: request.PhaseWaiting}, nil
}

func TestEndedOrderNeedsNoPlaceAmongTheWaiters(t *testing.T) {
	const ended = "0123456789abcdef0123456789abcdef"
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		defer s.api.Drain()
		if waiting := flood(l, 101, "script", get("/v1/orders/"+string(nonce)+"?wait=5m")); waiting != 100 {
			t.Fatalf("%d calls are waiting, want 100", waiting)
		}

		wantAdmitted(t, l, "script", get("/v1/orders/"+ended+"?wait=5m"))
	}, withCallers, func(c *httpapi.Config) { c.Requests = deskWithEndedOrder{c.Requests.(*fakeDesk), ended} })
}

func TestWrongParametersNameWhatWorks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for path, want := range map[string]string{
		"/v1/requests?vmid=100":                 "use guest, which takes a name or VMID$",
		"/v1/ops?name=web-1":                    "use guest, which takes a name or VMID$",
		"/v1/ops?state=failed&state=voided":     "separate its values with commas$",
		"/v1/orders?id=aaaaaaaa&id=bbbbbbbb":    "separate its values with commas$",
		"/v1/ops?guest=a&guest=b":               "give it once$",
		"/v1/ops?id=aaaaaaaa&id=bbbbbbbb":       `one id. For several, use GET /v1/orders\?id=A,B with`,
		"/v1/ops?id=aaaaaaaa,bbbbbbbb":          `one id. For several, use GET /v1/orders\?id=A,B with`,
		"/v1/ops?colour=red":                    "this route takes .*cursor",
		"/v1/ops?state=failed,red":              "^[^;]*$", // the parameter exists
		"/v1/ops/" + string(nonce) + "?name=x":  "this route takes none$",
		"/v1/ops/" + string(nonce) + "?wait=1s": `GET /v1/orders/ID\?wait=`,
		"/v1/ops/" + string(nonce[:8]):          "give the whole nonce",
	} {
		p := problemOf(t, s.do(get(path)))
		if p.Status != http.StatusUnprocessableEntity || !regexp.MustCompile(want).MatchString(p.Error()) {
			t.Errorf("%s: got %d and %q, want 422 and %q", path, p.Status, p.Error(), want)
		}
	}
}

func TestExamplesInTheManualMatchTheirSchemas(t *testing.T) {
	page, err := os.ReadFile("../../docs/http.md")
	examples, names := regexp.MustCompile("(?s)```json\n(.*?)```").FindAllSubmatch(page, -1), []string{"Order", "Webhook"}
	if err != nil || len(examples) != len(names) {
		t.Fatalf("got %d examples, %v", len(examples), err)
	}
	schemas := document(t, newSite(t).api).Components.Schemas
	for i, name := range names {
		var example any
		var result huma.ValidateResult
		err := op.Unmarshal(examples[i][1], &example)
		huma.Validate(schemas, schemas.Map()[name], huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, example, &result)
		if err != nil || len(result.Errors) > 0 {
			t.Errorf("%s: %v, %v", name, err, result.Errors)
		}
	}
}
