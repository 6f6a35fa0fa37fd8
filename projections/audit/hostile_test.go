package audit_test

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

// A forger builds a ledger with valid ids and chain hashes.
type forger struct {
	t     testing.TB
	tails map[string]op.Tail
	made  eventstore.Position
}

func newForger(t testing.TB) *forger {
	t.Helper()
	return &forger{t: t, tails: make(map[string]op.Tail)}
}

func (f *forger) event(stream, correlation, typ string, v any) eventstore.Recorded {
	f.t.Helper()
	data, err := op.Marshal(v)
	if ev, ok := v.(op.Event); ok {
		data, err = op.Marshal(ev)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	rec, tail, err := f.tails[stream].Seal(ledger, stream, correlation, typ, data)
	if err != nil {
		f.t.Fatal(err)
	}
	f.tails[stream] = tail
	f.made++
	return eventstore.Recorded{
		Stream: eventstore.StreamID(stream), Revision: eventstore.Revision(rec.Revision),
		Position: f.made, ID: eventstore.EventID(rec.ID), Type: typ,
		Data: data, Metadata: rec.Metadata,
	}
}

// A stream generates its events while they are read.
type generated func(yield func(eventstore.Recorded, error) bool)

func (generated) Name() string                   { return "generated" }
func (generated) LedgerID() eventstore.LedgerID  { return ledger }
func (generated) Progress() (done, total uint64) { return 0, 0 }

func (g generated) Events(context.Context, eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return iter.Seq2[eventstore.Recorded, error](g)
}

// There are too few events to fill a batch, so policies must not wait for that.
func TestHugePoliciesAreReleased(t *testing.T) {
	slowtest.OnlyInCI(t)
	const policies, size = 128, 400 << 10
	at := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	doc := policyDocument("100-199")
	key := doc.People["alice"].Keys[0]
	key.Key += " " + strings.Repeat("x", size)
	doc.People["alice"] = gate.Person{Keys: []gate.Key{key}}
	f := newForger(t)
	before, after := heap(), uint64(0)
	r, err := audit.Verify(context.Background(), generated(func(yield func(eventstore.Recorded, error) bool) {
		for i := range policies {
			n := nonce(fmt.Sprint(i))
			if !yield(f.event(gate.PolicyStream, "lab", gate.TypeLoaded,
				gate.Loaded{Serial: uint64(i + 1), Agent: "lab", Instance: "node-a", At: at, Policy: doc}), nil) ||
				!yield(f.event(n.Stream(), string(n), op.TypeVoided,
					&op.Voided{Header: op.Header{Nonce: n, Agent: "lab", Instance: "node-a", At: at}, Reason: "r", VoidedBy: "b"}), nil) {
				return
			}
		}
		after = heap()
	}), audit.Options{Workers: 1}) // more workers would hold a fixed number of events that they have read ahead
	if err != nil || !r.Sound || r.Counts.Policies != policies {
		t.Fatalf("got %v, %+v, want it sound", err, r)
	}
	if kept := (float64(after) - float64(before)) / size; kept > policies/2 {
		t.Errorf("the size of %.0f policies is kept, of %d", kept, policies)
	}
}

// Only a forger writes a take-over by another agent before each op.
func TestVerifyManyAgents(t *testing.T) {
	const agents = 5000
	at := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	var l list
	add := func(stream, correlation, typ string, data []byte) {
		rec, _, err := op.Tail{}.Seal(ledger, stream, correlation, typ, data)
		if err != nil {
			t.Fatal(err)
		}
		l = append(l, eventstore.Recorded{
			Stream: eventstore.StreamID(stream), Position: eventstore.Position(len(l) + 1),
			ID: eventstore.EventID(rec.ID), Type: typ, Data: data, Metadata: rec.Metadata,
		})
	}
	for i := range agents {
		agent := fmt.Sprint("lab", i)
		took, err := op.Marshal(op.TookOver{Agent: agent, Instance: "node-a", Epoch: 1, At: at})
		if err != nil {
			t.Fatal(err)
		}
		add(op.AgentStream(agent), agent, op.TypeTookOver, took)
		n := nonce(agent)
		gone, err := op.Marshal(&op.Voided{
			Header: op.Header{Nonce: n, Agent: agent, Instance: "node-a", Epoch: 1, At: at}, Reason: "r", VoidedBy: "b",
		})
		if err != nil {
			t.Fatal(err)
		}
		add(n.Stream(), string(n), op.TypeVoided, gone)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r, err := audit.Verify(context.Background(), audit.NewStoreReader(l), audit.Options{})
	runtime.ReadMemStats(&after)
	if err != nil || !r.Sound || r.Counts.TakeOvers != agents {
		t.Fatalf("got %v, %+v, want it sound", err, r)
	}
	if each := (after.TotalAlloc - before.TotalAlloc) / agents; each > 32<<10 {
		t.Errorf("%d bytes are allocated for each agent and op, want some KiB", each)
	}
}
