//go:build slow || long

package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/slowtest"
)

// ciClient is the name under which the gateway knows a ciTool.
const ciClient = "writ@pve!writ"

// A ciTool removes guests as Terraform does, at the gateway or at the host's own address.
type ciTool struct {
	base      string
	transport http.RoundTripper
	pollEvery time.Duration
	header    http.Header // with its credential
}

func tokenHeader() http.Header {
	return http.Header{"Authorization": {"PVEAPIToken=" + ciClient + "=" + benchSecret}}
}

func newCITool(tb testing.TB, base string, pollEvery time.Duration) ciTool {
	tb.Helper()
	transport := &http.Transport{MaxIdleConnsPerHost: 10}
	tb.Cleanup(transport.CloseIdleConnections)
	return ciTool{base, transport, pollEvery, tokenHeader()}
}

// A handlerTransport reaches a gateway in a bubble, which can't listen.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w, in := httptest.NewRecorder(), httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.RequestURI(), nil)
	in.Header = r.Header
	h.ServeHTTP(w, in)
	return w.Result(), nil
}

func (c ciTool) call(ctx context.Context, method, path string, data any) error {
	r, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(c.base, "/")+"/api2/json"+path, nil)
	if err != nil {
		return err
	}
	r.Header = c.header.Clone()
	answer, err := c.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		return errors.Join(err, fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, body))
	}
	return json.Unmarshal(body, &struct {
		Data any `json:"data"`
	}{data})
}

// remove reads a guest, removes it, and waits until its task has ended.
func (c ciTool) remove(ctx context.Context, vmid int) error {
	guest := fmt.Sprint("/nodes/pve1/qemu/", vmid)
	if err := c.call(ctx, http.MethodGet, guest+"/config", new(struct{})); err != nil {
		return err
	}
	return c.runTask(ctx, http.MethodDelete, guest+"?purge=1")
}

// runTask sends a call, and waits until its task has succeeded.
func (c ciTool) runTask(ctx context.Context, method, path string) error {
	var upid string
	if err := c.call(ctx, method, path, &upid); err != nil {
		return err
	}
	for began := time.Now(); time.Since(began) < 2*time.Minute; sleep(c.pollEvery) {
		var task struct {
			Exit string `json:"exitstatus"`
		}
		switch err := c.call(ctx, http.MethodGet, "/nodes/pve1/tasks/"+url.PathEscape(upid)+"/status", &task); {
		case err != nil || task.Exit == "OK":
			return err
		case task.Exit != "":
			return fmt.Errorf("%s %s: %s", method, path, task.Exit)
		}
	}
	return fmt.Errorf("%s %s: the task doesn't end", method, path)
}

// removeAll removes the guests from a VMID on, ten at a time, and returns how long that took.
func (c ciTool) removeAll(tb testing.TB, first, guests int) time.Duration {
	tb.Helper()
	var next atomic.Int64
	var workers sync.WaitGroup
	errs, began := make([]error, guests), time.Now()
	for range 10 {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < guests; i = int(next.Add(1)) - 1 {
				errs[i] = c.remove(tb.Context(), first+i)
			}
		})
	}
	workers.Wait()
	if err := errors.Join(errs...); err != nil {
		tb.Fatal(err)
	}
	return time.Since(began)
}

// removeInARow is removeAll, one at a time. It asks for its tasks so often that the pauses hardly count.
func (c ciTool) removeInARow(tb testing.TB, first, guests int) time.Duration {
	tb.Helper()
	c.pollEvery = 10 * time.Millisecond
	began := time.Now()
	for i := range guests {
		c.removeAll(tb, first+i, 1)
	}
	return time.Since(began)
}

// ciUndo is the undo of a CI site's standing orders.
const ciUndo = 10 * time.Minute

// newCISite is newLoadSite with a policy that allows standing orders with undo. A destroy takes 2 s.
func newCISite(tb testing.TB, guests int) *binSite {
	tb.Helper()
	s := newLoadSite(tb, guests, "")
	s.pace = pvesim.Pace{Start: 2 * time.Second}
	s.conf.Limits.OpenRequestsPerCaller, s.conf.Limits.RequestsPerSecond = 100, 100_000
	s.allow(`max_standing_lifetime: 90d
    allow: [{classes: [guest-destroy, guest-stop], on: {vmids: [100-99999]}, undo: 10m, standing_undo: true}]
`)
	return s
}

// allowRemovals adds a standing order with undo, which alice has signed at a time.
func (s *binSite) allowRemovals(desk *standing.Desk, audience, client string, at time.Time) {
	s.tb.Helper()
	at = at.UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(newClaim()), Audience: audience, Client: client, Classes: []op.Class{op.GuestDestroy, op.GuestStop},
		On: signedop.On{VMIDs: []string{"100-99999"}}, Undo: "10m", Limits: []signedop.Limit{{Ops: 3000, Per: "1h"}},
		Role: "operator", RequestedBy: "ben", NotBefore: at, ExpiresAt: at.Add(60 * 24 * time.Hour), Reason: "CI",
	}, faultSigner())
	s.must(err)
	_, err = desk.Add(s.tb.Context(), "laptop", "", raw)
	s.must(err)
}

// ciLoad is a node that answers three calls at a time, each in 8 ms.
var ciLoad = cluster.Load{Request: 8 * time.Millisecond, OneQueue: true}

// wantWaiting checks that so many guests are in the recycle bin, and that all wait under a standing order.
func (s *binSite) wantWaiting(guests int) {
	s.tb.Helper()
	all, _, err := s.service.Desk.UpdateAndListBin(s.tb.Context(), request.Caller{Name: "test", ReadsAll: true})
	s.must(err)
	for i := range all {
		if g := &all[i]; g.StandingOrder == "" || g.Wait.State != bin.StateWaiting {
			s.tb.Fatalf("%s is %s, under the standing order %q: %s", g.Name, g.Wait.State, g.StandingOrder, g.Cause)
		}
	}
	if len(all) != guests {
		s.tb.Fatalf("%d guests are in the recycle bin, want %d", len(all), guests)
	}
}

// This is BenchmarkCILoad/burst in simulated time, where only the host's calls take time.
func TestRemovalsUnderStandingOrderKeepUpWithHost(t *testing.T) {
	t.Parallel()
	t.Run("20 of 100", func(t *testing.T) { removeInSimulatedTime(t, 20, 100) })
	t.Run("200 of 1000", func(t *testing.T) {
		slowtest.OnlyInLongRun(t)
		removeInSimulatedTime(t, 200, 1000)
	})
}

func removeInSimulatedTime(t *testing.T, removals, guests int) {
	t.Helper()
	callsEach := 40
	if guests > 200 {
		callsEach += 3 // short reads of rights replace the list of all rights, which grows with the guests
	}
	s := newCISite(t, guests)
	s.inBubble(t, func(t *testing.T) {
		s.sim.SetLoad(ciLoad)
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
		took := tool.removeAll(t, firstInBin, removals)
		calls, _ := s.calls()
		s.wantWaiting(removals)
		direct := s.directTool().removeAll(t, firstInBin+removals, removals)
		t.Logf("%d calls in %s, and %s at the host", calls, took, direct)
		if most := removals*callsEach + guests; calls > most || took.Seconds() > 0.7*direct.Seconds() {
			t.Errorf("want at most %d calls, and 0.7 times as long", most)
		}
	})
}

// ciPoll is how often the tool asks for its tasks. A longer time would hide differences.
const ciPoll = 100 * time.Millisecond
