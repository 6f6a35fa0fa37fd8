//go:build slow || long

package kills_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

var (
	kills = flag.Int("kills", 6, "how often TestKills kills the service")
	seed  = flag.Uint64("seed", 1, "what chance is made from; when which process does what is not up to it")
)

const (
	// callers deliver at the same time.
	callers = 8
	// With fewer kills, the test doesn't wait until recovery has settled all lost requests, which takes
	// about ten seconds.
	few = 20
)

// life returns how long a service lives once it answers: usually a moment, sometimes long enough
// for recovery to settle lost requests.
func (s *site) life() time.Duration {
	least, most := time.Duration(0), 250*time.Millisecond
	switch n := s.rng.IntN(100); {
	case s.quick: // no time for long lives
	case n < 3:
		least, most = 9*time.Second, 11*time.Second
	case n < 25:
		most = time.Second
	}
	return least + time.Duration(s.rng.Int64N(int64(most-least)))
}

// round is one life of the service.
func (s *site) round() {
	s.t.Helper()
	if s.rng.IntN(3) == 0 {
		s.cluster.harm(s.rng, s.load.coming(s.rng.IntN(6)))
	}
	s.start()
	if s.rng.IntN(5) == 0 {
		s.pause(time.Duration(s.rng.Int64N(int64(60 * time.Millisecond))))
		s.early++
		s.kill()
		return
	}
	base := s.answers()
	s.load.serve(base, 4+s.rng.IntN(8))
	life := s.life()
	s.pause(life / 2)
	s.cluster.release(s.rng, false)
	if s.rng.IntN(2) == 0 {
		r := s.recovery(base)
		s.lift(r)
		s.giveUp(base, r)
	}
	s.pause(life - life/2)
	if s.rng.IntN(12) == 0 {
		s.killStopping()
		return
	}
	s.kill()
}

// The service is killed at random moments. It runs each order at most once, on the right target,
// and forgets nothing that it has acknowledged.
func TestKills(t *testing.T) {
	t.Parallel()
	s := newSite(t, build(t))
	s.quick = *kills < few
	ctx, cancel := context.WithCancel(t.Context())
	s.load.run(ctx, callers)
	began := time.Now()
	for s.killed < *kills {
		s.round()
	}
	cancel()
	s.load.calls.Wait()
	t.Logf("killed %d times in %s, %d of them before it answered, %d while it stopped; the slowest start took %s",
		s.killed, time.Since(began).Round(time.Second), s.early, s.stopping, s.slowest.Round(time.Millisecond))

	left := s.settle()
	s.stop()
	s.verifyAudit(left, "--store", s.events)
	s.account(left)
	s.report()
}

// settle is the last life, without faults. All writs are submitted again until nothing changes, and
// people settle what the host's evidence doesn't decide. It returns the nonces that are left, which
// only a quick run may have.
func (s *site) settle() map[string]bool {
	s.t.Helper()
	s.cluster.calm()
	s.start()
	base := s.answers()
	s.load.serve(base, 0)
	quick, enough := time.Now().Add(500*time.Millisecond), time.Now().Add(2*time.Minute)
	for {
		r := s.recovery(base)
		ready := r.Surveyed && r.CaughtUp // before all is delivered once more
		s.lift(r)
		if !s.quick {
			s.giveUp(base, r)
		}
		blocked := make(map[string]bool)
		for _, it := range r.Ops {
			blocked[targetOf(it).Key()] = true
		}
		var calls sync.WaitGroup
		for some := range slices.Chunk(s.load.open(), 64) {
			for _, o := range some {
				if !blocked[o.intent.Target.Key()] {
					calls.Go(func() { s.load.deliver(o, base, "?wait=1s") })
				}
			}
			calls.Wait()
		}
		r = s.recovery(base)
		ended := r.Surveyed && r.CaughtUp && len(r.Ops) == 0 && len(s.load.open()) == 0
		if ended || (s.quick && ready && time.Now().After(quick)) {
			left := make(map[string]bool)
			for _, it := range r.Ops {
				left[it.Nonce] = true
			}
			return left
		}
		if time.Now().After(enough) {
			s.t.Errorf("long after the last kill ops are still in flight, or to be delivered again:\n%s", s.unsettled(r))
			return nil
		}
		s.pause(200 * time.Millisecond)
	}
}

// lift removes the protection that recovery has set, once the operation is settled and no request
// can be on its way. Guests in the recycle bin stay protected.
func (s *site) lift(r ops.Recovery) {
	s.t.Helper()
	if !r.CaughtUp || !r.Surveyed || !s.cluster.still() {
		return
	}
	open := make(map[int]bool)
	for _, it := range r.Ops {
		if it.Target.Guest != nil {
			open[it.Target.Guest.VMID] = true
		}
	}
	for _, g := range s.cluster.guests() {
		if g.Protection && !open[g.VMID] && g.VMID < firstRecycled {
			// The guest may be gone.
			_ = s.cluster.sim(http.MethodPost, fmt.Sprintf("guests/%d", g.VMID),
				map[string]any{"config": map[string]string{"protection": ""}}, nil)
		}
	}
}

// rightlyOpen reports whether an operation rightly waits for people: its worker was killed and may
// have left children, the host's proxies duplicated its request, or it was lost and no fence covers
// its class.
func rightlyOpen(it ops.RecoveryItem) bool {
	says := func(why string) bool { return strings.Contains(it.Detail, why) }
	return it.Indeterminate && (says("unexpected status") || says("tasks of the host can be this attempt's") ||
		(says("a late call can't be ruled out") && !fenced(it)))
}

// fenced reports whether the host's protection of a guest blocks this class.
func fenced(it ops.RecoveryItem) bool {
	on := targetOf(it)
	return op.Class(it.Class).On(on).Requests[on.Kind()].Protection == class.Respected
}

// targetOf returns the target of an item in the recovery queue.
func targetOf(it ops.RecoveryItem) op.Target {
	t := op.Target{Node: it.Target.Node, Volume: it.Target.Volume, Disk: it.Target.Disk}
	if g := it.Target.Guest; g != nil {
		t.Guest = &op.Guest{Type: op.GuestType(g.Type), VMID: g.VMID}
	}
	if p := it.Target.Pool; p != nil {
		t.Pool = &op.Pool{Kind: op.PoolKind(p.Kind), Name: p.Name, VolumeGroup: p.VolumeGroup}
	}
	return t
}

func (s *site) unsettled(r ops.Recovery) string {
	var all []string
	for _, it := range r.Ops {
		all = append(all, fmt.Sprintf("in flight: op %s (%s) is %s, waits for %s, %s", it.OpID, it.Class, it.State, it.WaitsFor, it.Detail))
	}
	for _, o := range s.load.open() {
		all = append(all, fmt.Sprintf("to be delivered: %s of %s: %s", o.intent.Class, o.intent.Target, o.last))
	}
	return strings.Join(all[:min(len(all), 20)], "\n")
}

func (s *site) report() {
	s.t.Helper()
	l := s.load
	s.t.Logf("people settled %d ops", s.givenUp)
	s.t.Logf("%d writs, delivered %d times, %d of these never answered; %d benign orders; %d guests that no order names",
		len(l.orders), l.deliveries, l.cut, len(l.benign), len(l.bystanders))
	for _, told := range slices.Sorted(maps.Keys(l.told)) {
		s.t.Logf("told %6d times: %s", l.told[told], told)
	}
	for _, name := range slices.Sorted(maps.Keys(s.cluster.injected)) {
		s.t.Logf("fault %3d times: %s", s.cluster.injected[name], name)
	}
}
