package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

var errGuestRecord = errors.New("this part can't be read")

// A recordFault is an op for which one part of its guest's record can't be read.
type recordFault struct {
	class  op.Class
	waits  bool
	waitOf op.Nonce // the request for which the guest's wait has begun, if any
	part   string   // a stream, or a method of one of the engine's parts
}

func (f recordFault) read(part string) error {
	if part == f.part {
		return errGuestRecord
	}
	return nil
}

func (f recordFault) Waits(context.Context, op.Nonce) (bool, error) { return f.waits, f.read("Waits") }

func (f recordFault) DelayedPlan(context.Context, op.Nonce) (op.Plan, bool, error) {
	return op.Plan{}, false, f.read("DelayedPlan")
}

type faultyOwner struct {
	engine.Guests

	fault recordFault
}

func (o faultyOwner) ReadGuest(context.Context, op.Target) (op.Observed, error) {
	return web3(), o.fault.read("ReadGuest")
}

func (f recordFault) world(t *testing.T, h *stillHost) *world {
	t.Helper()
	w := newWorld(t, func(c *setup) {
		c.Host = h
		c.Executors = map[op.Class]host.Executor{f.class: h}
		c.Requests = f
		c.Guests = faultyOwner{c.Guests, f}
	})

	p := policy()
	p.Roles["operator"].Allow[0] = gate.Rule{
		Classes: []op.Class{op.GuestDestroy, op.VolumeDelete},
		On:      gate.On{VMIDs: []string{"100-199"}, Storages: []string{"tank"}},
	}
	if _, err := w.book.Enforce(t.Context(), p, op.Digest{}); err != nil {
		t.Fatal(err)
	}

	if f.waitOf != "" {
		beginWait(w, f.waitOf)
	}
	w.store.Change(func(s *storetest.Faulty) {
		s.OnRead = func(c storetest.ReadCall) (int, error) { return 0, f.read(string(c.Stream)) }
	})
	return w
}

// beginWait records that web-3 waits for the day of a request.
func beginWait(w *world, request op.Nonce) {
	w.t.Helper()
	doc := order(web3())
	now := doc.NotBefore
	recordForWeb3(w, request,
		&bin.Ordered{Order: bin.Order{Class: doc.Class, Target: doc.Target, MadeAt: now, NotBefore: now, ExpiresAt: doc.ExpiresAt}},
		&bin.Began{Since: now, Day: now.Add(time.Minute)},
	)
}

// recordForWeb3 writes the first events of web-3's stream.
func recordForWeb3(w *world, request op.Nonce, events ...bin.Event) {
	w.t.Helper()
	now := order(web3()).NotBefore
	g := bin.Guest{Stream: bin.GuestStream(web3().VMID)}
	for _, e := range events {
		*e.Head() = bin.Header{Request: request, Agent: "lab", Instance: "node-a", Epoch: 1, At: now}
		next, err := bin.Append(w.t.Context(), w.memory, systemClock{}, g, e)
		if err != nil {
			w.t.Fatal(err)
		}
		g = next
	}
}

func TestUnreadableGuestRecordPreventsLaunch(t *testing.T) {
	own := order(web3()).Nonce
	other := nonce("another request")
	for name, f := range map[string]recordFault{
		"request":         {class: op.GuestDestroy, part: "Waits"},
		"plan":            {class: op.GuestDestroy, part: "DelayedPlan"},
		"guest's volume":  {class: op.GuestDestroy, part: bin.StreamOf(op.Target{Volume: web3().Volumes[0]})},
		"other wait's op": {class: op.GuestDestroy, waitOf: other, part: other.Stream()},
		"listed disks":    {class: op.GuestDestroy, waits: true, waitOf: own, part: bin.DisksPrefix + "105"},
		"target volume":   {class: op.VolumeDelete, part: bin.StreamOf(undertakingOf(op.VolumeDelete).doc.Target)},
		"volume's owner":  {class: op.VolumeDelete, waits: true, part: "ReadGuest"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				u := undertakingOf(f.class)
				h := newStillHost(u.seen)
				w := f.world(t, h)

				w.runToEnd(signed(t, u.doc))

				got := failure(w.op(u.doc.Nonce))
				if h.LaunchCount() != 0 || !strings.Contains(got, errGuestRecord.Error()) {
					t.Errorf("got %d launches and %q, want none and the read error", h.LaunchCount(), got)
				}
			})
		})
	}
}

func TestDestroyNeedsRecordOfRecycleBin(t *testing.T) {
	stay := nonce("a stay")
	for part, want := range map[string]string{
		op.BinStream(stay): errGuestRecord.Error(),
		"no part":          "doesn't say that this guest was put into the recycle bin",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newStillHost(web3())
			w := recordFault{class: op.GuestDestroy, part: part}.world(t, h)
			doc := order(web3())
			doc.SetAside = stay

			got := w.runToEnd(signed(t, doc))

			if got.Outcome == job.Succeeded || h.LaunchCount() != 0 || !strings.Contains(got.Detail, want) {
				t.Errorf("got %d launches and %q, want none and %q", h.LaunchCount(), got.Detail, want)
			}
		})
	}
}
