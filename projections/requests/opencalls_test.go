package requests_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/viewtest"
)

// An older version's view lacks the calls' targets.
func TestOpenCallsOnFindsCallWhetherOrNotViewHasItsTarget(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	who := journal.Identity{Instance: "test"}
	who.Site.Agent = "lab"
	book := client.NewBook(who, store, clocktest.Clock{}, func() uint64 { return 1 })
	for _, vmid := range []int{105, 106} {
		in := op.Intent{Class: op.GuestStop, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}}
		call := &client.Ordered{Nonce: viewtest.Nonce(uint64(vmid)), UPID: fmt.Sprint("UPID:", vmid), Intent: in, Guest: &client.Guest{Type: op.QEMU, VMID: vmid}}
		if err := book.Record(ctx, "ci", func(*client.History) (client.Event, error) { return call, nil }); err != nil {
			t.Fatal(err)
		}
	}

	stored := viewtest.NewMemory()
	view := projections.New(store, "memory", stored, requests.View{}, slog.New(slog.DiscardHandler))
	ended := make(chan error, 1)
	go func() { ended <- view.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	if err := view.WaitCaughtUp(ctx); err != nil {
		t.Fatal(err)
	}

	targets := []string{"t" + string(viewtest.Nonce(105)), "t" + string(viewtest.Nonce(106))}
	if _, found, err := stored.Get(ctx, targets[0]); !found || err != nil {
		t.Fatalf("the view lacks the target: %v", err)
	}
	for _, forgotten := range [][]string{nil, targets} {
		if err := stored.Commit(ctx, projections.Batch{Delete: forgotten}); err != nil {
			t.Fatal(err)
		}

		calls, err := requests.New(view, store).OpenCallsOn(ctx, clocktest.Clock{}.Now(), func(t op.Target) bool { return t.Owner() == 105 })
		isWanted := func(o *client.Order) bool { return o.Nonce == viewtest.Nonce(105) }
		if err != nil || len(calls) != 1 || !slices.ContainsFunc(calls, isWanted) {
			t.Errorf("without %d targets: got %+v and %v, want only the call for 105", len(forgotten), calls, err)
		}
	}
}
