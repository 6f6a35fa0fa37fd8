//go:build slow || long

package refusalview_test

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/cmd/writ/internal/views/refusalview"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

func second(n int) time.Time { return time.Date(2026, 11, 23, 9, 0, n, 0, time.UTC) }

func refused(at, vmid int) op.Refused {
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: vmid}}
	return op.Refused{At: second(at), Reason: "expired", SubmittedBy: "ci", Intent: op.Intent{Class: op.GuestDestroy, Target: target}}
}

// build returns a reader of a view that holds the events.
func build(tb testing.TB, data projections.ViewStore, events ...any) func(ops.RefusalQuery) ops.RefusalList {
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	gate := journal.NewAppender(store, op.GateStream("a"))
	for _, e := range events {
		typ := op.TypeRefused
		if _, isCount := e.(op.RefusalsCounted); isCount {
			typ = op.TypeRefusalsCounted
		}
		if _, err := gate.Append(tb.Context(), "test", typ, func(uint64) ([]byte, error) { return op.Marshal(e) }); err != nil {
			tb.Fatal(err)
		}
	}

	runner := projections.New(store, "memory", data, refusalview.View{}, slog.New(slog.DiscardHandler))
	var running sync.WaitGroup
	running.Go(func() { _ = runner.Run(tb.Context()) })
	tb.Cleanup(running.Wait)
	if err := runner.WaitCaughtUp(tb.Context()); err != nil {
		tb.Fatal(err)
	}

	return func(q ops.RefusalQuery) ops.RefusalList {
		page, err := refusalview.Reader(runner)(tb.Context(), q)
		if err != nil {
			tb.Fatal(err)
		}
		return page
	}
}

func TestFiltersAndPages(t *testing.T) {
	volume := refused(5, 0) // on an instance whose clock is behind
	volume.Intent.Target = op.Target{Node: "pve1", Volume: "local-lvm:vm-101-disk-0"}
	counted := op.RefusalsCounted{From: second(20), To: second(30), ByReason: map[string]int{"expired": 7}}
	read := build(t, viewtest.NewMemory(), refused(10, 101), refused(10, 1010), counted, refused(40, 101), volume)

	var positions []uint64
	for _, row := range read(ops.RefusalQuery{Limit: 5}).Refusals {
		positions = append(positions, row.Position)
	}
	slices.Sort(positions)

	for name, c := range map[string]struct {
		query   ops.RefusalQuery
		events  []int // in the order of recording, from 1
		mayHide bool
	}{
		"all":                    {ops.RefusalQuery{}, []int{4, 3, 2, 1, 5}, false},
		"period":                 {ops.RefusalQuery{From: second(10), Until: second(40)}, []int{3, 2, 1}, false},
		"until within the count": {ops.RefusalQuery{Until: second(21)}, []int{2, 1, 5}, true},
		"far future":             {ops.RefusalQuery{Until: second(0).AddDate(5000, 0, 0)}, []int{4, 3, 2, 1, 5}, false},
		"guest":                  {ops.RefusalQuery{VMID: 101}, []int{4, 1, 5}, true},
		"other guest":            {ops.RefusalQuery{VMID: 102}, nil, true},
		"guest before the count": {ops.RefusalQuery{VMID: 101, Until: second(20)}, []int{1, 5}, false},
		"guest during the count": {ops.RefusalQuery{VMID: 101, From: second(22), Until: second(23)}, nil, true},
		"guest after the count":  {ops.RefusalQuery{VMID: 101, From: second(31)}, []int{4}, false},
	} {
		for limit := 1; limit <= 5; limit++ {
			q := c.query
			q.Limit = limit

			var got []int
			for more := true; more; more = q.Cursor != "" {
				page := read(q)
				for _, row := range page.Refusals {
					got = append(got, 1+slices.Index(positions, row.Position))
				}
				if len(page.Refusals) > limit || (len(page.Incomplete) > 0) != c.mayHide {
					t.Errorf("%s, limit %d: got the page %+v", name, limit, page)
				}
				q.Cursor = page.Next
			}

			if !slices.Equal(got, c.events) {
				t.Errorf("%s, limit %d: got the events %v, want %v", name, limit, got, c.events)
			}
		}
	}
}

func TestUnreadableRefusalIsCounted(t *testing.T) {
	read := build(t, viewtest.NewMemory(), map[string]int{"reason": 1})

	rows := read(ops.RefusalQuery{Limit: 9}).Refusals
	if len(rows) != 1 || rows[0].ByReason["unreadable"] != 1 {
		t.Errorf("got %+v", rows)
	}
}

func BenchmarkPage(b *testing.B) {
	for _, size := range []int{10_000, 100_000} {
		store, err := pebbleviews.Open(b.TempDir(), pebbleviews.Options{})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { store.Close() })
		data, err := store.View("refusals")
		if err != nil {
			b.Fatal(err)
		}

		events := make([]any, size)
		for i := range events {
			events[i] = refused(i, 100+i%(size/100))
		}
		read := build(b, data, events...)

		for name, q := range map[string]ops.RefusalQuery{"newest": {}, "oldest": {Until: second(100)}, "guest": {VMID: 105}} {
			q.Limit = 100
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				for b.Loop() {
					if got := len(read(q).Refusals); got != q.Limit {
						b.Fatalf("got %d rows", got)
					}
				}
			})
		}
	}
}
