package request_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// newPowerWorld returns a world in which people may stop guests.
func newPowerWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestStop, op.GuestShutdown, op.GuestReset}
	w.enforce(w.service)
	return w
}

// runs makes a guest run since an hour ago, in a process.
func (w *world) runs(vmid int, pid int64) {
	if !w.host.See(vmid).Found { // an op has removed it
		w.host.Make(vmid)
	}
	w.host.Change(vmid, func(g *op.Observed) {
		g.VMID, g.Status, g.NodeTime, g.Uptime, g.PID = vmid, "running", time.Now().Unix(), 3600, pid
	})
}

func (w *world) requestClass(c op.Class, vmid int) request.Request {
	w.t.Helper()
	a := destroy(vmid)
	a.Intent.Class = c
	r, err := w.desk.Make(w.t.Context(), agent, a)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (w *world) approve(r request.Request) {
	w.t.Helper()
	for _, person := range []string{"alice", "bob"} {
		if _, err := w.desk.Approve(w.t.Context(), desk, r.Nonce, sign(w.t, r, signer(person))); err != nil {
			w.t.Fatal(err)
		}
	}
	synctest.Wait()
}

func TestStopWithdrawsShutdownOfTheSameRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		w.runs(105, 4711)
		w.runs(106, 4712)
		shutdown, other, stop := w.requestClass(op.GuestShutdown,
			105), w.requestClass(op.GuestShutdown, 106), w.requestClass(op.GuestStop, 105)
		w.approve(stop)
		w.runs(105, 4800)
		next := w.requestClass(op.GuestShutdown, 105)
		clocktest.Pass(request.ReconcileEvery)
		if err := w.desk.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := w.desk.Get(t.Context(), desk, shutdown.Nonce)
		if err != nil || got.State != request.StateWithdrawn || got.EndedBy != "" ||
			!strings.HasPrefix(got.Why, "guest-stop "+stop.Nonce.Short()+" has ended the run") {
			t.Errorf("the shutdown that the stop replaces: got %s by %q, %q, %v", got.State, got.EndedBy, got.Why, err)
		}
		for name, n := range map[string]op.Nonce{"another guest": other.Nonce, "the next run": next.Nonce} {
			if got, err := w.desk.Get(t.Context(), desk, n); err != nil || got.State != request.StateOpen {
				t.Errorf("the shutdown of %s: got %s, %v, want it open", name, got.State, err)
			}
		}
	})
}

// A machine keeps its process when it is reset.
func TestResetSparesShutdownOfTheSameRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		w.runs(105, 4711)
		shutdown, reset := w.requestClass(op.GuestShutdown, 105), w.requestClass(op.GuestReset, 105)
		w.approve(reset)
		w.runs(105, 4711)
		clocktest.Pass(request.ReconcileEvery)
		if err := w.desk.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, err := w.desk.Get(t.Context(), desk, shutdown.Nonce); err != nil || got.State != request.StateOpen {
			t.Errorf("got %s, %q, %v, want it open", got.State, got.Why, err)
		}
	})
}

func TestStopWithdrawsShutdownOfItsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		w.runs(105, 4711)
		shutdown, stop := w.requestClass(op.GuestShutdown, 105), w.requestClass(op.GuestStop, 105)
		w.approve(stop)
		w.runs(105, 4800)
		_, err := w.desk.Approve(t.Context(), desk, shutdown.Nonce, sign(t, shutdown, signer("carol")))
		var no *request.RefusedError
		if !errors.As(err, &no) || !strings.Contains(no.Why, "has ended the run") {
			t.Errorf("got %v, want it refused, as the run has ended", err)
		}
	})
}

func TestShutdownOfAStoppedGuestSparesItsNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		r := w.requestClass(op.GuestShutdown, 105)
		w.runs(105, 4711)
		const why = "run: the guest wasn't running when this was requested. It was started"
		if got := w.desk.Obstacles(t.Context(), r).Strings(); len(got) != 1 || !strings.HasPrefix(got[0], why) {
			t.Errorf("started since: got %q", got)
		}
		w.approve(r)
		if o := w.op(r.Nonce); o.Failed == nil || o.Failed.Kind != op.KindPrecondition || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("approved all the same: got %s, %+v", o.State, o.Failed)
		}
	})
}

func TestObstaclesIncludeMissingRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		w.runs(105, 4711)
		r := w.requestClass(op.GuestShutdown, 105)
		w.host.Lock()
		w.host.Misconfigured = op.Obstacles{{Field: "rights", Text: "grant them"}}
		w.host.Unlock()
		if got := w.desk.Obstacles(t.Context(), r).Strings(); len(got) != 1 || got[0] != "rights: grant them" {
			t.Errorf("got %q", got)
		}
	})
}

func TestObstaclesAreCurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		w.runs(105, 4711)
		r := w.requestClass(op.GuestShutdown, 105)
		if got := w.desk.Obstacles(t.Context(), r); len(got) > 0 {
			t.Errorf("nothing has changed: got %q", got)
		}
		w.runs(105, 4800)
		w.reconcileFor(time.Second) // the last look is reused for ten times as long as it took
		if got := w.desk.Obstacles(t.Context(), r).Strings(); len(got) != 1 ||
			!strings.HasPrefix(got[0], "run: the guest was restarted since") {
			t.Errorf("restarted: got %q", got)
		}
		w.approve(r)
		if o := w.op(r.Nonce); o.Failed == nil || o.Failed.Kind != op.KindPrecondition || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("approved all the same: got %s, %+v", o.State, o.Failed)
		}
		w.host.SetUnreachable(errors.New("no route to host"))
		w.reconcileFor(time.Second)
		if got := w.desk.Obstacles(t.Context(), r).Strings(); !slices.Equal(got,
			[]string{"unknown: the target can't be read: no route to host"}) {
			t.Errorf("the host is away: got %q", got)
		}
	})
}

func TestReusedObstaclesCarryTheirAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPowerWorld(t)
		r := w.requestClass(op.GuestShutdown, 105)
		w.runs(105, 4711)
		w.host.OnSurvey = func(ctx context.Context) { _ = clocktest.Clock{}.Wait(ctx, 8*time.Second) }
		w.desk.Obstacles(t.Context(), r)

		for _, age := range []string{"38 seconds ago", "68 seconds ago"} {
			clocktest.Pass(30 * time.Second)
			got := w.desk.Obstacles(t.Context(), r)
			if len(got) != 1 || !strings.Contains(got[0].Text, age) || strings.Count(got[0].Text, "checked") != 1 {
				t.Errorf("got %q, want one obstacle of %s", got, age)
			}
		}
	})
}
