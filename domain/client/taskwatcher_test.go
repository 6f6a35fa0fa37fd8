package client_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A node makes a guest in one task, and can be out of reach.
type node struct {
	mu    sync.Mutex
	away  bool
	ended bool
	guest op.Observed
}

func (n *node) set(change func(*node)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(n)
}

var errAway = errors.New("the node can't be reached")

func (n *node) Task(context.Context, string) (host.Task, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.away:
		return host.Task{}, errAway
	case n.ended:
		return host.Task{Phase: host.TaskEnded, ExitStatus: "OK"}, nil
	}
	return host.Task{Phase: host.TaskActive}, nil
}

func (n *node) ReadGuest(context.Context, op.Target) (op.Observed, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.away {
		return op.Observed{}, errAway
	}
	return n.guest, nil
}

func (*node) Locations(context.Context) (map[string]string, error) { return map[string]string{}, nil }

func (*node) DisksOf(context.Context, string, string, int) ([]string, error) { return nil, nil }

func TestMadeGuestIsRecordedOnlyIfReadInTime(t *testing.T) {
	made := op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 911, Name: "ci", SMBIOSUUID: "aaaa"}
	stranger := made
	stranger.SMBIOSUUID = "bbbb"
	for name, c := range map[string]struct {
		awayFor time.Duration
		ledger  time.Duration // for how long it can't be written to
		then    op.Observed   // who has the number after that
		own     bool          // it is on record that terraform made the first one
	}{
		"seen at once":                           {then: made, own: true},
		"a short outage":                         {awayFor: 5 * time.Second, then: made, own: true},
		"others have the number after an outage": {awayFor: 10 * time.Minute, then: stranger},
		"others have it before it is on record":  {ledger: 2 * time.Minute, then: stranger, own: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pass := func(d time.Duration) { _ = clocktest.Clock{}.Wait(t.Context(), d) }
				s := newShelf(t)
				b, store := s.book("a")
				n := &node{guest: made}
				m := client.NewTaskWatcher(t.Context(), b, n, clocktest.Clock{}, slog.New(slog.DiscardHandler))
				defer m.Stop()
				m.WatchCreation("terraform", op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}},
					"UPID:1", client.Creation{NewDisks: true})
				pass(time.Minute) // a clone takes its time
				if c.ledger > 0 {
					store.Cut()
				}
				n.set(func(n *node) { n.ended, n.away = true, c.awayFor > 0 })
				pass(max(c.awayFor, c.ledger, time.Second))
				n.set(func(n *node) { n.away, n.guest = false, c.then })
				store.Heal()
				pass(time.Minute)
				if err := b.Read(t.Context(), "terraform", func(h *client.History) {
					if own := h.Judge(client.GuestOf(made), time.Now()).Own; (own != nil) != c.own {
						t.Errorf("the one that it made is its own: %t, want %t", own != nil, c.own)
					}
					if own := h.Judge(client.GuestOf(stranger), time.Now()).Own; own != nil {
						t.Error("the stranger's is its own")
					}
				}); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// A client gives another guest the UUID of the one that it had made there, as tools do that revert changes. The guest
// does not become its own, even if the host's answer or the ledger is lost.
func TestChangesRecordsDisguiseFirst(t *testing.T) {
	made := op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 911, Name: "ci", SMBIOSUUID: "aaaa"}
	at := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}
	synctest.Test(t, func(t *testing.T) {
		s := newShelf(t)
		b, store := s.book("a")
		n := &node{guest: made}
		m := client.NewTaskWatcher(t.Context(), b, n, clocktest.Clock{}, slog.New(slog.DiscardHandler))
		defer m.Stop()
		if err := b.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(made), Node: "pve1", UPID: "UPID:1"}, nil
		}); err != nil {
			t.Fatal(err)
		}
		n.set(func(n *node) { n.guest.SMBIOSUUID = "bbbb" }) // another guest by now
		store.Cut()
		if _, err := m.BeforeIdentityChange(t.Context(), "terraform", at); err == nil {
			t.Error("without a ledger the change may be passed on")
		}
		store.Heal()
		for range 2 { // it tries again, as it has not heard of an answer
			if _, err := m.BeforeIdentityChange(t.Context(), "terraform", at); err != nil {
				t.Fatal(err)
			}
			n.set(func(n *node) { n.guest = made })
		}
		if err := b.Read(t.Context(), "terraform", func(h *client.History) {
			if got := h.Judge(client.GuestOf(made), time.Now()); got.Own != nil || got.Verdict != client.Unproven {
				t.Errorf("it counts as %+v, want that only people can tell", got)
			}
		}); err != nil {
			t.Fatal(err)
		}
	})
}

// The host delays a change until another guest has the number, which then gets the identity of the client's own. That
// is recorded even if the ledger is unreachable, or the client hangs up.
func TestDelayedChangeMeetsAnotherGuest(t *testing.T) {
	made := op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 911, Name: "ci", SMBIOSUUID: "aaaa", VMGenID: "1"}
	for name, c := range map[string]struct {
		uuid, genID string
		task        string // of the host, which makes the change
		away, hung  bool
		own         bool
	}{
		"its own":                          {uuid: "cccc", genID: "1", own: true},
		"its own, in a task":               {uuid: "cccc", genID: "1", task: "UPID:2", own: true},
		"another":                          {uuid: "aaaa", genID: "2"},
		"another, in a task":               {uuid: "aaaa", genID: "2", task: "UPID:2"},
		"another, with the ledger away":    {uuid: "aaaa", genID: "2", away: true},
		"another, and the client hangs up": {uuid: "aaaa", genID: "2", hung: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, store := newShelf(t).book("a")
				n := &node{guest: made, ended: true}
				m := client.NewTaskWatcher(t.Context(), b, n, clocktest.Clock{}, slog.New(slog.DiscardHandler))
				defer m.Stop()
				if err := b.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) {
					return &client.MadeGuest{Guest: client.GuestOf(made), Node: "pve1", UPID: "UPID:1"}, nil
				}); err != nil {
					t.Fatal(err)
				}
				changed, err := m.BeforeIdentityChange(t.Context(), "terraform", op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}})
				if err != nil {
					t.Fatal(err)
				}
				n.set(func(n *node) { n.guest.SMBIOSUUID, n.guest.VMGenID = c.uuid, c.genID })
				ctx, hangUp := context.WithCancel(t.Context())
				defer hangUp()
				if c.hung {
					hangUp()
				}
				if c.away {
					store.Cut()
				}
				changed(ctx, c.task)
				store.Heal()
				m.Await(t.Context(), 911)
				if err := b.Record(t.Context(), "terraform", func(h *client.History) (client.Event, error) {
					if own := h.Judge(client.GuestOf(n.guest), time.Now()).Own; (own != nil) != c.own {
						t.Errorf("it is the client's own: %t", own != nil)
					}
					return nil, nil
				}); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

func TestChangesFailsIfTheGuestCantBeRead(t *testing.T) {
	made := op.Observed{Found: true, Node: "pve1", Type: op.QEMU, VMID: 911, Name: "ci", SMBIOSUUID: "aaaa"}
	synctest.Test(t, func(t *testing.T) {
		b, _ := newShelf(t).book("a")
		n := &node{guest: made, away: true}
		m := client.NewTaskWatcher(t.Context(), b, n, clocktest.Clock{}, slog.New(slog.DiscardHandler))
		defer m.Stop()
		if err := b.Record(t.Context(), "terraform", func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(made), Node: "pve1", UPID: "UPID:1"}, nil
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := m.BeforeIdentityChange(t.Context(), "terraform", op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 911}}); err == nil {
			t.Error("Changes succeeded without knowing the guest")
		}
		if err := b.Read(t.Context(), "terraform", func(h *client.History) {
			if h.Judge(client.GuestOf(made), time.Now()).Own == nil {
				t.Error("it is not the client's own any more, though nothing was changed")
			}
		}); err != nil {
			t.Fatal(err)
		}
	})
}
