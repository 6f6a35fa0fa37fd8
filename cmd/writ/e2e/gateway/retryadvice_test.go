//go:build slow || long

package gateway

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// These tests follow the advice of a failed order, to show that it is true.

// approveDestroy requests the destroy of guest 911, and approves it.
func approveDestroy(w *servicetest.World) op.Nonce {
	w.T.Helper()
	destroy := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "eve"}, request.Spec{Intent: destroy, Reason: "unused"})
	sitetest.NoError(w.T, err)

	w.Sign(r)
	return r.Nonce
}

func wantAdvice(t *testing.T, s request.Status, advice string) {
	t.Helper()
	if !strings.Contains(s.ToRetry, advice) {
		t.Fatalf("got %+v, want the advice %q", s, advice)
	}
}

func wantSuccess(t *testing.T, s request.Status) {
	t.Helper()
	if s.Outcome != request.OutcomeSucceeded || s.ToRetry != "" {
		t.Errorf("got %+v, want a success without advice", s)
	}
}

func TestRetryAdviceForStrandedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		shortenUndo(w)
		w.Sim.PowerGuest(911, false)
		injectFault(w, cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", Stage: cluster.StageLock, Text: "can't lock file"})

		failed := statusAfter(w, 5*time.Minute, approveDestroy(w))
		if failed.Guest != bin.StateStranded {
			t.Fatalf("got %+v, want a stranded guest", failed)
		}
		wantAdvice(t, failed, "new request")

		wantSuccess(t, statusAfter(w, 5*time.Minute, approveDestroy(w)))
		if s := statusAfter(w, time.Second, failed.Nonce); s.ToRetry != "" {
			t.Errorf("the replaced request still advises %q", s.ToRetry)
		}
	})
}

func TestRetryAdviceWaitsForTheFence(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newFencingWorld(t)
		injectFault(w, cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: "/nodes/pve1/qemu/911"})
		lost := approveDestroy(w)
		w.Until("the failure", func() bool { return statusAfter(w, 10*time.Second, lost).Outcome == request.OutcomeFailed })

		wantAdvice(t, statusAfter(w, time.Second, lost), "writ recovery ls")

		lifted := statusAfter(w, 10*time.Minute, lost)
		wantAdvice(t, lifted, "new request")
		if strings.Contains(lifted.ToRetry, "writ recovery ls") {
			t.Errorf("after the fence: got %q", lifted.ToRetry)
		}

		wantSuccess(t, statusAfter(w, time.Minute, approveDestroy(w)))
	})
}

func TestRetryAdviceWarnsOfChangedTarget(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		repeatables[op.GuestDestroy](w).send(w)
		r := w.Requests()[0]

		w.Sim.EditGuest(911, map[string]string{"name": "shop"})
		w.Sign(r)

		wantAdvice(t, statusAfter(w, time.Minute, r.Nonce), "no longer what was ordered")
		wantSuccess(t, statusAfter(w, time.Minute, approveDestroy(w)))
	})
}

func TestRetryAdviceForHostCall(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const path, form = "/nodes/pve2/status", "command=reboot"
		w := newCallSite(t, "pve1", "pve2")
		w.Start()
		alice := pageOf(w, "alice")

		first := alice.asks("POST", path, form)
		w.Sign(first)
		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "POST", Path: "/access/users/*/token/*",
			Status: http.StatusForbidden, Reason: "Permission check failed", Body: `{"data":null}`,
		})
		alice.call("POST", path, form)
		wantAdvice(t, statusAfter(w, time.Minute, first.Nonce), "needs a new approval")

		second := alice.asks("POST", path, form)
		if n := countSent(w, "POST", path); n != 0 {
			t.Fatalf("the call was sent %d times without a new approval", n)
		}

		w.Sign(second)
		alice.call("POST", path, form)
		wantSuccess(t, statusAfter(w, time.Minute, second.Nonce))
	})
}
