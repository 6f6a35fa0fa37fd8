package audit_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/projections/audit"
)

// age makes the audit forget the ops that have succeeded.
func (r *record) age() {
	r.now = r.now.Add(48 * time.Hour)
	r.story("two days later", 106).done()
}

func TestVerifyFindsMistakesAboutForgottenRequests(t *testing.T) {
	submitted := func(w waiting) { w.tell(&request.Submitted{Header: w.filed.header(), OpID: w.opID}) }
	destroyed := func(w waiting) { w.log(&bin.Destroyed{OpID: w.opID}) }
	expired := func(w waiting) { w.tell(&request.Expired{Header: w.filed.header()}) }
	held := func(w waiting) {
		w.journal(journal.ObstaclePrefix+string(w.doc.Nonce), "", journal.TypeObstacleFound, journal.ObstacleFound{})
	}
	age := func(w waiting) { w.age() }
	type steps = []func(waiting)
	for name, c := range map[string]struct {
		steps steps
		want  []audit.Kind
	}{
		"nothing more":              {steps{submitted, destroyed, age}, nil},
		"a late end of its wait":    {steps{submitted, age, destroyed}, nil},
		"a late end of its request": {steps{destroyed, age, submitted}, nil},
		"a wrong end":               {steps{destroyed, func(w waiting) { w.now = w.doc.ExpiresAt }, expired, age}, []audit.Kind{audit.RequestEndDiffers}},
		"a second end":              {steps{submitted, destroyed, age, expired}, []audit.Kind{audit.EventAfterEnd}},
		"a late obstacle":           {steps{held, submitted, destroyed, age, held}, []audit.Kind{audit.EventAfterEnd}},
		"a second wait":             {steps{submitted, destroyed, age, waiting.begin}, []audit.Kind{audit.Contradiction}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaiting(t)
			w.begin()
			w.release()
			w.run()
			for _, step := range c.steps {
				step(w)
			}
			wantFindings(t, w.record, c.want...)
		})
	}
}

func TestVerifyRemembersWhoseStayWasForgotten(t *testing.T) {
	r := recycled(t, 14, func(*op.SetAside, *op.Observed) {})
	inBin := func(name string, vmid int) *story {
		s := r.story(name, vmid)
		s.doc.SetAside = setAside
		return s
	}
	destroy := func(s *story) {
		s.put(s.started())
		l := s.launching()
		l.Observed.Protection = true
		s.put(l).put(s.running()).put(s.succeeded())
	}
	f := &filed{story: inBin("requested", 105)}
	payload, _ := f.doc.Encode()
	f.tell(&request.Made{
		Header: f.header(), AskedBy: "bot", RequestedBy: "alice", Document: payload, DocumentSHA256: op.DigestOf(payload),
		Plan: op.Plan{Class: f.doc.Class, Target: f.doc.Target}, PolicySerial: r.serial,
	})
	destroy(f.story)
	f.tell(&request.Submitted{Header: f.header(), OpID: f.opID})
	for _, name := range []string{"restored with its marks", "and again"} {
		r.now = r.now.Add(48 * time.Hour)
		destroy(inBin(name, 105))
	}
	wantFindings(t, r)

	other := inBin("another guest", 106)
	other.put(other.started())
	r.journal(op.BinStream(setAside), string(setAside), op.TypeSetAside, &op.SetAside{SetAside: setAside, Guest: *target(106).Guest})
	wantFindings(t, r, audit.DecisionDiffers, audit.EventAfterEnd)
}

func TestVerifyFindsMistakesAboutForgottenUses(t *testing.T) {
	var w *standingtest.World
	synctest.Test(t, func(t *testing.T) {
		w = standingtest.New(t)
		f := newIntruder(t, w)
		defer f.s.Stop()
		destroy := func(vmid int) {
			own, err := f.Make(f.s, vmid)
			a := f.Destroy(vmid, &own)
			if _, refused := f.s.Desk.Order(t.Context(), a); err != nil || refused != nil {
				t.Fatal(err, refused)
			}
			f.s.Engine.Wait(t.Context(), a.Nonce)
		}
		destroy(106)
		clocktest.Pass(25 * time.Hour)
		if _, err := f.s.Desk.Add(t.Context(), "laptop", "", standingtest.Sign(t, f.Order(func(*signedop.StandingOrder) {}))); err != nil {
			t.Fatal(err)
		}
		destroy(107)
		f.run(func(*signedop.Document, *op.Started) {}) // claims the first use again
	})
	var events list
	for e, err := range audit.NewStoreReader(w.Memory).Events(t.Context(), eventstore.Filter{}) {
		if err == nil && !strings.HasPrefix(string(e.Stream), client.StreamPrefix) { // so that the client has made none of its guests
			events = append(events, e)
		}
	}
	found := fmt.Sprint(verify(t, events, audit.Options{}).Findings, verify(t, w.Memory, audit.Options{}).Findings)
	if strings.Count(found, "a record that does not say so") != 3 || strings.Count(found, "an op that was not counted there") != 2 {
		t.Errorf("got %s, want the three guests without a record, and the uncounted op in both audits", found)
	}
}
