package pebbleviews_test

import (
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/status"
)

var statusOps = flag.Int("status-ops", 100_000, "the ops in the view of the status benchmarks")

// runStatus runs the projection up to the end of the ledger.
func runStatus(t testing.TB, ledger eventstore.Store, data projections.ViewStore) *projections.Runner {
	t.Helper()
	r := projections.New(ledger, "memory", data, status.View{}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- r.Run(ctx) }()
	if err := r.WaitCaughtUp(ctx); err != nil {
		t.Fatal(err)
	}
	cancel()
	<-ended
	return r
}

// BenchmarkStatusPage reads pages of 100 among -status-ops ops. One in a thousand is in flight, one in a
// thousand is on guest 1000, and every second one is signed by bob.
func BenchmarkStatusPage(b *testing.B) {
	dir := b.TempDir()
	store := open(b, dir, pebbleviews.Options{})
	began := time.Now()
	built := runStatus(b, made{ops: *statusOps}, view(b, store, "status"))
	b.Logf("%d ops built in %v, events made on the way included", *statusOps, time.Since(began).Round(time.Millisecond))
	ops := status.New(built)
	middle, err := ops.List(b.Context(), status.Query{Limit: 500})
	if err != nil || middle.Next == nil {
		b.Fatalf("got next %v, error %v; want a page with a next", middle.Next, err)
	}
	for _, bb := range []struct {
		name string
		q    status.Query
	}{
		{"newest", status.Query{}},
		{"further on", status.Query{After: middle.Next}},
		{"succeeded", status.Query{States: []status.State{status.Succeeded}}},
		{"in flight", status.Query{States: status.InFlight()}},
		{"one guest", status.Query{VMID: 1000}},
		{"three filters", status.Query{States: []status.State{status.Succeeded}, Signer: "bob", Node: "pve1"}},
		{"in flight and by bob", status.Query{States: status.InFlight(), Signer: "bob"}},
		{"an hour long ago", status.Query{From: since, Until: since.Add(time.Hour)}},
		{"two that never meet", status.Query{Signer: "carol", Node: "pve2"}},
		{"unknown signer", status.Query{Signer: "mallory"}},
	} {
		b.Run(bb.name, func(b *testing.B) {
			bb.q.Limit = 100
			var took []time.Duration
			for b.Loop() {
				from := time.Now()
				_, err := ops.List(b.Context(), bb.q)
				took = append(took, time.Since(from))
				if err != nil {
					b.Fatal(err)
				}
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "p99-ms")
		})
	}
	if err := store.Close(); err != nil {
		b.Fatal(err)
	}
	size := int64(0)
	err = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		size += info.Size()
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Logf("%d bytes on disk, %d an op", size, size/int64(*statusOps))
}

var since = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// made is a ledger that generates its events when they are read: one op each second, with four events.
type made struct {
	eventstore.Store

	ops int
}

func (made) LedgerID() eventstore.LedgerID { return "3f9c2ab41d6e4a70" }

// Subscribe implements [eventstore.Subscriber]. It always starts with the first event.
func (m made) Subscribe(ctx context.Context, _ eventstore.Cursor, _ eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		at := eventstore.Position(0)
		for n := range m.ops {
			for r, e := range eventsOf(n) {
				data, err := op.Marshal(e)
				if err != nil {
					yield(eventstore.Notice{}, err)
					return
				}
				at++
				rec := eventstore.Recorded{
					Stream: eventstore.StreamID(op.HeaderOf(e).Nonce.Stream()), Revision: eventstore.Revision(r), Position: at,
					ID:   eventstore.EventID(op.EventID("bench", uint64(at), "", nil)),
					Type: e.Type(), Data: data, RecordedAt: op.HeaderOf(e).At,
				}
				if !yield(eventstore.Notice{Kind: eventstore.NewEvent, Event: rec, At: eventstore.After(at)}, nil) {
					return
				}
			}
		}
		if yield(eventstore.Notice{Kind: eventstore.CaughtUp, At: eventstore.After(at)}, nil) {
			<-ctx.Done()
		}
	}
}

func eventsOf(n int) []op.Event {
	h := op.Header{
		Nonce: scattered(uint64(n)), Attempt: 1, Class: op.GuestDestroy, Agent: "lab",
		Instance: "i-1", At: since.Add(time.Duration(n) * time.Second),
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 1000 + n%1000}},
	}
	var claim op.Claim
	binary.BigEndian.PutUint64(claim[:], uint64(n))
	h.OpID = op.OpID(h.Nonce, 1, claim)
	signer := "bob"
	if n%2 == 0 {
		signer, h.Target.Node = "carol", "pve1"
	} else if n%4 == 1 {
		h.Target.Node = "pve2"
	}
	all := []op.Event{
		&op.Started{
			Header: h, Claim: claim, Intent: op.Intent{Class: h.Class, Target: h.Target},
			Role: "operator", Signers: []op.Signer{{Person: signer, Key: "SHA256:x"}},
		},
		&op.Launching{
			Header: h, Node: h.Target.Node, Credential: "writ@pve!x",
			Request: op.Request{Method: "DELETE", Path: fmt.Sprintf("/nodes/pve1/qemu/%d", h.Target.Guest.VMID)},
		},
		&op.TaskRunning{Header: h, UPID: fmt.Sprintf("UPID:pve1:%08X:00ABCDEF:68A60E01:qmdestroy:%d:writ@pve!x:", n, h.Target.Guest.VMID)},
		&op.Succeeded{Header: h, ExitStatus: "OK", Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}},
	}
	if n%1000 == 0 {
		return all[:3]
	}
	return all
}

// scattered returns the n-th of many random nonces.
func scattered(n uint64) op.Nonce {
	id := op.EventID("bench", n, "", binary.BigEndian.AppendUint64(nil, n))
	return op.Nonce(fmt.Sprintf("%x", id[:]))
}
