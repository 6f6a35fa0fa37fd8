//go:build slow || long

package service_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A troubledView has commits that take ten seconds, or fail.
type troubledView struct {
	projections.ViewStore

	isSlow, isFull, isLedgerDown atomic.Bool
}

func (v *troubledView) Commit(ctx context.Context, b projections.Batch) error {
	if v.isSlow.Load() {
		time.Sleep(10 * time.Second)
	}
	if v.isFull.Load() {
		return errors.New("disk full")
	}
	return v.ViewStore.Commit(ctx, b)
}

func startWithTroubledRefusals(w *servicetest.World) *troubledView {
	view := &troubledView{ViewStore: viewtest.NewMemory()}
	s, err := service.StartWrapped(w.T.Context(), service.Options{Config: w.Conf, Log: slog.New(slog.DiscardHandler)},
		func(s eventstore.Store) eventstore.Store { return unreachableStore{s, &view.isLedgerDown} },
		func(name string) projections.ViewStore {
			if name == "refusals" {
				return view
			}
			return viewtest.NewMemory()
		})
	sitetest.NoError(w.T, err)

	w.Service, w.Gateway = s, s.GatewayURL
	clocktest.Pass(time.Minute)
	return view
}

func submitUnsigned(w *servicetest.World) {
	w.Service.Engine.RunSignedJob(w.T.Context(), job.Submission{Intent: sitetest.Destroy105().Intent})
	clocktest.Pass(5 * time.Second)
}

// wantViewStates checks the state of the view of refusals, which it returns, and that of all others.
func wantViewStates(w *servicetest.World, ofRefusals, ofOthers string) (refusals record.Projection) {
	w.T.Helper()
	var list record.ProjectionList
	_, text := askDuringBuild(w, "", "GET", w.Service.URL+"/v1/projections", "")
	sitetest.NoError(w.T, json.Unmarshal([]byte(text), &list))
	if len(list.Projections) != len(service.ViewNames) {
		w.T.Fatalf("got %s", text)
	}

	for _, p := range list.Projections {
		want := ofOthers
		if p.Name == "refusals" {
			want = ofRefusals
			refusals = p
		}
		if p.State != want || p.Purpose == "" || (want == record.ViewCurrent && p.Position != *list.LedgerPosition) {
			w.T.Errorf("got %+v, want it %s, with a purpose", p, want)
		}
	}
	return refusals
}

func TestEveryViewReportsItsState(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		view := startWithTroubledRefusals(w)
		wantViewStates(w, record.ViewCurrent, record.ViewCurrent)

		view.isSlow.Store(true)
		submitUnsigned(w)
		if p := wantViewStates(w, record.ViewBehind, record.ViewCurrent); p.LagSeconds == nil || int(*p.LagSeconds+0.5) != 5 {
			t.Errorf("got %+v, want a lag of 5 s", p)
		}

		view.isSlow.Store(false)
		view.isFull.Store(true)
		clocktest.Pass(10 * time.Second)
		wantViewStates(w, record.ViewFailing, record.ViewCurrent)

		view.isFull.Store(false)
		clocktest.Pass(time.Minute)
		if p := wantViewStates(w, record.ViewCurrent, record.ViewCurrent); !strings.Contains(p.LastError, "disk full") {
			t.Errorf("got the last error %q", p.LastError)
		}

		view.isLedgerDown.Store(true)
		wantViewStates(w, record.ViewUnknown, record.ViewUnknown)
		view.isLedgerDown.Store(false)
	})
}

func TestRebuildWaitsUntilItHasBegunAndEnded(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		view := startWithTroubledRefusals(w)
		rebuild := func() (int, string) {
			return writtest.Run(t, admin.Commands, "store", "rebuild-views", "refusals", "--wait", "--url", w.Service.URL)
		}

		view.isSlow.Store(true)
		submitUnsigned(w) // its commit delays the rebuild by five seconds
		began := time.Now()
		if code, said := rebuild(); code != 0 || time.Since(began) < 14*time.Second || !strings.Contains(said, "refusals 0%") {
			t.Errorf("got %d after %s:\n%s", code, time.Since(began), said)
		}
		wantViewStates(w, record.ViewCurrent, record.ViewCurrent)

		view.isSlow.Store(false)
		view.isFull.Store(true)
		if code, said := rebuild(); code != 1 || !strings.Contains(said, "disk full") {
			t.Errorf("for a view that fails, got %d:\n%s", code, said)
		}
	})
}

func TestLedgerPositionIsKnownAfterRestart(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Stop()
		w.Start()
		clocktest.Pass(time.Minute)

		newest, err := w.Service.Store.Newest(t.Context())
		sitetest.NoError(t, err)
		_, metrics := askDuringBuild(w, "", "GET", w.Service.URL+"/metrics", "")
		if want := fmt.Sprintf("\nwrit_ledger_position %d\n", newest); !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %q", want)
		}
	})
}
