package audit_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/projections/audit"
)

// Released versions let these ops run, and their ledgers must stay sound.
func TestVerifyOnlyNotesOpsThatAWaitWouldHold(t *testing.T) {
	for name, c := range map[string]struct {
		tell  func(waiting)
		noted bool
	}{
		"signed before the wait": {func(w waiting) { s := w.record.story("file", 105); w.begin(); s.done() }, true},
		"signed during the wait": {func(w waiting) { w.begin(); w.record.story("file", 105).done() }, false},
		"for a neighbour":        {func(w waiting) { s := w.record.story("file", 106); w.begin(); s.done() }, false},
		"the wait's own order":   {func(w waiting) { w.begin(); w.release(); w.run() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaiting(t)
			c.tell(w)
			report, noted := verify(t, w.memory, audit.Options{}), false
			for note := range report.Notes {
				noted = noted || strings.Contains(note, "from a waiting guest")
			}
			if !report.Sound || noted != c.noted {
				t.Errorf("got findings %+v and notes %v; want it sound, and noted: %t", report.Findings, report.Notes, c.noted)
			}
		})
	}
}

// The engine of this world finds no stream of the guest, so it destroys the guest in every case.
func TestVerifyAcceptsOnlyKeepsThatTheStandingOrderLifts(t *testing.T) {
	type scene struct {
		keep, add func()
		order     *signedop.StandingOrder
	}
	signNow := func(s scene) {
		clocktest.Pass(2 * time.Second)
		s.order.SignedAt = time.Now().UTC().Truncate(time.Second)
	}
	for name, c := range map[string]struct {
		play    func(scene)
		ignored int
	}{
		"signed after the keep":  {func(s scene) { s.keep(); signNow(s); s.add() }, 0},
		"signed before the keep": {func(s scene) { signNow(s); s.keep(); s.add() }, 1},
		"added before the keep": {func(s scene) {
			s.order.SignedAt = s.order.NotBefore.Add(10 * time.Second)
			s.add()
			s.keep()
		}, 1},
		"for another guest": {func(s scene) {
			s.keep()
			signNow(s)
			s.order.Kept[0].SMBIOSUUID = "00000000-7a3b-4d1c-9e2f-0a1b2c3d4e5f"
			s.add()
		}, 1},
		"for another uid":   {func(s scene) { s.keep(); signNow(s); s.order.Kept[0].UID = strings.Repeat("b", 20); s.add() }, 1},
		"for another rtime": {func(s scene) { s.keep(); signNow(s); s.order.Kept[0].RTime++; s.add() }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var w *standingtest.World
			synctest.Test(t, func(t *testing.T) {
				f := &intruder{World: standingtest.New(t), t: t}
				w, f.s = f.World, f.Start("node-a", 0)
				defer f.s.Stop()
				<-f.s.Engine.Ready()
				f.s.Store.Change(hideGuestStreams)
				own, err := f.Make(f.s, 105)
				if err != nil {
					t.Fatal(err)
				}
				f.Host.Change(105, func(g *op.Observed) { g.UID, g.RTime = strings.Repeat("a", 20), 1_798_000_000_000 })
				destroy := f.Destroy(105, &own)
				guest, err := signedop.IdentityOf(destroy.Seen)
				if err != nil {
					t.Fatal(err)
				}
				order := f.Order(func(s *signedop.StandingOrder) { s.Kept = []signedop.GuestIdentity{guest} })
				c.play(scene{order: &order, keep: func() { f.keep(destroy.Intent.Target) }, add: func() {
					if _, err := f.s.Desk.Add(t.Context(), "laptop", "", standingtest.Sign(t, order)); err != nil {
						t.Fatal(err)
					}
				}})
				if _, err := f.s.Desk.Order(t.Context(), destroy); err != nil {
					t.Fatal(err)
				}
				if got := f.s.Engine.Wait(t.Context(), destroy.Nonce); got.Outcome != job.Succeeded {
					t.Fatalf("the op has ended as %v: %s", got.Outcome, got.Detail)
				}
			})
			if got := verify(t, w.Memory, audit.Options{}); got.FindingsByKind[audit.KeepIgnored] != c.ignored {
				t.Errorf("got %+v, want %d of kind %s", got.Findings, c.ignored, audit.KeepIgnored)
			}
		})
	}
}

func hideGuestStreams(store *storetest.Faulty) {
	store.OnRead = func(c storetest.ReadCall) (int, error) {
		if strings.HasPrefix(string(c.Stream), bin.StreamPrefix) {
			return 0, eventstore.ErrStreamNotFound
		}
		return 0, nil
	}
}

// keep records a wait and its keep, without the request that they need.
func (f *intruder) keep(guest op.Target) {
	f.t.Helper()
	head := bin.Header{
		Request: op.NonceOf(f.Random()), Agent: "lab", Instance: "node-a", Epoch: f.s.Engine.Leadership().Epoch, At: time.Now().UTC(),
	}
	stream := bin.StreamOf(guest)
	f.write(stream, stream, bin.TypeOrdered, bin.Ordered{Header: head, Order: bin.Order{Class: op.GuestDestroy, Target: guest}})
	f.write(stream, stream, bin.TypeKept, bin.Kept{Header: head, By: "alice"})
}
