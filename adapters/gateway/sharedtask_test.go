package gateway

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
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
	if got := shared.log(func(orders.Task) []string { return nil }); !slices.Equal(got, want) {
		t.Errorf("got the log %q, want %q", got, want)
	}
}

func TestSharedTaskSucceedsDespiteWarnings(t *testing.T) {
	shared := sharedOrders{{Order: new(client.Order), Phase: orders.Ended, Exit: "WARNINGS: 1"}}
	if got := shared.exit(); got != orders.OK {
		t.Errorf("got %q, want OK", got)
	}
}
