package audit_test

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

// A waiting is a guest with its request.
type waiting struct{ *filed }

func (w waiting) log(e bin.Event) {
	w.t.Helper()
	*e.Head() = bin.Header{Request: w.doc.Nonce, Agent: "lab", Instance: w.agents, Epoch: w.epoch, At: w.tick()}
	w.journal(bin.StreamOf(w.doc.Target), bin.StreamOf(w.doc.Target), e.Type(), e)
}

func (w waiting) order() bin.Order {
	return bin.Order{
		Document: w.history.Made.DocumentSHA256, Class: w.doc.Class, Target: w.doc.Target, AskedBy: w.history.Made.AskedBy,
		Draft: bin.Draft{Identity: bin.IdentityIn(w.doc)}, NotBefore: w.doc.NotBefore, ExpiresAt: w.doc.ExpiresAt, SetAside: w.doc.SetAside,
	}
}

func (w waiting) begin() {
	w.log(&bin.Ordered{Order: w.order()})
	w.log(&bin.Began{Since: w.now, Day: w.now.Add(time.Second)})
}

func (w waiting) release() {
	w.log(&bin.DayCame{})
	w.log(&bin.Released{Attempt: 1})
}

func (w waiting) keep() {
	w.void()
	w.log(&bin.Kept{By: "alice", Cause: bin.KeptByPerson, Reason: "it is needed"})
	w.log(&bin.MarksRemoved{})
}

// run records the op of a request, with the plan that its approvers saw.
func (w waiting) run() {
	w.put(w.started())
	l := w.launching()
	l.Observed.Plan = w.doc.Expect.Plan
	w.put(l).put(w.running()).put(w.succeeded())
}

func newWaiting(t *testing.T) waiting {
	t.Helper()
	return newWaitingFor(t, 105)
}

func newWaitingFor(t *testing.T, vmid int) waiting {
	t.Helper()
	r := newRecord(t)
	r.load(everyClass())
	r.takeOver("node-a")
	return waiting{fileFor(t, r, vmid)}
}

func wantFindings(t *testing.T, r *record, want ...audit.Kind) {
	t.Helper()
	count := map[audit.Kind]int{}
	for _, k := range want {
		count[k]++
	}
	if rep := verify(t, r.memory, audit.Options{}); !maps.Equal(rep.FindingsByKind, count) || len(rep.Others) > 0 {
		t.Errorf("got %+v and unknown streams %v, want %v", rep.Findings, rep.Others, want)
	}
}

func TestVerifyStreamOfGuest(t *testing.T) {
	contradiction := []audit.Kind{audit.Contradiction}
	for name, c := range map[string]struct {
		tell func(waiting)
		want []audit.Kind
	}{
		"destroyed":                    {func(w waiting) { w.begin(); w.release(); w.run(); w.log(&bin.Destroyed{OpID: w.opID}) }, nil},
		"kept":                         {func(w waiting) { w.begin(); w.keep() }, nil},
		"launched without its release": {func(w waiting) { w.begin(); w.run() }, []audit.Kind{audit.NotReleased}},
		"launched after an interruption": {func(w waiting) {
			w.begin()
			w.release()
			w.log(&bin.Interrupted{})
			w.run()
		}, []audit.Kind{audit.NotReleased}},
		"launched by an older version": {func(w waiting) {
			w.begin()
			w.takeOver("older")
			w.run()
			w.takeOver("newer")
			w.log(&bin.Vanished{})
		}, nil},
		"released before its day": {func(w waiting) {
			w.begin()
			w.log(&bin.DayMoved{Day: w.now.Add(time.Minute)})
			w.release()
		}, contradiction},
		"released after a keep":      {func(w waiting) { w.begin(); w.keep(); w.log(&bin.Released{}) }, contradiction},
		"destroyed without an op":    {func(w waiting) { w.begin(); w.release(); w.log(&bin.Destroyed{}) }, contradiction},
		"kept while it can still go": {func(w waiting) { w.begin(); w.log(&bin.Kept{By: "alice"}) }, contradiction},
		"an order without a request": {func(w waiting) { w.doc.Nonce = nonce("other"); w.begin() }, contradiction},
		"an order for an earlier day": {func(w waiting) {
			w.doc.NotBefore = w.doc.NotBefore.Add(-time.Hour)
			w.begin()
		}, contradiction},
		"by a standby": {func(w waiting) { w.epoch = 7; w.log(&bin.Ordered{Order: w.order()}) }, []audit.Kind{audit.WrongEpoch}},
		"of no kind":   {func(w waiting) { w.journal("guest-105", "", "GuestPraised", struct{}{}) }, []audit.Kind{audit.UnknownEvent}},
		"of no form": {
			func(w waiting) { w.journal("guest-105", "", bin.TypeKept, map[string]int{"at": 1}) }, []audit.Kind{audit.BadEvent},
		},
		"of no guest": {func(w waiting) { w.journal("guest-x", "", bin.TypeKept, struct{}{}) }, []audit.Kind{audit.BadStream}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaiting(t)
			c.tell(w)
			wantFindings(t, w.record, c.want...)
		})
	}
}

func TestVerifyReportsOrdersThatAKeepHadBarred(t *testing.T) {
	barred := []audit.Kind{audit.KeepIgnored}
	for name, c := range map[string]struct {
		tell func(waiting)
		want []audit.Kind
	}{
		"signed before": {func(w waiting) { s := w.record.story("file", 105); w.keep(); s.done() }, barred},
		"signed after":  {func(w waiting) { w.keep(); w.record.story("file", 105).done() }, nil},
		"signed between two keeps": {func(w waiting) {
			w.keep()
			s := w.record.story("file", 105)
			w.log(&bin.Kept{By: "bob"})
			s.done()
		}, barred},
		"signed before, for later": {func(w waiting) {
			s := w.record.story("file", 105)
			s.doc.SignedAt, s.doc.NotBefore = w.now, w.now.Add(time.Minute)
			w.keep()
			w.now = w.now.Add(time.Minute)
			s.done()
		}, barred},
		"submitted before, by a clock that is ahead": {func(w waiting) {
			s := w.record.story("file", 105)
			s.put(s.started()).put(s.failed(op.KindPrecondition, op.EffectNone, "it is protected"))
			w.now = w.now.Add(-time.Minute)
			w.keep()
			w.now = w.now.Add(2 * time.Minute)
			s.done()
		}, barred},
		"requested before, for later": {func(w waiting) {
			f := &filed{story: w.record.story("second", 105)}
			f.doc.NotBefore, f.doc.Expect.Plan = w.now.Add(time.Minute), w.doc.Expect.Plan
			payload, _ := f.doc.Encode()
			f.tell(&request.Made{
				Header: f.header(), AskedBy: "bot", RequestedBy: "alice", Document: payload,
				DocumentSHA256: op.DigestOf(payload), Plan: w.history.Made.Plan, PolicySerial: w.serial,
			})
			w.keep()
			w.now = w.now.Add(time.Minute)
			waiting{f}.run()
		}, barred},
		"for a neighbour": {func(w waiting) { s := w.record.story("file", 106); w.keep(); s.done() }, nil},
		"for another guest with the VMID": {func(w waiting) {
			s := w.record.story("file", 105)
			s.doc.Expect.SMBIOSUUID = "00000000-7a3b-4d1c-9e2f-0a1b2c3d4e5f"
			w.keep()
			s.put(s.started())
			l := s.launching()
			l.Observed.SMBIOSUUID = s.doc.Expect.SMBIOSUUID
			s.put(l)
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWaiting(t)
			w.begin()
			c.tell(w)
			wantFindings(t, w.record, c.want...)
		})
	}
}

func TestKeepBarsEveryClassThatTakesData(t *testing.T) {
	takes := []op.Class{op.GuestDestroy, op.RestoreOverwrite, op.SnapshotRollback, op.SnapshotDelete, op.VolumeDelete, op.BackupDelete}
	met := map[op.Class]bool{}
	for _, d := range deeds() {
		if d.in.Target.Owner() == 0 || d.in.Class.Benign() {
			continue
		}
		t.Run(d.name, func(t *testing.T) {
			w := newWaitingFor(t, d.in.Target.Owner())
			s, o := w.telling(d), w.order()
			o.Identity = bin.Identity{} // which can be any guest
			w.log(&bin.Ordered{Order: o})
			w.keep()
			s.done()
			if met[d.in.Class] = true; slices.Contains(takes, d.in.Class) {
				wantFindings(t, w.record, audit.KeepIgnored)
			} else {
				wantFindings(t, w.record)
			}
		})
	}
	for _, c := range takes {
		if !met[c] {
			t.Errorf("no deed of %s is about a guest", c)
		}
	}
}

// Marks that arrive late are removed after the request has ended. No guest is marked after its keep.
func TestVerifyMarksOfKeptGuest(t *testing.T) {
	for name, c := range map[string]struct {
		deed, keptBy string
		want         []audit.Kind
	}{
		"removed for the keeper": {"guest-keep of qemu", "terraform", nil},
		"removed for another":    {"guest-keep of qemu", "alice", []audit.Kind{audit.DecisionDiffers}},
		"set":                    {"guest-set-aside of qemu", "alice", []audit.Kind{audit.NotReleased}},
	} {
		t.Run(name, func(t *testing.T) {
			r, d := newRecord(t), deedNamed(t, c.deed)
			r.load(everyClass())
			r.takeOver("node-a")
			w := waiting{&filed{story: r.story("request", 105)}}
			w.doc.SetAside, w.doc.Role = setAside, "recycler"
			payload, _ := w.doc.Encode()
			w.tell(&request.Made{
				Header: w.header(), AskedBy: "terraform", RequestedBy: "alice", Document: payload,
				DocumentSHA256: op.DigestOf(payload), PolicySerial: r.serial,
			})
			w.log(&bin.Ordered{Order: w.order()})
			w.void()
			w.log(&bin.Kept{By: c.keptBy})
			w.log(&bin.MarksRemoved{})
			w.tell(&request.Withdrawn{Header: w.header()})
			r.tellingAlone(d).done()
			wantFindings(t, r, c.want...)
		})
	}
}

func TestWhyTellsTheStoryOfTheGuest(t *testing.T) {
	w := newWaiting(t)
	file := w.record.story("file", 105)
	w.begin()
	w.log(&bin.Unchanged{})
	w.log(&bin.Unchanged{})
	w.keep()
	file.done()
	for name, src := range map[string]audit.Reader{
		"a store": audit.NewStoreReader(w.memory), "events": audit.NewStoreReader(list(w.events())),
	} {
		told := func(n op.Nonce) (s *audit.Story, events string) {
			s, err := audit.Why(t.Context(), src, string(n))
			if err != nil {
				t.Fatal(err)
			}
			for _, step := range s.Steps {
				events += step.Event + " "
			}
			return s, events
		}
		s, events := told(w.doc.Nonce)
		if events != "RequestMade WaitOrdered WaitBegan StayedUnchanged OpVoided GuestKept MarksRemoved " ||
			len(s.Findings) > 0 || !strings.HasSuffix(s.Headline, "web-3 was kept") {
			t.Errorf("%s: the request: got %s, %+v", name, events, s)
		}
		s, events = told(file.doc.Nonce)
		if !strings.HasPrefix(events, "GuestKept OpStarted ") || len(s.Findings) != 1 || s.Findings[0].Kind != audit.KeepIgnored {
			t.Errorf("%s: the file: got %s, %+v", name, events, s)
		}
	}
}

func TestReportListsGuestsThatWaitAtTheEndOfThePeriod(t *testing.T) {
	w := newWaiting(t)
	requested := w.tick()
	w.begin()
	unapproved := w.tick()
	w.sign()
	approved := w.tick()
	w.log(&bin.Stranded{Cause: "changed", Reason: "<b>renamed</b>"})
	handIn(t, w.memory, period.Scope{From: w.tick()}).says(t, "1 guest still waiting", "Status: stranded (<b>renamed</b>)")
	w.keep()
	w.tell(&request.Withdrawn{Header: w.filed.header(), By: "bot", Reason: "no"})

	handIn(t, w.memory, period.Scope{Until: unapproved}).says(t, "Destroy web-3", "Status: waiting", "It has no approval that counts")
	handIn(t, w.memory, period.Scope{Until: approved}).says(t, "Guests that still wait (1)", "Approved by alice, bob")
	handIn(t, w.memory, period.Scope{}).says(t, "Kept by bot")
	for _, s := range []period.Scope{{}, {Until: requested}, {Until: approved, VMID: 106}} {
		if h := handIn(t, w.memory, s); strings.Contains(h.text, "still wait") {
			t.Errorf("%+v: got %+v, want no guest", s, h.Waiting)
		}
	}
}

func TestCSVEndsWithTheTimesOfRequestAndApproval(t *testing.T) {
	w := newWaiting(t)
	requested := w.now
	w.begin()
	w.sign()
	times := "," + requested.Format(time.RFC3339) + "," + w.now.Format(time.RFC3339) + ",\n"
	w.release()
	w.run()
	h := handIn(t, w.memory, period.Scope{})
	if !strings.Contains(h.csv, ",last_attempt,requested,approved,late_no\n") || !strings.HasSuffix(h.csv, times) || len(h.Waiting) > 0 {
		t.Errorf("got %s and waiting guests %v, want the times %s", h.csv, h.Waiting, times)
	}
}

func TestExcerptsExplainAnOrderAsTheWholeLedgerDoes(t *testing.T) {
	w := newWaiting(t)
	w.sign()
	w.begin()
	w.release()
	w.run()
	w.log(&bin.Destroyed{OpID: w.opID})
	w.age()
	ctx, store, search := t.Context(), audit.NewStoreReader(w.memory), audit.NewGuestSearch("105")
	whole := verify(t, w.memory, audit.Options{Observe: search.Observe})
	var sent bytes.Buffer
	if err := audit.WriteExcerpt(ctx, &sent, w.memory, ledger, search.Stories()); err != nil {
		t.Fatal(err)
	}
	fetched, err := audit.ReadExcerpt(ctx, &sent)
	if err != nil {
		t.Fatal(err)
	}
	want, _ := audit.Why(ctx, store, string(w.doc.Nonce))
	for name, src := range map[string]audit.Reader{"fetched": fetched, "kept during an audit": search.Excerpt(ledger, w.doc.Nonce)} {
		if got, err := audit.Why(ctx, src, string(w.doc.Nonce)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v and %v, want %+v", name, got, err, want)
		}
		if r, _ := audit.Verify(ctx, src, audit.Options{}); r.Counts.Claims != 1 || whole.Counts.Claims != 2 {
			t.Errorf("%s: got %+v, want only the guest's own op", name, r.Counts)
		}
	}
}
