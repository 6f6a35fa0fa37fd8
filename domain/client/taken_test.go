package client_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
)

// A client that was told "already exists" treats the guest as its own. That is recorded before any decision about the
// guest.
func TestFoundTakenDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newShelf(t).book("a")
		store.Cut()
		if err := b.FoundTaken(t.Context(), "terraform", 911); err == nil {
			t.Fatal("it got to a ledger that is away")
		}
		store.Heal()
		stranger := client.Guest{Type: op.QEMU, VMID: 911, Name: "strangers", SMBIOSUUID: "aaaa"}
		b.See(t.Context(), "terraform", []client.Guest{stranger})
		var m client.Meaning
		if err := b.Record(t.Context(), "terraform", func(h *client.History) (client.Event, error) {
			m = h.Judge(stranger, time.Now())
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
		if m.Verdict != client.Unproven {
			t.Errorf("it means the stranger's guest: %+v", m)
		}
	})
}

// The client's next call may go to another instance.
func TestLateRecordsNeedNoFurtherCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		b, store := s.book("a")
		m := client.NewTaskWatcher(t.Context(), b, &node{}, clocktest.Clock{}, slog.New(slog.DiscardHandler))
		defer m.Stop()
		store.Cut()
		if err := b.FoundTaken(t.Context(), "terraform", 911); err == nil {
			t.Fatal("it got to a ledger that is away")
		}
		store.Heal()
		_ = clocktest.Clock{}.Wait(t.Context(), time.Minute)
		other, _ := s.book("b")
		if err := other.Read(t.Context(), "terraform", func(h *client.History) {
			if !h.Taken(911) {
				t.Error("another instance does not know that the number was taken")
			}
		}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRepeatedListsDuringAnOutageTakeNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, store := newShelf(t).book("a")
		store.Cut()
		many := make([]client.Guest, 1000)
		for i := range many {
			many[i] = client.Guest{Type: op.QEMU, VMID: 1000 + i, Name: "vm"}
		}
		for range 101 {
			b.See(t.Context(), "terraform", many)
		}
		first := client.Guest{Type: op.QEMU, VMID: 911, Name: "first", SMBIOSUUID: "aaaa"}
		b.See(t.Context(), "terraform", []client.Guest{first})
		store.Heal()
		next := client.Guest{Type: op.QEMU, VMID: 911, Name: "next", SMBIOSUUID: "bbbb"}
		b.See(t.Context(), "terraform", []client.Guest{next})
		if err := b.Record(t.Context(), "terraform", func(h *client.History) (client.Event, error) {
			if m := h.Judge(next, time.Now()); m.Verdict != client.Wrong {
				t.Errorf("it means one that it was shown later: %+v", m)
			}
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
	})
}
