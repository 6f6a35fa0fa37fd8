//go:build slow || long

package gateway

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/views/deskviews"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/guests"
)

// A viewQuestion is asked of both kinds of views. If request.Views promises "at least" an answer, the scanned one may have more.
type viewQuestion struct {
	name    string
	atLeast bool
	ask     func(request.Views) ([]string, error)
}

// The desk's own tests run on the scanned views, so they only prove something if those answer as the service's do.
func TestScannedViewsAnswerAsTheServicesDo(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		began := time.Now()
		w.Remove(105)
		w.FillLedger()
		clocktest.Pass(time.Minute)
		later := time.Now()
		addFailedAndHangingOps(w)

		runnerOf := func(p projections.Projection) *projections.Runner { return w.Service.View(p.Name()) }
		inBin := guests.NewBin(runnerOf(guests.View{}), w.Service.Store, time.Now)
		projected := deskviews.New(runnerOf, w.Service.Store, nil, inBin.Current, time.Now)
		scanned := requesttest.ScannedViews{Ledger: w.Service.Store}

		answered := map[string]bool{}
		for _, q := range viewQuestions(t.Context(), began, later) {
			want, err := q.ask(projected)
			sitetest.NoError(t, err)
			got, err := q.ask(scanned)
			sitetest.NoError(t, err)

			if q.atLeast {
				got = slices.DeleteFunc(got, func(row string) bool { return !slices.Contains(want, row) })
			}
			if !reflect.DeepEqual(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("%s: the scanned views have %q, and the service's %q", q.name, got, want)
			}
			answered[q.name] = answered[q.name] || len(want) > 0
		}

		for name, hasRows := range answered {
			if !hasRows {
				t.Errorf("the ledger has nothing for %s", name)
			}
		}
	})
}

func addFailedAndHangingOps(w *servicetest.World) {
	w.T.Helper()
	injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "POST", Path: "/nodes/*/qemu/201/status/stop", Status: 403, Reason: "no"})
	for _, r := range w.Requests() {
		if r.Plan.Class == op.GuestStop {
			w.Sign(r)
		}
	}

	const noAnswer = 596 // the node's proxy has lost the call
	injectFault(w, cluster.Fault{Kind: cluster.FaultAnswer, Method: "POST", Path: "/nodes/*/qemu/911/status/stop", Status: noAnswer})
	w.Sim.PowerGuest(911, true)
	stop := op.Intent{Class: op.GuestStop, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: stop, Reason: "it hangs"})
	sitetest.NoError(w.T, err)
	w.Sign(r)
	clocktest.Pass(time.Second)
}

func viewQuestions(ctx context.Context, times ...time.Time) (all []viewQuestion) {
	add := func(name string, atLeast bool, ask func(request.Views) ([]string, error)) {
		all = append(all, viewQuestion{name, atLeast, ask})
	}

	add("Guests", true, func(v request.Views) ([]string, error) { return v.Guests(ctx) })
	add("Open", true, func(v request.Views) ([]string, error) { return asText(v.Requests().Open(ctx)) })
	add("List", true, func(v request.Views) ([]string, error) {
		page, _, err := v.Requests().List(ctx, "", request.Query{Limit: request.MaxPage})
		return asText(page, err)
	})
	add("UnfinishedOn", true, func(v request.Views) ([]string, error) {
		return asText(v.UnfinishedOn(ctx, func(op.Target) bool { return true }))
	})
	add("InBin", false, func(v request.Views) ([]string, error) {
		byVMID, err := v.InBin(ctx)
		return asText(slices.Collect(maps.Keys(byVMID)), err)
	})

	for _, digit := range "0123456789abcdef" {
		add("WithPrefix", false, func(v request.Views) ([]string, error) { return asText(v.Requests().WithPrefix(ctx, string(digit))) })
	}
	add("Call", false, func(v request.Views) (calls []string, _ error) {
		orders, _, err := v.Requests().List(ctx, "", request.Query{Limit: request.MaxPage})
		for _, n := range orders {
			call, err := v.Requests().Call(ctx, n)
			if err != nil {
				return nil, err
			}
			if call != nil {
				calls = append(calls, fmt.Sprint(call.Nonce, call.Client, call.Intent.Class, call.Refused != nil))
			}
		}
		return calls, err
	})

	for _, since := range times {
		for _, vmid := range []int{105, 201, 202, 203, 205, 207, 911} {
			add("OnGuest", false, func(v request.Views) ([]string, error) { return asText(v.OnGuest(ctx, vmid, since)) })
			add("Attempted", false, func(v request.Views) ([]string, error) { return asText(v.Attempted(ctx, vmid, since)) })
			add("OpsIn", false, func(v request.Views) ([]string, error) { return asText(v.OpsIn(ctx, op.StateSucceeded, vmid, since)) })
			for _, guest := range []string{fmt.Sprint(vmid), fmt.Sprint("app-", vmid)} {
				add("Unsuccessful", false, func(v request.Views) ([]string, error) { return asText(v.Unsuccessful(ctx, guest, since)) })
			}
		}
	}
	return all
}

func asText[T any](rows []T, err error) (texts []string, _ error) {
	for _, row := range rows {
		texts = append(texts, fmt.Sprint(row))
	}
	return texts, err
}
