//go:build slow || long

package instances_test

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

const (
	lease = 20 * time.Second
	tick  = 2 * time.Second
)

// A site has instances that share a ledger and a clock.
type site struct {
	t       *testing.T
	store   *countingStore
	now     time.Time
	running []*process
}

type process struct {
	*instances.Member
	instances.State
}

type countingStore struct {
	eventstore.Store

	read int
}

func (c *countingStore) ReadStream(ctx context.Context, s eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for e, err := range c.Store.ReadStream(ctx, s, from) {
			c.read++
			if !yield(e, err) {
				return
			}
		}
	}
}

func newSite(t *testing.T) *site {
	return &site{t: t, store: &countingStore{Store: storetest.NewMemory("3f9c2ab41d6e4a70")}, now: time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// start returns once all instances have heard of the new one.
func (s *site) start(name string) *process {
	p := &process{instances.NewMember(s.store, name, lease, s.now), instances.State{Gateway: true}}
	s.running = append(s.running, p)
	s.pass(10 * tick)
	return p
}

func (s *site) kill(p *process) {
	s.running = slices.DeleteFunc(s.running, func(other *process) bool { return other == p })
}

func (s *site) stop(p *process) {
	s.must(p.ReportStop(s.t.Context(), s.now))
	s.kill(p)
	s.pass(2 * tick)
}

// pass takes longer steps through long times.
func (s *site) pass(d time.Duration) {
	step := tick
	if d > time.Hour {
		step = time.Minute
	}
	for ; d > 0; d -= step {
		s.now = s.now.Add(step)
		for _, p := range s.running {
			s.must(p.Read(s.t.Context(), p.State, s.now))
			s.must(p.Report(s.t.Context(), s.now))
		}
	}
}

func (s *site) reports() int {
	head, err := s.store.Head(s.t.Context(), op.InstancesStream)
	s.must(err)
	return int(head.Revision) + 1
}

// wantAttention compares the beginnings of an instance's entries.
func (s *site) wantAttention(at *process, want ...string) {
	s.t.Helper()
	var got []string
	for _, e := range at.View().Attention(s.now) {
		got = append(got, e.Text)
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

func TestSingleInstanceOnlyReportsStartChangeAndStop(t *testing.T) {
	s := newSite(t)
	a := s.start("a")
	s.pass(time.Hour)
	a.Digests.Tokens = op.DigestOf([]byte("new"))
	s.pass(time.Hour)
	s.stop(a)
	if got := s.reports(); got != 3 {
		t.Errorf("got %d reports, want 3", got)
	}
}

func TestInstancesRepeatReportsOnlyInCompany(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	before := s.reports()
	s.pass(time.Hour)
	if got := s.reports() - before; got != 2*12 {
		t.Errorf("two instances made %d reports in an hour, want 24", got)
	}
	s.wantAttention(a)

	s.stop(b)
	s.pass(instances.ReportEvery)
	before = s.reports()
	s.pass(time.Hour)
	if got := s.reports() - before; got != 0 {
		t.Errorf("a single instance made %d reports in an hour", got)
	}
}

func TestRestartOfSingleInstanceRaisesNothing(t *testing.T) {
	s := newSite(t)
	p := s.start("a")
	for _, next := range []struct {
		end  func(*process)
		name string
	}{{s.stop, "a"}, {s.kill, "a"}, {s.stop, "b"}, {s.kill, "c"}, {s.kill, "a"}} {
		next.end(p)
		p = s.start(next.name)
		s.wantAttention(p)
		s.pass(2 * instances.SilentAfter)
		s.wantAttention(p)
		if got := p.View().OtherGateways(time.Time{}, s.now); len(got) > 0 {
			t.Errorf("%s lacks the changes of %q", next.name, got)
		}
	}
}

func TestGoneStandbyNeedsAttentionForOneDay(t *testing.T) {
	for text, crashes := range map[string]bool{"Instance b has been stopped": false, "Instance b has been silent": true} {
		s := newSite(t)
		a, b := s.start("a"), s.start("b")
		if crashes {
			s.kill(b)
			s.pass(instances.SilentAfter)
		} else {
			s.stop(b)
		}
		s.wantAttention(a, text)

		s.pass(23 * time.Hour)
		s.stop(a)
		a = s.start("a")
		s.wantAttention(a, text)

		s.pass(time.Hour)
		s.wantAttention(a)
		if got := a.View().OtherGateways(time.Time{}, s.now); !slices.Equal(got, []string{"b"}) {
			t.Errorf("got %q, want that the changes of b are still missing", got)
		}
		if got := a.View().OtherGateways(s.now.Add(-time.Hour), s.now); len(got) > 0 {
			t.Errorf("the last hour lacks the changes of %q", got)
		}
	}
}

func TestReturningStandbyHearsFromSilentLeader(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	s.stop(b)
	s.pass(2 * time.Hour)

	b = &process{Member: instances.NewMember(s.store, "b", lease, s.now)}
	s.running = append(s.running, b)
	for range 20 {
		s.pass(tick)
		s.wantAttention(b)
	}
	s.wantAttention(a)
}

func TestInstancesFindEachOtherAfterLongOutage(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	s.now = s.now.Add(2 * time.Hour)
	s.pass(2 * tick)
	s.wantAttention(a)
	s.wantAttention(b)
}

func TestAttentionNamesBrokenAndDifferingInstance(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	other := op.DigestOf([]byte("other"))
	for want, state := range map[string]instances.State{
		"Instance b can't use Proxmox VE":          {Problem: op.InstanceLacksHost},
		"Instance b can't start operations":        {Problem: op.InstanceHalted},
		"Instance b can't write to its disk":       {Problem: op.InstanceCannotWrite},
		"Instance b has other tokens":              {Digests: op.InstanceDigests{Tokens: other}},
		"Instance b has other clients":             {Digests: op.InstanceDigests{Clients: other}},
		"Instance b has other recipients":          {Digests: op.InstanceDigests{Recipients: other}},
		"Instance b has other guests or storages ": {Digests: op.InstanceDigests{Self: other}},
	} {
		b.State = state
		s.pass(2 * tick)
		s.wantAttention(a, want)
	}
}

func TestAllInstancesNoticeSharedName(t *testing.T) {
	s := newSite(t)
	a, b, clone := s.start("a"), s.start("b"), s.start("a")
	for _, p := range []*process{a, b, clone} {
		s.wantAttention(p, "Instance a shares its name")
	}

	s.stop(clone)
	s.wantAttention(a)
	s.wantAttention(b)
}

func TestStartReadsOnlyRecentReports(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	s.pass(6 * 24 * time.Hour)
	s.stop(b)
	s.stop(a)

	s.store.read = 0
	a = s.start("a")
	if s.reports() < 3000 || s.store.read > 2010 {
		t.Errorf("the start has read %d of %d reports", s.store.read, s.reports())
	}
	s.wantAttention(a, "Instance b has been stopped")
}

func TestLeaderGivesWayOnlyToStandbyThatWasBetterForALease(t *testing.T) {
	s := newSite(t)
	a, b := s.start("a"), s.start("b")
	want := func(when string, givesWay bool) {
		t.Helper()
		if got := a.View().GivesWay("a", s.now); got != givesWay {
			t.Errorf("%s: gives way: %t", when, got)
		}
	}

	a.Problem, b.Problem = op.InstanceLacksHost, op.InstanceLacksHost
	s.pass(time.Hour)
	want("neither can use the host", false)

	b.Problem = op.InstanceHalted
	s.pass(time.Hour)
	want("the standby is halted", false)

	b.Problem = ""
	s.pass(lease - tick)
	want("the standby has just recovered", false)
	s.pass(3 * tick)
	want("the standby has been better for a lease", true)

	s.stop(b)
	want("the standby has stopped", false)
}

func TestStandbyWithoutHostDoesNotFollowLeaderThatGivesWay(t *testing.T) {
	s := newSite(t)
	a, _, c := s.start("a"), s.start("b"), s.start("c")
	a.Problem, c.Problem = op.InstanceLacksHost, op.InstanceLacksHost
	s.pass(2 * lease)

	if !c.View().GivesWay("a", s.now) {
		t.Error("c would take over from a, and then pass the lead back")
	}
	if c.View().GivesWay("b", s.now) {
		t.Error("c wouldn't take over if b died")
	}
}
