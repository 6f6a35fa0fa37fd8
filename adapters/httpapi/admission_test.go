package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// withCallers adds callers whose tokens are their names: script, carol, and script-0 to script-9.
func withCallers(c *httpapi.Config) {
	names := []string{"script", "carol"}
	for i := range 10 {
		names = append(names, "script-"+strconv.Itoa(i))
	}
	for _, name := range names {
		c.Callers.Tokens = append(c.Callers.Tokens, route.Token{Name: name, SHA256: op.DigestOf([]byte(name)), Scopes: route.Scopes()})
	}
}

// withSilentHost makes every call that needs the host wait.
func withSilentHost(c *httpapi.Config) {
	c.Engine.(*fakeEngine).wait = func(ctx context.Context, _ op.Nonce) job.Answer {
		<-ctx.Done()
		return inFlight()
	}
	c.Ops.DescribeGuest = func(ctx context.Context, _ int) (*ops.GuestDetail, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	c.Requests = movingDesk{c.Requests.(*fakeDesk), time.Now()}
	c.Metrics = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	c.WebPage = map[string]http.Handler{"/": http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
}

// sendAs sends a call, and returns its status once the response has ended. It returns 0 if the connection ends first.
func sendAs(conn net.Conn, caller string, c call) int {
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n", c.method, c.path, caller)
	for name, value := range c.header {
		head += name + ": " + value + "\r\n"
	}
	fmt.Fprintf(conn, "%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", head, len(c.body), c.body)

	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// flood sends a call n times, on connections that stay open, and returns how many of the calls are waiting.
func flood(l *pipes, n int, caller string, c call) int {
	var ended atomic.Int64
	for range n {
		conn := l.dial()
		go func() {
			sendAs(conn, caller, c)
			ended.Add(1)
		}()
		synctest.Wait()
	}
	return n - int(ended.Load())
}

func wantAdmitted(t *testing.T, l *pipes, caller string, calls ...call) {
	t.Helper()
	for _, c := range calls {
		began := time.Now()
		conn := l.dial()
		status := sendAs(conn, caller, c)
		_ = conn.Close()

		want := http.StatusOK
		if c.method == http.MethodPost {
			want = http.StatusUnprocessableEntity // the body is only checked after admission
		}
		if status != want || time.Since(began) > 0 {
			t.Errorf("%s %s by %s: status %d after %s, want %d at once", c.method, c.path, caller, status, time.Since(began), want)
		}
	}
}

var (
	waitingSubmit = call{method: "POST", path: "/v1/ops?wait=5m", body: submission}
	hangingRead   = call{method: "GET", path: "/v1/guests/100"}
	urgentHeader  = map[string]string{route.UrgentHeader: "true"}

	urgentCalls = []call{
		{method: "POST", path: "/v1/bin/qemu/100/keep", body: "[]"},
		{method: "POST", path: "/v1/requests/" + string(nonce) + "/withdraw", body: "[]"},
		{method: "POST", path: "/v1/ops/" + string(nonce) + "/void", body: "[]"},
		{method: "POST", path: "/v1/standing/" + string(nonce) + "/void", body: "[]"},
		{method: "POST", path: "/v1/freeze", body: "[]"},
		{method: "GET", path: "/v1/ops", header: urgentHeader},
		{method: "GET", path: "/healthz"},
	}
	pageCalls = []call{
		{method: "GET", path: "/"},
		{method: "GET", path: "/v1/ops", header: map[string]string{"Sec-Fetch-Site": "same-origin"}},
		{method: "GET", path: "/v1/changes", header: map[string]string{"Sec-Fetch-Site": "same-origin"}},
		{method: "GET", path: "/readyz"},
	}
)

func (s *site) longPoll() call {
	w := s.do(call{method: "GET", path: "/v1/changes", header: map[string]string{"Authorization": "Bearer carol"}})
	return call{method: "GET", path: "/v1/changes?after=" + decode[record.Changed](s.t, w).Cursor}
}

func TestFloodLeavesRoomForANo(t *testing.T) {
	for name, callers := range map[string]func(*httpapi.Config){"tokens": withCallers, "no tokens": func(*httpapi.Config) {}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site, l *pipes) {
				defer s.api.Drain()
				if waiting := flood(l, 10, "script", waitingSubmit); waiting != 8 {
					t.Errorf("%d calls are waiting, want 8", waiting)
				}

				wantAdmitted(t, l, "script", urgentCalls...)
				wantAdmitted(t, l, "carol", pageCalls...)
			}, callers, withSilentHost, func(c *httpapi.Config) { c.MaxConcurrent = 8 })
		})
	}
}

func TestEveryKindOfWaitingCallIsLimited(t *testing.T) {
	slowtest.OnlyInCI(t)
	for name, kind := range map[string]struct {
		call call
		most int
	}{
		"submissions": {waitingSubmit, 512},
		"reads":       {hangingRead, 512},
		"metrics":     {call{method: "GET", path: "/metrics"}, 192},
		"orders":      {call{method: "GET", path: "/v1/orders/" + string(nonce) + "?wait=5m"}, 100},
		"long polls":  {most: 192},
		"streams":     {call{method: "GET", path: "/v1/events"}, 16},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, s *site, l *pipes) {
				defer s.api.Drain()
				if name == "long polls" {
					kind.call = s.longPoll()
				}
				if waiting := flood(l, 1100, "script", kind.call); waiting != kind.most {
					t.Errorf("%d calls are waiting, want %d", waiting, kind.most)
				}

				wantAdmitted(t, l, "script", urgentCalls...)
				wantAdmitted(t, l, "carol", pageCalls...)
			}, withCallers, withSilentHost)
		})
	}
}

func TestWaitingCallsTogetherLeaveConnectionsFree(t *testing.T) {
	slowtest.OnlyInCI(t)
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		defer s.api.Drain()
		floodByAll := func(c call) (waiting int) {
			for i := range 10 {
				waiting += flood(l, 80, "script-"+strconv.Itoa(i), c)
			}
			return waiting
		}

		waiting := floodByAll(s.longPoll())
		waiting += floodByAll(call{method: "GET", path: "/v1/events"})
		waiting += floodByAll(waitingSubmit)
		wantAdmitted(t, l, "script-0", urgentCalls...)

		waiting += floodByAll(call{method: "GET", path: hangingRead.path, header: urgentHeader})
		if want := 256 + 64 + 640; waiting != want {
			t.Errorf("%d calls are waiting, want %d", waiting, want)
		}
		wantAdmitted(t, l, "carol", call{method: "GET", path: "/healthz"})
	}, withCallers, withSilentHost)
}

func TestCallerOverItsLimitTakesTurnsOnAFullListener(t *testing.T) {
	bubble(t, func(t *testing.T, s *site, l *pipes) {
		defer s.api.Drain()
		flood(l, 7, "script", waitingSubmit)

		rejected := l.dial()
		for _, want := range []int{http.StatusServiceUnavailable, 0} {
			if status := sendAs(rejected, "script", waitingSubmit); status != want {
				t.Errorf("the script got %d, want 503 and then a closed connection", status)
			}
		}
		synctest.Wait()

		carol := l.dial()
		next := l.dial()
		defer next.Close()
		synctest.Wait()
		if status := sendAs(carol, "carol", call{method: "GET", path: "/v1/ops"}); status != http.StatusOK {
			t.Errorf("a new connection got %d, want it to be served before the next one evicts it", status)
		}
	}, withCallers, withSilentHost, func(c *httpapi.Config) {
		c.MaxConcurrent = 7
		c.MaxConnections = 8
	})
}

// These calls wait for a mutex, which a bubble doesn't count as waiting.
func TestWaitingReadinessCallsAreLimited(t *testing.T) {
	answer := make(chan struct{})
	s := newSite(t, func(c *httpapi.Config) {
		c.Ready = []httpapi.Check{{Name: "host", Test: func(context.Context) error {
			<-answer
			return nil
		}}}
	})

	const most = 192
	statuses := make(chan int)
	for range most + 1 {
		go func() { statuses <- s.do(call{method: "GET", path: "/readyz"}).Code }()
	}
	if status := <-statuses; status != http.StatusServiceUnavailable {
		t.Errorf("the call beyond the limit got %d, want 503", status)
	}

	close(answer)
	for range most {
		if status := <-statuses; status != http.StatusOK {
			t.Errorf("a call within the limit got %d, want 200", status)
		}
	}
}

func TestUrgentCallsHaveTheirOwnRateLimit(t *testing.T) {
	bubble(t, func(t *testing.T, _ *site, l *pipes) {
		admitted := func(c call) (n int) {
			conn := l.dial()
			for n < 1000 && sendAs(conn, "script", c) == http.StatusOK {
				n++
			}
			return n
		}

		if n := admitted(call{method: "GET", path: "/v1/guests"}); n != 2 {
			t.Errorf("%d ordinary calls were admitted, want 2", n)
		}
		wantAdmitted(t, l, "script", urgentCalls...)
		if n := admitted(call{method: "GET", path: "/v1/guests", header: urgentHeader}); n < 190 || n > 210 {
			t.Errorf("%d more urgent calls were admitted, want about 200", n)
		}
	}, withCallers, func(c *httpapi.Config) { c.Callers.RequestsPerSecond = 1 })
}
