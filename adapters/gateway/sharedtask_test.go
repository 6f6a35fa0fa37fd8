package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func TestSharedTaskOfPruneReportsEachBackup(t *testing.T) {
	ended := func(volid, exit string, at int64) orders.Task {
		order := new(client.Order)
		order.UPID = "UPID:pve1:0000ABCD:00001234:6B000000:imgdel:107@local:alice@pve:"
		order.Intent.Target.Volume = volid
		return orders.Task{Order: order, Phase: orders.Ended, Exit: exit, EndAt: time.Unix(at, 0)}
	}
	shared := sharedOrders{ended("local:a", "declined", 20), ended("local:b", orders.OK, 10)}

	const exit = "1 of 2 backups were not deleted"
	task := shared.task()
	if task.Exit != exit || task.EndAt.Unix() != 20 || !strings.Contains(task.Order.UPID, ":prunebackups:local:") {
		t.Errorf("got task %s: %+v", task.Order.UPID, task)
	}

	want := []string{"backup local:b: OK", "backup local:a: declined", "TASK ERROR: " + exit}
	if got := shared.log(time.Time{}, func(orders.Task) []string { return nil }); !slices.Equal(got, want) {
		t.Errorf("got the log %q, want %q", got, want)
	}
}

func TestSharedLogWaitsUntilItsOrdersAreJudged(t *testing.T) {
	order := new(client.Order)
	order.Intent.Target.Volume, order.At = "local:a", time.Unix(10, 0)
	shared := sharedOrders{{Order: order, Phase: orders.Waiting}, {Order: order, Phase: orders.Preparing}}
	firstLine := func(orders.Task) []string { return []string{"first"} }

	if got := shared.log(order.At, firstLine); len(got) > 0 {
		t.Errorf("at once: got %q", got)
	}
	if got := shared.log(order.At.Add(time.Minute), firstLine); len(got) != 2 {
		t.Errorf("after a minute: got %q", got)
	}
}

func TestSharedTaskSucceedsDespiteWarnings(t *testing.T) {
	shared := sharedOrders{{Order: new(client.Order), Phase: orders.Ended, Exit: "WARNINGS: 1"}}
	if got := shared.exit(); got != orders.OK {
		t.Errorf("got %q, want OK", got)
	}
}

// A prune's client waits for this id, and with a database each read of an order takes time. This gateway has no desk that could read one.
func TestIDOfSharedTaskNeedsNoOrdersProgress(t *testing.T) {
	const ledger = "3f9c2ab41d6e4a70"
	identity := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: ledger}, Instance: "i-1"}
	book := client.NewBook(identity, storetest.NewMemory(ledger), clocktest.Clock{}, func() uint64 { return 0 })

	var upids []string
	for i, began := range []int64{1000, 2000, 2000, 1000} { // the prune has joined two orders of an earlier one
		in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: fmt.Sprintf("nas:backup/vzdump-qemu-10%d-a.vma", i)}}
		upid := NewSharedUPID("pve1", "imgdel", "", "alice@pve", uint32(began), time.Unix(began, 0), [8]byte{4: byte(i)})
		err := book.Record(t.Context(), "alice@pve", func(*client.History) (client.Event, error) {
			return &client.Ordered{Nonce: op.NonceOf(op.Claim{byte(i + 1)}), Intent: in, UPID: upid}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		upids = append(upids, upid)
	}

	const want = "UPID:pve1:200000FA:00000000:000007D0:prunebackups:nas:alice@pve:"
	if got := New(Config{Book: book}).sharedUPID(t.Context(), "alice@pve", upids); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
