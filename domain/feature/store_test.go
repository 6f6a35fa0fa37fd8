package feature_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/feature"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A place is an instance that appends to a ledger.
type place struct {
	*feature.Store

	t    *testing.T
	told []string
}

func newPlace(t *testing.T, store eventstore.Store) *place {
	t.Helper()
	p := &place{t: t}
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(store.LedgerID())}, Instance: "node-a"}
	p.Store = feature.NewStore(store, who, clocktest.Clock{}.Now, func(f *feature.Feature) { p.told = append(p.told, f.Name) })
	return p
}

func (p *place) put(stream, typ, data string) {
	p.t.Helper()
	rec, _, err := op.Tail{}.Seal(string(p.LedgerID()), stream, "x", typ, []byte(data))
	if err != nil {
		p.t.Error(err)
	}
	e := eventstore.Proposed{ID: eventstore.EventID(rec.ID), Type: typ, Data: rec.Data, Metadata: rec.Metadata}
	if _, err := p.Append(p.t.Context(), eventstore.StreamID(stream), eventstore.NoStream(), e); err != nil {
		p.t.Error(err)
	}
}

func (p *place) want(told, onRecord []string) {
	p.t.Helper()
	used, err := feature.On(p.t.Context(), p.Store)
	var names []string
	for _, u := range used {
		names = append(names, u.Feature)
	}
	if err != nil || !slices.Equal(p.told, told) || !slices.Equal(names, onRecord) {
		p.t.Errorf("got %v told and %v on record (%v), want %v and %v", p.told, names, err, told, onRecord)
	}
}

func TestStoreAnnouncesAFeatureOnce(t *testing.T) {
	m := storetest.NewMemory("3f9c2ab41d6e4a70")
	first := newPlace(t, m)
	first.put("op-1", op.TypeLaunching, `{"observed":{"uptime":400}}`)
	first.want(nil, nil)
	first.put("op-2", op.TypeLaunching, `{"observed":{"pid":7}}`)
	first.put("op-3", op.TypeLaunching, `{"observed":{"pid":8}}`)
	first.want([]string{"just-started"}, []string{"just-started"})
	next := newPlace(t, m) // after a restart, or another instance
	next.put("op-4", op.TypeLaunching, `{"observed":{"pid":9}}`)
	next.put("op-5", op.TypeFenced, `{}`)
	next.want([]string{"fence"}, []string{"just-started", "fence"})
	first.put("op-6", op.TypeFenceReleased, `{}`)
	first.want([]string{"just-started"}, []string{"just-started", "fence"})
}

// The feature is recorded before its event. If that fails, the event is appended anyway.
func TestEventIsAppendedEvenIfItsFeatureIsNot(t *testing.T) {
	m := storetest.NewMemory("3f9c2ab41d6e4a70")
	f := storetest.NewFaulty(m)
	var order []eventstore.StreamID
	f.Before = func(c storetest.AppendCall) { order = append(order, c.Stream) }
	p := newPlace(t, refusing{f})
	p.put("op-1", op.TypeFenced, `{}`)
	p.put("op-2", op.TypeFenced, `{}`)
	p.want([]string{"fence"}, nil)
	if !slices.Equal(order, []eventstore.StreamID{"op-1", "op-2"}) {
		t.Errorf("appended: got %v", order)
	}
	order = nil
	newPlace(t, f).put("op-3", op.TypeFenced, `{}`)
	if !slices.Equal(order, []eventstore.StreamID{feature.Stream, "op-3"}) {
		t.Errorf("appended: got %v, want the feature before its event", order)
	}
}

// The first two concurrent ops may have the same feature.
func TestConcurrentOpsAnnounceAFeatureOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlace(t, slow{storetest.NewMemory("3f9c2ab41d6e4a70"), 100 * time.Millisecond})
		var all sync.WaitGroup
		for _, stream := range []string{"op-1", "op-2", "op-3"} {
			all.Go(func() { p.put(stream, op.TypeFenced, `{}`) })
		}
		all.Wait()
		p.want([]string{"fence"}, []string{"fence"})
	})
}

// An op must not miss its launch because of its feature.
func TestEventsWaitBrieflyForTheirFeature(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlace(t, slow{storetest.NewMemory("3f9c2ab41d6e4a70"), time.Hour})
		from := time.Now()
		var all sync.WaitGroup
		all.Go(func() { p.put("op-1", op.TypeFenced, `{}`) })
		all.Go(func() { p.put("op-2", op.TypeFenced, `{}`) })
		all.Go(func() {
			time.Sleep(time.Millisecond)
			p.put("op-3", op.TypeLaunching, `{"observed":{"pid":7}}`)
		})
		all.Wait()
		if took := time.Since(from); took > 2*time.Second {
			t.Errorf("the events waited %s", took)
		}
		p.want([]string{"fence", "just-started"}, nil)
	})
}

// slow delays the records of features.
type slow struct {
	eventstore.Store

	takes time.Duration
}

func (s slow) Append(
	ctx context.Context, stream eventstore.StreamID, at eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if stream == feature.Stream {
		select {
		case <-time.After(s.takes):
		case <-ctx.Done():
			return eventstore.Appended{}, ctx.Err()
		}
	}
	return s.Store.Append(ctx, stream, at, events...)
}

// refusing rejects the records of features.
type refusing struct{ *storetest.Faulty }

func (r refusing) Append(
	ctx context.Context, stream eventstore.StreamID, at eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if stream == feature.Stream {
		return eventstore.Appended{}, errors.New("no room")
	}
	return r.Faulty.Append(ctx, stream, at, events...)
}

// Stored events must stay readable, and keep their bytes.
func TestUsedAsStored(t *testing.T) {
	const stored = `{"feature":"fence","since":"0.1.0","what":"a fence","agent":"lab","instance":"node-a","at":"2026-12-22T09:00:00Z"}`
	var u feature.Used
	if err := op.Unmarshal([]byte(stored), &u); err != nil {
		t.Fatal(err)
	}
	if got, err := op.Marshal(u); err != nil || string(got) != stored {
		t.Errorf("got %s, %v, want %s", got, err, stored)
	}
}
