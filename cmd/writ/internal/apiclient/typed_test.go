//go:build slow || long

package apiclient

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// outage answers the first request with 503, and records the bodies.
type outage struct{ bodies []string }

func (o *outage) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	o.bodies = append(o.bodies, string(body))
	status, kind := http.StatusOK, "application/json"
	answer := "{}"
	if len(o.bodies) == 1 {
		status, kind = http.StatusServiceUnavailable, "application/problem+json"
		answer = fmt.Sprintf(`{"status":503,"reason":%q}`, route.Unavailable)
	}
	header := http.Header{"Content-Type": {kind}, "Retry-After": {"7"}}
	return &http.Response{StatusCode: status, Header: header, Body: io.NopCloser(strings.NewReader(answer))}, err
}

func TestKeepIsOnlyRepeatedWithInsist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := new(outage)
		c := &Client{Base: "http://writ.invalid", HTTP: &http.Client{Transport: service}}
		_, err := c.API().Keep(t.Context(), "qemu", 100, "needed")
		if p, ok := errors.AsType[*route.Problem](err); !ok || route.RetryAfterIn(p.GetHeaders()) != 7*time.Second {
			t.Errorf("got %v, want the problem with its Retry-After", err)
		}
		service.bodies = nil
		_, err = c.Insisting(&console.Console{Err: io.Discard}, "careful").API().Keep(t.Context(), "qemu", 100, "needed")
		if err != nil || len(service.bodies) != 2 || service.bodies[0] != service.bodies[1] {
			t.Errorf("got %q and error %v, want the same body twice", service.bodies, err)
		}
	})
}
