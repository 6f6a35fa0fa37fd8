package request_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
)

// An action is one step in the history of guest 105. It may fail.
type action struct {
	name string
	do   func(context.Context, *world)
}

func actions() []action {
	requests := func(name string, by request.Caller, atOnce bool) action {
		return action{name, func(ctx context.Context, w *world) {
			spec := destroy(105)
			spec.AtOnce = atOnce
			_, _ = w.desk.Make(ctx, by, spec)
		}}
	}
	return []action{
		requests("person", desk, false), requests("agent", claude, false), requests("tool", tool, false), requests("empty", desk, true),
		{"approve", func(ctx context.Context, w *world) {
			if all := w.requests(); len(all) > 0 {
				made := w.history(all[len(all)-1]).Made
				for _, who := range []string{"alice", "bob"} {
					_, _ = w.desk.Approve(ctx, desk, made.Nonce, sign(w.t, request.Request{Document: made.Document}, signer(who)))
				}
			}
		}},
		{"keep", func(ctx context.Context, w *world) { _, _ = w.desk.Keep(ctx, desk, guest105, "we need it") }},
		{"unprotect", func(_ context.Context, w *world) { w.host.Change(105, func(g *op.Observed) { g.Protection = false }) }},
	}
}

// A takeBack takes a request back, and reports whether the caller hears of success.
type takeBack struct {
	name string
	do   func(*world, op.Nonce) bool
}

func takeBacks() []takeBack {
	withdraws := func(by request.Caller) func(*world, op.Nonce) bool {
		return func(w *world, n op.Nonce) bool {
			_, err := w.desk.Withdraw(w.t.Context(), by, n, "we need it")
			return err == nil
		}
	}
	return []takeBack{
		{"withdraw", withdraws(desk)},
		{"decline", withdraws(request.Caller{Name: "bob", ReadsAll: true, Approves: true})},
		{"void", func(w *world, n op.Nonce) bool {
			return w.desk.Void(w.t.Context(), n, op.No{By: "desk", Reason: "we need it"}).Outcome == job.Voided
		}},
		{"keep", func(w *world, _ op.Nonce) bool {
			_, err := w.desk.Keep(w.t.Context(), desk, guest105, "we need it")
			return err == nil
		}},
	}
}

// requests returns all requests on record, the oldest first.
func (w *world) requests() []op.Nonce {
	w.t.Helper()
	all, err := w.nonces(w.t.Context(), request.StreamPrefix)
	if err != nil {
		w.t.Fatal(err)
	}
	return all
}

// keepsAround reports whether the ledger has a keep before a request, and one after it.
func (w *world) keepsAround(n op.Nonce) (before, after bool) {
	w.t.Helper()
	made := false
	for e, err := range w.memory.ReadAll(w.t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		switch {
		case err != nil:
			w.t.Fatal(err)
		case string(e.Stream) == request.Stream(n):
			made = true
		case e.Type == bin.TypeKept && made:
			after = true
		case e.Type == bin.TypeKept:
			before = true
		}
	}
	return before, after
}

// falseSuccess returns what is wrong after a request was taken back with success; empty if nothing is.
func (w *world) falseSuccess(n op.Nonce) string {
	h, g := w.history(n), w.guest()
	keptBefore, keptAfter := w.keepsAround(n)
	repeatsRemoval := h.Made.AskedBy == tool.Name && keptBefore
	awaitsApproval := len(h.Approvals) == 0 && (h.Made.ByAgent || repeatsRemoval)
	switch {
	case w.op(n).State != op.StateVoided:
		return "its op can still run"
	case h.Order.SetAside == "":
		return "" // it was to destroy the guest without a wait
	case g.Request != n && (h.Order.AtOnce || awaitsApproval):
		return "" // it has made no guest wait
	case !keptAfter:
		return "no keep follows it"
	case g.State != bin.StateKept && g.State != bin.StateLeaving:
		return "the guest is " + string(g.State)
	}
	return ""
}

// A shortHistory is some actions, after which one request is taken back.
type shortHistory struct {
	actions []action
	crashAt int // the append of the last action after which the service crashes; 0: none
	back    takeBack
	request int
}

func (h shortHistory) String() string {
	var names []string
	for _, a := range h.actions {
		names = append(names, a.name)
	}
	return fmt.Sprintf("%s, crash after append %d, %s request %d", strings.Join(names, ", "), h.crashAt, h.back.name, h.request)
}

// play returns how many requests the history has made, whether it has reached its crash, and whether the last call succeeded.
func (h shortHistory) play(t *testing.T) (requests int, crashed, succeeded bool) {
	t.Helper()
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		appends := func() int { return 0 }
		for i, a := range h.actions {
			if i == len(h.actions)-1 && h.crashAt > 0 {
				appends = w.crashAtAppend(h.crashAt, 0)
			}
			ctx, cancel := context.WithTimeout(t.Context(), request.ReconcileEvery*30)
			a.do(ctx, w)
			cancel()
			synctest.Wait()
		}
		crashed = h.crashAt > 0 && appends() >= h.crashAt
		if h.crashAt > 0 && !crashed {
			return
		}
		if crashed {
			w.restart()
		}
		all := w.requests()
		if requests = len(all); h.request >= requests {
			return
		}
		n := all[h.request]
		succeeded = h.back.do(w, n)
		if h.back.name == "keep" && w.guest().Request != "" { // otherwise it has declined the requests
			n = w.guest().Request
		}
		if !succeeded {
			return
		}
		if wrong := w.falseSuccess(n); wrong != "" {
			t.Errorf("%s: success, but %s", h, wrong)
		}
	})
	return requests, crashed, succeeded
}

// playEveryHistory plays all histories of some actions, with a crash after each append of the last one if that is asked for.
func playEveryHistory(t *testing.T, length int, crashes bool) {
	t.Helper()
	played, successes := 0, 0
	playAll := func(h shortHistory) (crashed bool) {
		for requests := 1; h.request < requests; h.request++ {
			for _, h.back = range takeBacks() {
				if h.back.name == "keep" && h.request > 0 {
					continue // it names no request
				}
				if h.back.name == "decline" && length > 2 {
					continue // it differs from a withdrawal only in who may do it
				}
				var succeeded bool
				if requests, crashed, succeeded = h.play(t); requests == 0 {
					return crashed
				}
				played++
				if succeeded {
					successes++
				}
			}
		}
		return crashed
	}
	var extend func(past []action)
	extend = func(past []action) {
		if len(past) == length {
			playAll(shortHistory{actions: past})
			for at := 1; crashes && playAll(shortHistory{actions: past, crashAt: at}); {
				at++
			}
			return
		}
		next := actions()
		if len(past) == 0 {
			next = next[:4] // before the first request, the others do nothing
		}
		for _, a := range next {
			extend(append(slices.Clip(past), a))
		}
	}
	extend(nil)
	t.Logf("%d histories, %d with success", played, successes)
	if successes < played/2 {
		t.Error("most calls must succeed, or this test shows nothing")
	}
}

func TestTakingARequestBackKeepsItsGuestOrFails(t *testing.T) {
	playEveryHistory(t, 1, true)
}

func TestTakingARequestBackAfterEveryShortHistory(t *testing.T) {
	slowtest.OnlyInCI(t)
	playEveryHistory(t, 2, true)
	playEveryHistory(t, 3, false)
}

// The stream is about another guest by now, so nothing suggests a keep. Only the last check notices that there is none.
func TestTakingBackARequestOfADestroyedGuestFails(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		replaced := w.recycle()
		w.recycleAgain()
		w.passHours(51)
		w.host.Make(105)
		w.recycle()
		for _, back := range takeBacks() {
			if back.name != "keep" && back.do(w, replaced.Nonce) {
				t.Errorf("%s succeeds, although the guest was destroyed", back.name)
			}
		}
		w.wantState(bin.StateWaiting, "")
	})
}
