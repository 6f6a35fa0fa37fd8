package client_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A shelf is a ledger that several instances share.
type shelf struct {
	t      *testing.T
	memory *storetest.Memory
}

func newShelf(t *testing.T) *shelf {
	t.Helper()
	return &shelf{t: t, memory: storetest.NewMemory(ledgerID)}
}

func (s *shelf) book(instance string) (*client.Book, *storetest.Faulty) {
	store := storetest.NewFaulty(s.memory)
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: ledgerID}, Instance: instance}
	return client.NewBook(who, store, clocktest.Clock{}, func() uint64 { return 0 }), store
}

// events returns those of terraform.
func (s *shelf) events() []eventstore.Recorded {
	s.t.Helper()
	var all []eventstore.Recorded
	for e, err := range s.memory.ReadStream(context.Background(), "client-terraform", 0) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			return nil
		}
		if err != nil {
			s.t.Fatal(err)
		}
		all = append(all, e)
	}
	return all
}

func (s *shelf) wantEvents(n int, when string) {
	s.t.Helper()
	if got := s.events(); len(got) != n {
		s.t.Errorf("%s: %d events on record, want %d", when, len(got), n)
	}
}

// judge returns whether terraform means a guest, according to the ledger.
func (s *shelf) judge(found client.Guest) client.Verdict {
	s.t.Helper()
	b, _ := s.book("judge")
	var m client.Meaning
	if err := b.Read(context.Background(), "terraform", func(h *client.History) { m = h.Judge(found, time.Now()) }); err != nil {
		s.t.Fatal(err)
	}
	return m.Verdict
}

func guests(n int) []client.Guest {
	all := make([]client.Guest, n)
	for i := range all {
		all[i] = client.Guest{Type: op.QEMU, VMID: 100 + i, Name: fmt.Sprintf("web-%d", i)}
	}
	return all
}

func TestSeeAppendsOncePerList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		b, _ := s.book("a")
		all := guests(2000)
		b.See(t.Context(), "terraform", all)
		s.wantEvents(1, "2000 guests")
		b.See(t.Context(), "terraform", all)
		s.wantEvents(1, "the same again")
		other, _ := s.book("b")
		other.See(t.Context(), "terraform", all[:50])
		s.wantEvents(1, "the same at another instance")
		other.See(t.Context(), "terraform", append(all, guests(2001)[2000]))
		s.wantEvents(2, "one more")
		b.See(t.Context(), "terraform", guests(10_000))
		s.wantEvents(4, "8000 more")
	})
}

// Reads neither fail nor wait long during an outage of the ledger. What they showed is recorded before any order.
func TestSeeDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		b, store := s.book("a")
		store.Cut()
		began := time.Now()
		for range 20 {
			b.See(t.Context(), "terraform", []client.Guest{vm("web", "aaaa")})
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("20 reads have waited %s", took)
		}
		if err := b.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) { return taken(), nil }); err == nil {
			t.Error("something is on record though the ledger can't be reached")
		}
		store.Heal()
		b.See(t.Context(), "terraform", []client.Guest{vm("db", "bbbb")})
		if err := b.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) { return nil, nil }); err != nil {
			t.Fatal(err)
		}
		if got := s.judge(vm("db", "bbbb")); got != client.Wrong {
			t.Errorf("the guest that was shown first is forgotten: verdict %d", got)
		}
		s.wantEvents(1, "both")
	})
}

func TestInstancesShareTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		var all sync.WaitGroup
		for i := range 4 {
			b, _ := s.book(fmt.Sprint(i))
			for j := range 10 {
				all.Go(func() {
					b.See(t.Context(), "terraform", []client.Guest{{Type: op.QEMU, VMID: 100 + j, Name: "web"}})
				})
			}
		}
		all.Wait()
		if got := s.events(); len(got) > 10 {
			t.Errorf("%d events for 10 guests", len(got))
		}
	})
}

func TestProtectionCanOnlyBeUndoneForAWhile(t *testing.T) {
	book, _ := newShelf(t).book("i-1")
	seen := op.Observed{VMID: 911, Digest: "abc"}
	if err := book.Protected(t.Context(), "alice@pve", seen); err != nil {
		t.Fatal(err)
	}
	until, err := book.JustProtected(t.Context(), "alice@pve", seen)
	if left := until.Sub(clocktest.Clock{}.Now()); err != nil || left > time.Hour || left < 59*time.Minute {
		t.Fatalf("got %v, %v; want an hour", left, err)
	}
	if err := book.MayUnprotectUntil(t.Context(), "alice@pve", seen, until.Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	if until, err := book.JustProtected(t.Context(), "alice@pve", seen); err != nil || !until.IsZero() {
		t.Errorf("after the hour: got %v, %v", until, err)
	}
}

func TestDefaultNameOnlyCountsUntilIdentityIsKnown(t *testing.T) {
	listed, web, nameless, db := vm("VM 911", ""), vm("web", "aaaa"), vm("", "aaaa"), vm("db", "bbbb")
	unpacked := client.Guest{Type: op.LXC, VMID: 911, Name: "CT911"}
	files := client.Guest{Type: op.LXC, VMID: 911, Name: "files", MACs: []string{"BC:24:11:00:00:01"}}
	for name, c := range map[string]struct {
		shown    []client.Guest
		found    client.Guest
		recorded int
		means    bool
	}{
		"a clone that the list lags behind": {[]client.Guest{web, listed, web, listed}, web, 1, true},
		"a new container":                   {[]client.Guest{files, unpacked, files, unpacked}, files, 1, true},
		"a machine without a name":          {[]client.Guest{nameless, listed, nameless, listed}, nameless, 1, true},
		"one that was only listed":          {[]client.Guest{listed, db}, db, 2, false},
		"another without a name":            {[]client.Guest{web, listed}, vm("", "bbbb"), 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newShelf(t)
				book, _ := s.book("i-1")
				for _, g := range c.shown {
					book.See(t.Context(), "terraform", []client.Guest{g})
					synctest.Wait()
				}

				var m client.Meaning
				err := book.Read(t.Context(), "terraform", func(h *client.History) { m = h.Judge(c.found, time.Now()) })
				if got := len(s.events()); err != nil || got != c.recorded || (m.Verdict == client.Means) != c.means {
					t.Errorf("got %d events and %+v, %v", got, m, err)
				}
			})
		})
	}
}
