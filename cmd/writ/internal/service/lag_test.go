//go:build slow || long

package service

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestReadersMissNothingWhileViewsLag(t *testing.T) {
	for _, late := range []time.Duration{0, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			m := storetest.NewMemory("3f9c2ab41d6e4a70")
			s := newService(Options{Config: &config.Config{}, Log: slog.New(slog.DiscardHandler)})
			s.Store = &ledger.Ledger{Store: lateFeed{m, late}, StoreName: "memory"}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			inMemory := func(string) (projections.ViewStore, error) { return viewtest.NewMemory(), nil }
			if err := s.views.startIn(&workers{ctx: ctx}, inMemory); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			destroy := viewtest.NewStory(t, m, viewtest.Nonce(1))
			destroy.Started()
			destroy.Launching()
			destroy.Running("UPID:x")
			synctest.Wait()
			// With a shared token, only the ledger shows which tasks are writ's. A miss would raise a permanent alarm.
			task := outside.Task{Target: destroy.Header().Target, User: "writ@pve!x", UPID: "UPID:x", Began: viewtest.Start}
			if own, err := (outsideWatch{s}).startedByOp(ctx, task); !own || err != nil {
				t.Errorf("views %s late: got %t, %v, want the task recognised as writ's", late, own, err)
			}
			ops := status.New(s.views.of(status.View{}))
			if had, err := ops.HadGuest(ctx, task.Target.Guest.VMID); !had || err != nil {
				t.Errorf("views %s late: got %t, %v, want the VMID counted as used", late, had, err)
			}
			if failed, err := ops.FailedRemovals(ctx, s.Store, task.Target.Guest.VMID); len(failed) != 1 || err != nil {
				t.Errorf("views %s late: got %+v, %v, want the undecided removal", late, failed, err)
			}
			if nonces, err := s.deskViews().UnfinishedOn(ctx, func(on op.Target) bool { return on.Owner() == task.Target.Owner() }); len(nonces) != 1 || err != nil {
				t.Errorf("views %s late: got %v, %v, want the op in flight", late, nonces, err)
			}
			requesttest.NewStory(t, m, viewtest.Nonce(2)).Made("bot", "alice")
			if page, _, err := requests.New(s.views.of(requests.View{}), s.Store).List(ctx, "", request.Query{Limit: 1}); len(page) != 1 || err != nil {
				t.Errorf("views %s late: got %v, %v, want the new request", late, page, err)
			}
			viewtest.NewStory(t, m, viewtest.Nonce(3)).Voided()
			if page, err := appliedkeys.Current(s.views.of(appliedkeys.View{})).List(ctx, "", 0, 1); len(page.Entries) != 1 || err != nil {
				t.Errorf("views %s late: got %v, %v, want the void nonce", late, page.Entries, err)
			}
		})
	}
}

func TestUnreadableGuestMayBeInRecycleBin(t *testing.T) {
	store := storetest.NewFaulty(storetest.NewMemory(faultLedger))
	g := gatewayServer{service: &Service{Store: &ledger.Ledger{Store: store}}}
	if g.mayBeInBin(t.Context(), 105) {
		t.Error("a guest without a stream counts as in the recycle bin")
	}
	store.OnRead = func(storetest.ReadCall) (int, error) { return 0, errors.New("disk") }
	if !g.mayBeInBin(t.Context(), 105) {
		t.Error("an unreadable guest counts as outside the recycle bin")
	}
}
