//go:build slow || long

package simulation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestChecksOfRequestsFindBrokenPromises(t *testing.T) {
	const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	edit := func(key, value string) func(*requests, *opRequest) {
		return func(r *requests, _ *opRequest) { r.sim.world.pve.EditGuest(100, map[string]string{key: value}) }
	}
	none := func(*requests, *opRequest) {}
	protect := edit("protection", "1")
	for name, c := range map[string]struct {
		first   func(*requests, *opRequest) // when it is requested
		happens func(*requests, *opRequest) // an hour later
		waits   time.Duration
		want    string // empty if nothing is wrong
	}{
		"destroyed on its day":     {protect, none, minUndo, ""},
		"destroyed before its day": {protect, none, minUndo / 2, "before its day"},
		"never set aside":          {none, none, minUndo, "never in the recycle bin"},
		"set aside later":          {none, protect, minUndo, "after only"},
		"kept":                     {protect, func(r *requests, o *opRequest) { o.kept = r.sim.step }, minUndo, "people kept it"},
		"renamed":                  {protect, edit("name", "other"), minUndo, "renamed"},
		"renamed and back": {protect, func(r *requests, o *opRequest) {
			edit("name", "x")(r, o)
			r.look()
			edit("name", o.doc.Expect.Name)(r, o)
		}, minUndo, ""},
		"given another disk":         {protect, edit("scsi5", "local-lvm:vm-100-disk-7,size=1G"), minUndo, "given other disks"},
		"started, and stopped again": {protect, hasEffect(cluster.GuestStarted), minUndo, "started"},
		"rolled back":                {protect, hasEffect(cluster.GuestRolledBack), minUndo, "rolled back"},
		"kept on record":             {protect, keptOnRecord, minUndo, "an older request"},
		"told a later day": {
			protect, func(r *requests, o *opRequest) { o.told = r.sim.now().Add(minUndo) }, minUndo, "sooner than its approver was told",
		},
		"tagged": {protect, func(r *requests, o *opRequest) {
			o.began = r.sim.step - 1
			edit("tags", "needed")(r, o)
		}, minUndo, "configuration was changed"},
		"tagged, and requested again": {protect, func(r *requests, o *opRequest) {
			o.guest.watched = true
			edit("tags", "needed")(r, o)
		}, minUndo, "after it was changed"},
		"a longer undo": {
			protect, func(r *requests, _ *opRequest) { r.undos = append(r.undos, undoSince{2 * minUndo, r.sim.now()}) },
			minUndo, "after only",
		},
		"after the policy's days, but not those of its standing order": {protect, func(r *requests, o *opRequest) {
			o.standing, r.undo = true, 2*minUndo
		}, minUndo, "after only"},
		"its standing order is void": {protect, func(r *requests, o *opRequest) {
			r.standingEvent(o.doc.StandingOrder, "StandingVoided")
			r.announcedUnderUndo(o, r.sim.step+1)
		}, minUndo, "was voided"},
		"kept, and still protected": {
			func(r *requests, o *opRequest) { edit("description", o.guest.now.Description+"\n"+binLine)(r, o) },
			func(r *requests, o *opRequest) {
				r.sim.world.pve.EditGuest(100, map[string]string{"description": o.guest.before["description"], "protection": "1"})
			}, minUndo, "another configuration",
		},
		"not approved": {protect, func(_ *requests, o *opRequest) { o.approved = false }, minUndo, "is not approved"},
		"an older ledger is accepted": {
			protect, func(r *requests, _ *opRequest) { r.sim.audience = "0123456789abcdef" }, minUndo, "an older ledger",
		},
		"another document is approved": {
			protect, func(_ *requests, o *opRequest) { o.document = []byte("{}") }, minUndo, "is not approved",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(1, nil)
				s.requests = newRequests(s, minUndo)
				r := s.requests
				defer newWorld(s, false).pve.Close()
				next := func(happens func(*requests, *opRequest), o *opRequest) {
					s.step++
					happens(r, o)
					r.look()
				}
				next(none, nil)
				g, _ := s.world.pve.Guest(100)
				doc := signedop.Document{
					Nonce: nonce, Class: op.GuestDestroy, Target: op.Target{Node: g.Node, Guest: &op.Guest{Type: op.QEMU, VMID: 100}},
					Expect: signedop.Expect{Name: g.Name, SMBIOSUUID: g.UUID}, NotBefore: time.Now().Add(minUndo).UTC(), SetAside: nonce,
				}
				payload := must(json.Marshal(doc))
				r.recorded(nonce, request.TypeMade, must(json.Marshal(map[string]any{"document": payload})))
				o := r.of(nonce)
				o.approved = true
				next(c.first, o)
				time.Sleep(time.Hour)
				next(c.happens, o)
				time.Sleep(c.waits - time.Hour)
				r.claimed(nonce, must(json.Marshal(map[string]any{"payload": payload})))
				r.launched(nonce, s.step+1)
				got := strings.Join(s.failures, "; ")
				if (c.want == "" && got != "") || !strings.Contains(got, c.want) {
					t.Errorf("found: got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func keptOnRecord(r *requests, o *opRequest) {
	r.guestEvent("GuestKept", must(json.Marshal(map[string]any{"request": o.nonce})))
}

func hasEffect(kind cluster.EffectKind) func(*requests, *opRequest) {
	return func(r *requests, o *opRequest) {
		recycled := o.guest.recycled
		r.happened(cluster.Effect{Kind: kind, Instance: o.guest.now.Instance})
		o.guest.recycled = recycled
	}
}

func TestEveryGuestInTheRecycleBinMustBeListed(t *testing.T) {
	listed := []request.Recycled{{Guest: op.Guest{Type: op.QEMU, VMID: 100}}}
	listed[0].Since = time.Unix(1, 0)
	for name, c := range map[string]struct {
		protected, gone bool
		listed          []request.Recycled
		want            string // empty if nothing is wrong
	}{
		"there and listed":       {protected: true, listed: listed},
		"kept":                   {},
		"there and not listed":   {protected: true, want: "not listed"},
		"gone, and still listed": {gone: true, listed: listed, want: "is gone"},
		"kept, and still listed": {listed: listed, want: "isn't there"},
		"gone and not listed":    {gone: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(1, nil)
				s.requests = newRequests(s, minUndo)
				w := newWorld(s, false)
				defer w.pve.Close()
				if c.protected {
					w.pve.EditGuest(100, map[string]string{"protection": "1"})
				}
				if c.gone {
					w.pve.DestroyGuest(100)
				}
				s.requests.look()
				s.requests.compare(c.listed)
				if got := strings.Join(s.failures, "; "); (c.want == "" && got != "") || !strings.Contains(got, c.want) {
					t.Errorf("found: got %q, want %q", got, c.want)
				}
			})
		})
	}
}
