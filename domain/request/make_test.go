package request_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestManyRequestsOfACallerDontDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.FindDelay = 20 * time.Second
		for range 30 {
			go func() { _, _ = w.desk.Make(t.Context(), agent, destroy(105)) }()
		}
		synctest.Wait()
		began := time.Now()
		if _, err := w.desk.Make(t.Context(), bot, destroy(106)); err != nil {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("it took %s", took)
		}
		clocktest.Pass(time.Hour)
	})
}

func TestMakeRefusesAndRecordsNothing(t *testing.T) {
	for want, spoil := range map[string]func(*world, *request.Spec){
		"gateway":       func(_ *world, s *request.Spec) { s.Intent.Class = op.HostCall },
		"whole seconds": func(_ *world, s *request.Spec) { s.ValidFor = 1500 * time.Millisecond },
		"guest":         func(_ *world, s *request.Spec) { s.Intent.Target = op.Target{Node: "pve1"} },
		"only root": func(w *world, _ *request.Spec) {
			w.host.Do(func(h *hosttest.Host) {
				h.Losses.Obstacles = op.Obstacles{{Field: op.FieldRootOnly, Text: "only root may"}}
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			spec := destroy(105)
			spoil(w, &spec)

			_, err := w.desk.Make(t.Context(), agent, spec)
			if !errors.As(err, new(*request.RefusedError)) || !strings.Contains(err.Error(), want) || len(w.requests()) > 0 {
				t.Errorf("got %v and the requests %v; want a refusal with %q", err, w.requests(), want)
			}
		})
	}
}

func TestMakeRecordsNothingIfAStepIsUnavailable(t *testing.T) {
	for step, fail := range map[string]func(*world){
		"the policy": func(w *world) { w.store.Cut() },
		"the facts":  func(w *world) { w.host.Do(func(h *hosttest.Host) { h.Failures = map[string]int{"Facts": 1} }) },
		"the plan": func(w *world) {
			w.host.OnNextPlan = func() { w.host.Do(func(h *hosttest.Host) { h.Unreachable = errors.New("timeout") }) }
		},
		"the node's clock": func(w *world) {
			w.host.OnNextPlan = func() { w.host.Do(func(h *hosttest.Host) { h.Failures = map[string]int{"Time": 1} }) }
		},
		"the last check": func(w *world) { w.host.OnNextPlan = func() { w.full = errors.New("no space") } },
	} {
		inBinWorld(t, func(t *testing.T, w *world) {
			w.reconcile(t)
			fail(w)

			_, err := w.desk.Make(t.Context(), desk, destroy(105))
			if !errors.As(err, new(*request.UnavailableError)) || len(w.requests()) > 0 {
				t.Errorf("%s: got %v and the requests %v; want a temporary error", step, err, w.requests())
			}
		})
	}
}
