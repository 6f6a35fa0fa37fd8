//go:build slow || long

package service

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

var loadCaller = request.Caller{Name: "agent"}

// newLoadSite returns a site that isn't started yet. Its guests are all on one node, so each may use the disks of any other.
// Undo is the time in the recycle bin; empty for none.
func newLoadSite(tb testing.TB, guests int, undo string) *binSite {
	tb.Helper()
	s := newBinSite(tb)
	s.nodes, s.guests, s.conf.Limits.OpenRequestsPerCaller = []string{"pve1"}, guests-1, guests
	if undo != "" {
		undo = ", undo: " + undo
	}
	s.allow("allow: [{classes: [guest-destroy], on: {vmids: [100-9999]}" + undo + "}]\n")
	return s
}

// inBubble runs a test on the site in simulated time. The node answers in 8 ms, as a real one did.
func (s *binSite) inBubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		// The ledger was made by the real clock. Guests' days are rounded to seconds, so the test must not inherit its fraction.
		sleep(time.Until(now.Add(time.Minute).Truncate(time.Second)))
		s.tb = t
		s.startInBubble()
		sleep(20 * time.Second) // until the service's first checks are over
		s.sim.SetLoad(cluster.Load{Request: 8 * time.Millisecond})
		s.calls()
		test(t)
	})
}

// calls returns the number of requests that have reached the host since the last call, and how many read a guest as surveys do.
func (s *binSite) calls() (all, surveying int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := range maps.Values(s.requests) {
		all += n
	}
	surveying = s.requests["/nodes/pve1/qemu/N/pending"]
	clear(s.requests)
	return all, surveying
}

// request requests destroys one after another, as writ request does.
func (s *binSite) request(targets int) (made []request.Request) {
	s.tb.Helper()
	for i := range targets {
		a := sitetest.Destroy105()
		a.Intent.Target.Guest.VMID = firstInBin + i
		r, err := s.service.Desk.Make(s.tb.Context(), loadCaller, a)
		s.must(err)
		made = append(made, r)
	}
	return made
}

// review looks at requests as writ approve does, and returns one signature for all of them.
func (s *binSite) review(requests []request.Request) request.Signature {
	s.tb.Helper()
	var writs [][]byte
	for _, r := range requests {
		if found := s.service.Desk.Obstacles(s.tb.Context(), r); len(found) > 0 {
			s.tb.Fatalf("%s: %q", r.Plan.Target, found)
		}
		raw, err := signedop.Assemble(r.Document)
		s.must(err)
		writs = append(writs, raw)
	}
	batch, err := signedop.BatchOf(writs...)
	s.must(err)
	pae, err := batch.PAE()
	s.must(err)
	sig := request.Signature{Key: faultSigner().Key().Fingerprint}
	sig.Signature, err = faultSigner().Sign(pae)
	s.must(err)
	sig.Batch, err = batch.Encode()
	s.must(err)
	return sig
}

func (s *binSite) approve(sig request.Signature, requests ...request.Request) {
	s.tb.Helper()
	for _, r := range requests {
		_, err := s.service.Desk.Approve(s.tb.Context(), request.Caller{Name: "alice"}, r.Nonce, sig)
		s.must(err)
	}
}

func (s *binSite) wait(r request.Request) job.Answer {
	a := s.service.Engine.Wait(s.tb.Context(), r.Nonce)
	for i := 0; a.Outcome == job.Unknown && i < 600; i++ {
		sleep(time.Second) // its guest is in the recycle bin
		a = s.service.Engine.Wait(s.tb.Context(), r.Nonce)
	}
	return a
}

// destroy requests, approves and awaits destroys, in batches as large as possible.
func (s *binSite) destroy(targets int) {
	s.tb.Helper()
	made := s.request(targets)
	for batch := range slices.Chunk(made, signedop.MaxBatch) {
		s.approve(s.review(batch), batch...)
	}
	for _, r := range made {
		if a := s.wait(r); a.Outcome != job.Succeeded {
			s.tb.Fatalf("%s: got %v: %s", r.Plan.Target, a.Outcome, a.Detail)
		}
	}
}

// attach gives guest 100 the disk of a request's guest.
func (s *binSite) attach(r request.Request) {
	s.sim.EditGuest(100, map[string]string{"scsi5": fmt.Sprintf("local-lvm:vm-%d-disk-0", r.Plan.Target.Guest.VMID)})
}

// startGateway returns a gateway for a site in a bubble, which can't listen.
func (s *binSite) startGateway() http.Handler {
	s.tb.Helper()
	host, err := url.Parse(s.server.URL)
	s.must(err)
	log, transport := slog.New(slog.DiscardHandler), gateway.NewTransport(new(tls.Config), s.server.Dial)
	s.tb.Cleanup(transport.Close)
	g := &gatewayServer{service: s.service}
	g.callers = gateway.NewCallers(gateway.CallersConfig{Host: host, Transport: transport, Now: time.Now})
	g.relay = gateway.NewRelay(gateway.RelayConfig{Host: host, Transport: transport, Credential: g.callers.Behind, Log: log})
	g.recordChanges()
	s.must(s.service.started.start(s.tb.Context(), closedOnly{g}))
	return g.handler(s.tb.Context())
}

// click clicks Remove on the host's page. It returns the host's requests until the answer, and until only an approval is missing.
func (s *binSite) click(gateway http.Handler, vmid int) (first, all int) {
	s.tb.Helper()
	ctx, w := s.tb.Context(), httptest.NewRecorder()
	r := httptest.NewRequestWithContext(ctx, http.MethodDelete, fmt.Sprintf("/api2/extjs/nodes/pve1/qemu/%d?purge=0", vmid), nil)
	r.Header.Set("X-Requested-With", "XMLHttpRequest")
	r.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ="+benchSecret)
	s.calls()
	if gateway.ServeHTTP(w, r); !strings.Contains(w.Body.String(), "UPID:") {
		s.tb.Fatalf("got %s", w.Body)
	}
	first, _ = s.calls()
	ready := func(r request.Request) bool {
		return r.Plan.Target.Guest.VMID == vmid && (r.SetAside == "" || (r.Wait != nil && r.Wait.State == bin.StateWaiting))
	}
	for range 600 {
		page, err := s.service.Desk.List(ctx, request.Caller{Name: "test", ReadsAll: true},
			request.Query{State: request.StateOpen, Limit: request.MaxPage})
		if s.must(err); slices.ContainsFunc(page.Requests, ready) {
			rest, _ := s.calls()
			return first, first + rest
		}
		sleep(100 * time.Millisecond)
	}
	s.tb.Fatal("the click has made no request")
	return 0, 0
}

func TestBatchReadsGrowWithGuestsPlusTargets(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		targets, guests int
		undo            string
		surveys, most   int
		long            bool
	}{
		{targets: 2, guests: 30, surveys: 2, most: 206},
		{targets: 20, guests: 300, surveys: 2, most: 1910},
		{targets: 200, guests: 3000, surveys: 4, most: 29_600, long: true}, // it takes minutes, in which reads expire
		{targets: 5, guests: 30, undo: "1m", surveys: 3, most: 650},
	} {
		t.Run(fmt.Sprintf("%d of %d, undo %q", c.targets, c.guests, c.undo), func(t *testing.T) {
			if c.long {
				slowtest.OnlyInLongRun(t)
			}
			s := newLoadSite(t, c.guests, c.undo)
			s.inBubble(t, func(t *testing.T) {
				began := time.Now()
				s.destroy(c.targets)
				all, surveying := s.calls()
				t.Logf("%d requests in %s, %d of them for surveys", all, time.Since(began).Round(time.Second), surveying)
				if all > c.most || surveying > c.surveys*c.guests+c.targets {
					t.Errorf("want at most %d and %d", c.most, c.surveys*c.guests+c.targets)
				}
			})
		})
	}
}

func TestSharedSurveysFindAttachedDisk(t *testing.T) {
	t.Parallel()
	for name, approve := range map[string]func(s *binSite, first, second, third request.Request){
		"before the batch is approved": func(s *binSite, first, second, third request.Request) {
			sig := s.review([]request.Request{first, second})
			s.attach(second)
			s.approve(sig, first, second)
		},
		"between two batches": func(s *binSite, first, second, third request.Request) {
			s.approve(s.review([]request.Request{first, third}), first)
			s.wait(first)
			sig := s.review([]request.Request{second, third})
			s.attach(second)
			s.approve(sig, second)
		},
		"before an approval of its own": func(s *binSite, first, second, third request.Request) {
			s.approve(s.review([]request.Request{first, second}), first)
			s.wait(first)
			s.attach(second)
			sitetest.Sign(s.tb, s.service.Desk, faultSigner(), second)
		},
		"15 s before its turn in a batch": func(s *binSite, first, second, third request.Request) {
			sig := s.review([]request.Request{first, second})
			s.approve(sig, first)
			s.wait(first)
			s.attach(second)
			sleep(15 * time.Second)
			s.approve(sig, second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLoadSite(t, 4, "")
			s.inBubble(t, func(t *testing.T) {
				made := s.request(3)
				approve(s, made[0], made[1], made[2])
				if a := s.wait(made[1]); a.Outcome != job.Failed || !strings.Contains(a.Detail, "qemu/100 scsi5") {
					t.Errorf("got %s: %s; want it refused", a.Outcome, a.Detail)
				}
			})
		})
	}
}

func TestApproversSeeDetachedDiskAtOnceAndAttachedDiskWithinAMinute(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 3, "")
	s.inBubble(t, func(t *testing.T) {
		r := s.request(1)[0]
		s.attach(r)
		sleep(time.Minute)
		if found := s.service.Desk.Obstacles(t.Context(), r).Strings(); len(found) != 1 || !strings.Contains(found[0], "qemu/100 scsi5") {
			t.Errorf("attached: got %q", found)
		}
		s.sim.EditGuest(100, map[string]string{"scsi5": "none"})
		sleep(5 * time.Second) // the desk pauses between looks
		if found := s.service.Desk.Obstacles(t.Context(), r); len(found) > 0 {
			t.Errorf("detached: got %q", found)
		}
	})
}

func TestReviewShowsChangesToTarget(t *testing.T) {
	t.Parallel()
	s := newLoadSite(t, 4, "")
	s.inBubble(t, func(t *testing.T) {
		made := s.request(2)
		s.review(made)
		s.sim.EditGuest(firstInBin+1, map[string]string{"protection": "1"})
		sleep(2 * time.Second) // the desk pauses between looks
		if found := s.service.Desk.Obstacles(t.Context(), made[1]); !strings.Contains(fmt.Sprint(found), "protected") {
			t.Errorf("got %q", found)
		}
	})
}

const clickGuests = 75

func TestClickOnRemoveCostsFewRequests(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		undo        string
		first, next int // the next click shares the survey
	}{{"", 92, 18}, {"14d", 104, 29}} {
		s := newLoadSite(t, clickGuests, c.undo)
		s.inBubble(t, func(t *testing.T) {
			gateway := s.startGateway()
			for i, most := range []int{c.first, c.next} {
				early, all := s.click(gateway, firstInBin+i)
				t.Logf("undo %q, click %d: %d requests, %d of them before the answer", c.undo, i+1, all, early)
				if early > 15 || all > most {
					t.Errorf("want at most %d and 15", most)
				}
			}
		})
	}
}

// BenchmarkHostLoad counts the requests that reach the host. Its baselines are the same ops without a survey to share.
func BenchmarkHostLoad(b *testing.B) {
	started := func(b *testing.B, guests int, undo string) *binSite {
		s := newLoadSite(b, guests, undo)
		s.start()
		sleep(2 * time.Second) // until the service's first checks are over
		s.calls()
		return s
	}
	for _, targets := range []int{20, 200} {
		b.Run(fmt.Sprintf("destroys=%d/guests=%d", targets, 15*targets), func(b *testing.B) {
			for b.Loop() {
				one := started(b, 15*targets, "")
				one.destroy(1)
				alone, _ := one.calls()
				all := started(b, 15*targets, "")
				all.destroy(targets)
				together, surveying := all.calls()
				b.ReportMetric(float64(together), "requests")
				b.ReportMetric(float64(surveying), "survey-requests")
				b.ReportMetric(float64(alone*targets), "unshared-requests")
			}
		})
	}
	for name, undo := range map[string]string{"click": "", "click-into-bin": "14d"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s := started(b, clickGuests, undo)
				early, first := s.click(s.service.gateway.server.Handler, firstInBin)
				_, next := s.click(s.service.gateway.server.Handler, firstInBin+1)
				b.ReportMetric(float64(early), "requests-before-answer")
				b.ReportMetric(float64(first), "unshared-requests")
				b.ReportMetric(float64(next), "requests")
			}
		})
	}
}
