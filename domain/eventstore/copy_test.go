package eventstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

const ledgerID = "3f9c2ab41d6e4a70"

// chained checks the chains that the service writes.
func chained(stream eventstore.StreamID) func(eventstore.Recorded) error {
	tail := op.Tail{}
	return func(e eventstore.Recorded) error {
		next, err := tail.Check(ledgerID, string(stream), op.Record{
			Revision: uint64(e.Revision), ID: op.ID(e.ID), Type: e.Type, Data: e.Data, Metadata: e.Metadata,
		})
		tail = next
		return err
	}
}

// A writer appends chained events, like the service.
type writer struct {
	store eventstore.Store
	tails map[string]op.Tail
}

func (w *writer) add(t *testing.T, stream string, n int) {
	t.Helper()
	for range n {
		tail := w.tails[stream]
		rec, after, err := tail.Seal(ledgerID, stream, strings.TrimPrefix(stream, "op-"),
			"Happened", fmt.Appendf(nil, `{"n":%d}`, tail.Next))
		if err != nil {
			t.Fatal(err)
		}
		put(t, w.store, eventstore.StreamID(stream), eventstore.Revision(rec.Revision), eventstore.Proposed{
			ID: eventstore.EventID(rec.ID), Type: rec.Type, Data: rec.Data, Metadata: rec.Metadata,
		})
		w.tails[stream] = after
	}
}

func put(t *testing.T, s eventstore.Store, stream eventstore.StreamID, at eventstore.Revision, e eventstore.Proposed) {
	t.Helper()
	expected := eventstore.NoStream()
	if at > 0 {
		expected = eventstore.At(at - 1)
	}
	if _, err := s.Append(t.Context(), stream, expected, e); err != nil {
		t.Fatal(err)
	}
}

// sampleLedger returns a store with 47 events in five streams.
func sampleLedger(t *testing.T) (*storetest.Memory, *writer) {
	t.Helper()
	m := storetest.NewMemory(ledgerID)
	w := &writer{store: m, tails: make(map[string]op.Tail)}
	w.add(t, "policy", 1)
	for n := range 10 {
		w.add(t, fmt.Sprintf("op-%032x", n%3), 1+n%4)
		w.add(t, "gate-i-1", n%5)
	}
	w.add(t, "policy", 3)
	return m, w
}

func all(t *testing.T, s eventstore.Store) []eventstore.Recorded {
	t.Helper()
	var all []eventstore.Recorded
	for e, err := range s.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

// equal checks that both stores hold the same events in the same order.
func equal(t *testing.T, target, source eventstore.Store) {
	t.Helper()
	got, want := all(t, target), all(t, source)
	if len(got) != len(want) {
		t.Fatalf("got %d events, want %d", len(got), len(want))
	}
	for i, g := range got {
		w := want[i]
		if g.Stream != w.Stream || g.Revision != w.Revision || g.ID != w.ID || g.Type != w.Type ||
			!bytes.Equal(g.Data, w.Data) || !bytes.Equal(g.Metadata, w.Metadata) {
			t.Fatalf("event %d: got revision %d of %s, want revision %d of %s, equal in everything",
				i, g.Revision, g.Stream, w.Revision, w.Stream)
		}
	}
}

func TestCopy(t *testing.T) {
	source, _ := sampleLedger(t)
	target := storetest.NewMemory(ledgerID)
	var told []eventstore.CopyProgress
	report, err := eventstore.Copy(t.Context(), source, target,
		eventstore.CopyOptions{Chain: chained, Progress: func(p eventstore.CopyProgress) {
			told = append(told, p)
		}})
	if err != nil {
		t.Fatal(err)
	}
	equal(t, target, source)
	n := uint64(len(all(t, source)))
	if report.Events != n || report.Copied != n || report.Streams != 5 || report.Foreign != 0 || report.Broken != 0 {
		t.Errorf("got %+v, want %d events in 5 streams, all copied", report, n)
	}
	for i := 1; i < len(told); i++ {
		if told[i].Phase < told[i-1].Phase {
			t.Errorf("got %s after %s", told[i].Phase, told[i-1].Phase)
		}
	}
	// Again: there is nothing left to do.
	report, err = eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
	if err != nil || report.Copied != 0 || report.Events != n {
		t.Errorf("the second time: got %+v, %v, want nothing copied", report, err)
	}
	equal(t, target, source)
}

func TestCopyAnEmptyLedger(t *testing.T) {
	report, err := eventstore.Copy(t.Context(), storetest.NewMemory(ledgerID),
		storetest.NewMemory(ledgerID), eventstore.CopyOptions{Chain: chained})
	if err != nil || report.Events != 0 {
		t.Errorf("got %+v, %v, want nothing", report, err)
	}
}

// The copy is interrupted at every append, which takes effect or not.
func TestCopyResumes(t *testing.T) {
	source, _ := sampleLedger(t)
	for n, died := 1, true; died; n++ {
		for _, there := range []bool{false, true} {
			memory := storetest.NewMemory(ledgerID)
			first := storetest.NewFaulty(memory)
			ctx, cancel := context.WithCancel(t.Context())
			die := func(c storetest.AppendCall) {
				if c.N == n {
					first.Cut()
					cancel()
				}
			}
			if there {
				first.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) { die(c) }
			} else {
				first.Before = die
			}
			_, err := eventstore.Copy(ctx, source, first, eventstore.CopyOptions{Chain: chained})
			cancel()
			if died = err != nil; !died {
				continue
			}
			before := uint64(len(all(t, memory)))
			report, err := eventstore.Copy(t.Context(), source, memory, eventstore.CopyOptions{Chain: chained})
			if err != nil {
				t.Fatalf("died at append %d, there %t: %v", n, there, err)
			}
			equal(t, memory, source)
			if report.Copied+before != report.Events {
				t.Errorf("died at append %d: %d were there, got %+v", n, before, report)
			}
		}
	}
}

func TestCopyRepeatsAppendsWithUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, _ := sampleLedger(t)
		memory := storetest.NewMemory(ledgerID)
		target := storetest.NewFaulty(memory)
		target.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			return []storetest.Fault{0, storetest.Lost, storetest.DoneButFailed, storetest.Lost}[c.N%4]
		}
		if _, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained}); err != nil {
			t.Fatal(err)
		}
		equal(t, memory, source)
	})
}

func TestCopyRejects(t *testing.T) {
	other := eventstore.Proposed{ID: eventstore.EventID{9}, Type: "Other", Data: []byte(`{}`)}
	tests := map[string]struct {
		prepare func(t *testing.T, target *storetest.Memory, source eventstore.Store)
		stream  eventstore.StreamID
	}{
		"another event under the first name": {func(t *testing.T, target *storetest.Memory, _ eventstore.Store) {
			t.Helper()
			put(t, target, "policy", 0, other)
		}, "policy"},
		"another event under a later name": {func(t *testing.T, target *storetest.Memory, _ eventstore.Store) {
			t.Helper()
			put(t, target, "gate-i-1", 0, other)
		}, "gate-i-1"},
		"the first events, then another one": {func(t *testing.T, target *storetest.Memory, source eventstore.Store) {
			t.Helper()
			for _, e := range all(t, source)[:5] {
				put(t, target, e.Stream, e.Revision, eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata})
			}
			put(t, target, "policy", 1, other)
		}, "policy"},
		"the same events in another order": {func(t *testing.T, target *storetest.Memory, source eventstore.Store) {
			t.Helper()
			e := all(t, source)[1]
			put(t, target, e.Stream, e.Revision, eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata})
		}, "op-00000000000000000000000000000000"},
		"an event with other data": {func(t *testing.T, target *storetest.Memory, source eventstore.Store) {
			t.Helper()
			e := all(t, source)[0]
			put(t, target, e.Stream, e.Revision, eventstore.Proposed{ID: e.ID, Type: e.Type, Data: []byte(`{"n":7}`), Metadata: e.Metadata})
		}, "policy"},
		"an event with other metadata": {func(t *testing.T, target *storetest.Memory, source eventstore.Store) {
			t.Helper()
			e := all(t, source)[0]
			put(t, target, e.Stream, e.Revision, eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data})
		}, "policy"},
		"more than the source has": {func(t *testing.T, target *storetest.Memory, source eventstore.Store) {
			t.Helper()
			for _, e := range all(t, source) {
				put(t, target, e.Stream, e.Revision, eventstore.Proposed{ID: e.ID, Type: e.Type, Data: e.Data, Metadata: e.Metadata})
			}
			put(t, target, "policy", 4, other)
		}, "policy"},
		"a stream that only the source may have": {func(t *testing.T, target *storetest.Memory, _ eventstore.Store) {
			t.Helper()
			put(t, target, "closed", 0, other)
		}, "closed"},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			source, _ := sampleLedger(t)
			target := storetest.NewMemory(ledgerID)
			c.prepare(t, target, source)
			before := len(all(t, target))
			_, err := eventstore.Copy(t.Context(), source, target,
				eventstore.CopyOptions{Chain: chained, Leave: []eventstore.StreamID{"closed"}})
			var different *eventstore.DifferentError
			if !errors.As(err, &different) || different.Stream != c.stream {
				t.Errorf("got error %v, want a *DifferentError for %s", err, c.stream)
			}
			if after := len(all(t, target)); after != before {
				t.Errorf("the target has %d events, %d before", after, before)
			}
		})
	}
	source, _ := sampleLedger(t)
	if _, err := eventstore.Copy(t.Context(), source, storetest.NewMemory("0000000000000000"),
		eventstore.CopyOptions{Chain: chained}); err == nil {
		t.Error("into another ledger: got no error")
	}
	if _, err := eventstore.Copy(t.Context(), source, storetest.NewMemory(ledgerID), eventstore.CopyOptions{}); err == nil {
		t.Error("without a check for chains: got no error")
	}
}

func TestCopyBesideForeignStreams(t *testing.T) {
	source, _ := sampleLedger(t)
	target := storetest.NewMemory(ledgerID)
	for n := range 3 {
		put(t, target, "foreign", eventstore.Revision(n), eventstore.Proposed{ID: eventstore.EventID{byte(n + 1)}, Type: "X"})
	}
	report, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
	if err != nil || report.Foreign != 3 || report.Events != uint64(len(all(t, source))) {
		t.Errorf("got %+v, %v, want 3 foreign events beside the ledger", report, err)
	}
}

func TestCopySkipsStreamsToLeave(t *testing.T) {
	source, w := sampleLedger(t)
	w.add(t, "closed", 1)
	w.add(t, "policy", 1)
	target := storetest.NewMemory(ledgerID)
	report, err := eventstore.Copy(t.Context(), source, target,
		eventstore.CopyOptions{Chain: chained, Leave: []eventstore.StreamID{"closed"}})
	if err != nil || report.Events != uint64(len(all(t, source))-1) {
		t.Errorf("got %+v, %v, want all but one event", report, err)
	}
	if _, err := target.Head(t.Context(), "closed"); !errors.Is(err, eventstore.ErrStreamNotFound) {
		t.Errorf("the stream left out: got %v, want ErrStreamNotFound", err)
	}
}

func TestCopyFailsIfAnotherProcessWritesToTarget(t *testing.T) {
	source, _ := sampleLedger(t)
	memory := storetest.NewMemory(ledgerID)
	target := storetest.NewFaulty(memory)
	target.Before = func(c storetest.AppendCall) {
		if c.N == 3 {
			put(t, memory, c.Stream, c.Expected.Next(), eventstore.Proposed{ID: eventstore.EventID{9}, Type: "Other"})
		}
	}
	_, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
	var different *eventstore.DifferentError
	if !errors.As(err, &different) {
		t.Errorf("got error %v, want a *DifferentError", err)
	}
}

func TestCopyFailsIfSourceGrows(t *testing.T) {
	source, w := sampleLedger(t)
	target := storetest.NewFaulty(storetest.NewMemory(ledgerID))
	target.Before = func(c storetest.AppendCall) {
		if c.N == 3 {
			w.add(t, "policy", 1)
		}
	}
	_, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
	if err == nil || !strings.Contains(err.Error(), "stop the process that writes to the source") {
		t.Errorf("got error %v, want one about the source's new event", err)
	}
	if _, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained}); err != nil {
		t.Errorf("afterwards: %v", err)
	}
	equal(t, target, source)
}

func TestCopyReportsBrokenChains(t *testing.T) {
	source, w := sampleLedger(t)
	w.add(t, "agent-lab", 2)
	put(t, source, "agent-lab", 2,
		eventstore.Proposed{ID: eventstore.EventID{9}, Type: "Happened", Data: []byte(`{}`), Metadata: []byte(`{}`)})
	target := storetest.NewMemory(ledgerID)
	report, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
	if err != nil {
		t.Fatal(err)
	}
	equal(t, target, source)
	if report.Broken != 1 || len(report.Findings) != 1 || report.Findings[0].Stream != "agent-lab" || report.Findings[0].Revision != 2 {
		t.Errorf("got %+v, want a finding at revision 2 of agent-lab", report)
	}
}

func TestCopyResumesAfterReadErrors(t *testing.T) {
	memory, _ := sampleLedger(t)
	source := storetest.NewFaulty(memory)
	for n := range 5 {
		target := storetest.NewMemory(ledgerID)
		source.OnRead = func(c storetest.ReadCall) (int, error) {
			if c.N%5 == n {
				return 3, errors.New("no more")
			}
			return 0, nil
		}
		for tries := 0; ; tries++ {
			_, err := eventstore.Copy(t.Context(), source, target, eventstore.CopyOptions{Chain: chained})
			if err == nil {
				break
			}
			if !errors.Is(err, storetest.ErrInjected) || tries > 20 {
				t.Fatalf("try %d: got error %v, want the injected one", tries, err)
			}
		}
		equal(t, target, memory)
	}
}
