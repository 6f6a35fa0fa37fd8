package httpapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

// Guests that are still protected after their op has ended are listed separately from ops in flight, until the writ expires.
// That includes protections that people must lift.
func TestRecoveryListsProtectedGuests(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Now = clocktest.From(since.Add(time.Hour)) })
	behind := func(n uint64, valid time.Duration) *viewtest.Story {
		st := viewtest.NewStory(t, s.store, viewtest.Nonce(n)).At(viewtest.Start.Add(time.Duration(n) * time.Minute))
		claim(st, signed(t, viewtest.Nonce(n), valid))
		st.Launching()
		st.Fenced()
		st.Failed(op.KindNotExecuted, op.EffectNone)
		return st
	}
	const day = 24 * time.Hour
	stands, left, expired, over := behind(1, day), behind(2, day), behind(3, time.Hour), behind(4, day)
	for _, st := range []*viewtest.Story{left, expired} {
		st.Append(&op.FenceReleased{Header: st.Header(), Reason: "qm set 105 --delete protection"})
		s.queue.left = append(s.queue.left, queued(st.Op.Nonce, op.StateFailedClean))
	}
	over.FenceReleased() // and the view lags behind
	s.queue.items = []recoveryqueue.Item{queued(stands.Op.Nonce, op.StateFailedClean), queued(over.Op.Nonce, op.StateFailedClean)}
	s.engine.waiting = map[op.Nonce]string{stands.Op.Nonce: "until 03:12"}

	got := getRecovery(t, s)
	if len(got.Ops) != 0 || len(got.Fenced) != 2 {
		t.Fatalf("got %+v, want nothing in flight and two guests", got)
	}
	if g := got.Fenced[0]; g.Nonce != string(stands.Op.Nonce) || g.LeftToPeople || g.Detail != "until 03:12" ||
		g.Target.Guest.VMID != 105 || g.Name != "web-3" {
		t.Errorf("got %+v, want the one that writ lifts", g)
	}
	if g := got.Fenced[1]; g.Nonce != string(left.Op.Nonce) || !g.LeftToPeople || g.Detail != "qm set 105 --delete protection" {
		t.Errorf("got %+v, want the one that is left to people", g)
	}
}

func TestRecoveryListsAProtectionUntilItOrItsGuestIsGone(t *testing.T) {
	guest := op.Observed{Found: true, Type: op.QEMU, VMID: 105, Name: "web-3", SMBIOSUUID: "a", VMGenID: "a", MACs: []string{"a"}}
	protected := guest
	protected.Protection = true
	renamed, successor := protected, protected
	renamed.Name = "shop"
	successor.SMBIOSUUID, successor.VMGenID, successor.MACs = "b", "b", []string{"b"}
	for name, c := range map[string]struct {
		now    op.Observed
		err    error
		listed int
	}{
		"still there":                  {protected, nil, 1},
		"unprotected by hand":          {guest, nil, 0},
		"renamed":                      {renamed, nil, 1},
		"the host is down":             {op.Observed{}, errors.New("no route to host"), 1},
		"destroyed":                    {op.Observed{}, nil, 0},
		"another guest has its number": {successor, nil, 0},
	} {
		s := newSite(t, func(cfg *httpapi.Config) {
			cfg.Now = clocktest.From(since.Add(time.Hour))
			cfg.Ops.ReadGuest = func(context.Context, op.Target) (op.Observed, error) { return c.now, c.err }
		})
		st := viewtest.NewStory(t, s.store, viewtest.Nonce(1))
		claim(st, signed(t, viewtest.Nonce(1), 24*time.Hour))
		st.Append(&op.Launching{
			Header: st.Header(), Node: "pve2", Credential: "writ@pve!x", Observed: guest,
			Request: op.Request{Method: "DELETE", Path: "/nodes/pve2/qemu/105"},
		})
		st.Fenced()
		st.Failed(op.KindNotExecuted, op.EffectNone)
		st.Append(&op.FenceReleased{Header: st.Header(), Reason: "qm set 105 --delete protection"})
		s.queue.left = append(s.queue.left, queued(st.Op.Nonce, op.StateFailedClean))
		if got, err := s.api.RecoveryWithoutHost(t.Context()); err != nil || len(got.Fenced) != 1 {
			t.Errorf("%s, before the host is asked: got %+v, %v; want the guest", name, got.Fenced, err)
		}
		if got := getRecovery(t, s).Fenced; len(got) != c.listed {
			t.Errorf("%s: got %+v, want %d guests", name, got, c.listed)
		}
		if got, err := s.api.RecoveryWithoutHost(t.Context()); err != nil || len(got.Fenced) != c.listed {
			t.Errorf("%s, from the host's last answer: got %+v, %v; want %d guests", name, got.Fenced, err, c.listed)
		}
	}
}

func TestRecoverySaysWhatBecomesOfFencedGuestInRecycleBin(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Now = clocktest.From(since.Add(time.Hour)) })
	st := viewtest.NewStory(t, s.store, viewtest.Nonce(1))
	claim(st, signed(t, viewtest.Nonce(1), 24*time.Hour))
	st.Append(&op.Launching{
		Header: st.Header(), Node: "pve2", Credential: "writ@pve!x", Observed: op.Observed{Found: true, Protection: true},
		Request: op.Request{Method: "DELETE", Path: "/nodes/pve2/qemu/105"},
	})
	st.Append(&op.Fenced{Header: st.Header(), VoidAt: viewtest.Start}) // it has found the guest still protected
	st.Failed(op.KindNotExecuted, op.EffectNone)
	s.queue.items = []recoveryqueue.Item{queued(st.Op.Nonce, op.StateFailedClean)}
	g, head := bin.New(bin.GuestStream(105)), bin.Header{Request: st.Op.Nonce}
	for _, c := range []struct {
		after bin.Event
		want  string
	}{
		{&bin.Ordered{Header: head, Order: bin.Order{Target: st.Op.Started.Target, SetAside: viewtest.Nonce(2)}}, "writ tries its destroy again"},
		{&bin.Stranded{Header: head}, "until you request its destroy again"},
	} {
		var err error
		if g, err = bin.Append(t.Context(), s.store, clocktest.Clock{}, g, c.after); err != nil {
			t.Fatal(err)
		}
		if got := getRecovery(t, s).Fenced; len(got) != 1 || !strings.Contains(got[0].Detail, c.want) {
			t.Errorf("after %s: got %+v, want %q", c.after.Type(), got, c.want)
		}
	}
	// Removing the protection would keep the guest, so people aren't asked to.
	st.Append(&op.FenceReleased{Header: st.Header(), Reason: "the guest is in the recycle bin, so it stays protected"})
	s.queue.items, s.queue.left = nil, s.queue.items
	if got := getRecovery(t, s).Fenced; len(got) != 0 {
		t.Errorf("after the fence: got %+v", got)
	}
}
