package audit_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

func withRole(doc gate.PolicyDocument, edit func(*gate.Role)) gate.PolicyDocument {
	role := doc.Roles["operator"]
	edit(&role)
	doc.Roles["operator"] = role
	return doc
}

// wantException checks that a sound report has one kind of exception with a text, or lacks that kind if the text is empty.
func (h handedIn) wantException(t *testing.T, kind period.Kind, text string) {
	t.Helper()
	if marked := strings.Contains(h.column("exceptions"), string(kind)); marked != (text != "") || !h.Audit.Sound || len(h.rows) == 0 {
		t.Errorf("got exceptions %q and findings %+v, want %s: %q", h.column("exceptions"), h.Audit.Findings, kind, text)
	}
	h.says(t, text)
}

func TestReportMarksOpsThatAnEarlierPolicyWouldHaveRefused(t *testing.T) {
	usual := func() gate.PolicyDocument { return policyDocument("100-199") }
	undo := func(r *gate.Role) { r.Allow[0].Undo = "14d" }
	three := withRole(usual(), func(r *gate.Role) { r.Holders, r.Quorum = append(r.Holders, "carol"), 3 })
	three.People["carol"] = enrolled("carol")
	withoutBob := func() gate.PolicyDocument {
		doc := withRole(usual(), func(r *gate.Role) { r.Holders, r.Quorum = []string{"alice", "carol"}, 2 })
		doc.People["carol"] = enrolled("carol")
		delete(doc.Roles, "resolver")
		return doc
	}
	newcomer, otherKey, otherKeyAndBin := withoutBob(), usual(), withRole(usual(), undo)
	delete(newcomer.People, "bob")
	otherKey.People["bob"], otherKeyAndBin.People["bob"] = enrolled("lost"), enrolled("lost")
	for name, c := range map[string]struct {
		before gate.PolicyDocument
		others int // policies in between
		later  time.Duration
		want   string
	}{
		"recycle bin":            {withRole(usual(), undo), 0, 0, "after 14 days in the recycle bin"},
		"quorum":                 {three, 0, 0, "2 of the 3 people"},
		"scope":                  {policyDocument("200-299"), 0, 0, "Policy 1 was in force until 23 November 2026, 09:00"},
		"new holder":             {withoutBob(), 0, 0, "bob does not hold the role"},
		"after 23 hours":         {three, 0, 23 * time.Hour, "Policy 1 was in force"},
		"after a day":            {three, 0, 24 * time.Hour, ""},
		"tightened":              {policyDocument("100-999"), 0, 0, ""},
		"setup":                  {gate.PolicyDocument{Version: 1}, 0, 0, ""},
		"new key":                {otherKey, 0, 0, ""},
		"new person":             {newcomer, 0, 0, ""},
		"new key and no bin":     {otherKeyAndBin, 0, 0, "after 14 days in the recycle bin"},
		"behind other policies":  {three, 15, 0, "Policy 1 was in force"},
		"behind too many":        {three, 16, 0, "no longer at hand"},
		"too many, a day before": {three, 16, 24 * time.Hour, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.load(c.before)
			for range c.others + 1 {
				r.load(usual())
			}
			r.now = r.now.Add(c.later)
			from := r.tick()
			r.story("destroy", 105).done()
			r.load(c.before)
			handIn(t, r.memory, period.Scope{From: from}).wantException(t, period.NewRule, c.want)
		})
	}
}

func TestReportSaysThatAnEarlierPolicyIsUnreadable(t *testing.T) {
	r := newRecord(t)
	r.load(policyDocument("no range"))
	r.policy("100-199")
	r.story("destroy", 105).done()
	handIn(t, r.memory, period.Scope{}).says(t, "no longer at hand")
}

func TestReportMarksAnOverruledNo(t *testing.T) {
	void := func(s *story, by string) { s.put(&op.Voided{Header: s.header(), VoidedBy: by, Reason: "legal hold"}) }
	requested := func(r *record, by string) {
		f := file(t, r)
		head := op.Header{Nonce: f.doc.Nonce, Agent: "lab", Instance: r.agents, Epoch: r.epoch, At: r.tick()}
		f.put(&op.Voided{Header: head, VoidedBy: by, Reason: "legal hold"})
		f.tell(&request.Withdrawn{Header: f.header(), By: by, Reason: "legal hold"})
	}
	claimed := func(edit func(*story)) func(*record, string) {
		return func(r *record, by string) {
			s := r.story("file", 105)
			s.doc.RequestedBy = "dave"
			edit(s)
			void(s.put(s.started()).put(s.failed(op.KindInterrupted, op.EffectNone, "voided")), by)
		}
	}
	same := claimed(func(*story) {})
	const overruled = " declined this on 23 November 2026, 09:00: “legal hold”. alice, bob approved it."
	for name, c := range map[string]struct {
		sayNo    func(*record, string)
		by, want string
	}{
		"request":           {requested, "carol", "carol" + overruled},
		"claimed file":      {same, "carol", "carol" + overruled},
		"changed mind":      {requested, "bob", ""},
		"login on the host": {requested, "bob@pve", ""},
		"own request":       {requested, "bot", ""},
		"own file":          {same, "dave", ""},
		"the service":       {same, "(expiry)", ""},
		"earlier guest":     {claimed(func(s *story) { s.doc.Expect.SMBIOSUUID = "00000000-7a3b-4d1c-9e2f-0a1b2c3d4e5f" }), "carol", ""},
		"another number":    {claimed(func(s *story) { s.doc.Target = target(106) }), "carol", ""},
		"overruled before":  {func(r *record, by string) { same(r, by); r.story("first", 105).done() }, "carol", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			c.sayNo(r, c.by)
			r.now = r.now.Add(200 * 24 * time.Hour)
			from := r.now
			r.story("destroy", 105).done()
			handIn(t, r.memory, period.Scope{From: from}).wantException(t, period.Overruled, c.want)
		})
	}
}

func (r *record) destroyedOutside(vmid int, name string, at time.Time) {
	r.journal(outside.Stream, "lab", outside.TypeDestroyed,
		outside.Destroyed{Header: outside.Header{At: r.tick()}, Target: target(vmid), Name: name, User: "root@pam", UPID: "UPID:pve1", Time: at})
}

func TestReportListsStartsWithTheDestroysBeforeThem(t *testing.T) {
	r := newRecord(t)
	r.takeOver("node-a")
	r.policy("100-199")
	r.now = r.now.Add(3 * time.Hour)
	r.takeOver("store-copy")
	r.takeOver("node-b")
	r.destroyedOutside(105, "mine", r.now.Add(-time.Hour))
	r.destroyedOutside(106, "theirs", r.now.Add(-time.Hour))
	r.destroyedOutside(107, "afterwards", r.now)
	afterwards := r.tick()
	for range 30 {
		r.now = r.now.Add(5 * time.Hour)
		r.takeOver("node-a")
	}
	starts := func(h handedIn) string {
		_, list, _ := strings.Cut(h.text, "Starts of writ")
		return list
	}
	all := handIn(t, r.memory, period.Scope{})
	all.says(t, "12:00: Instance node-b started or took over No record for 3 hours, since 23 November 2026, 09:00. mine (", "12 of these 32")
	if list := starts(all); !strings.Contains(list, "theirs") || strings.Contains(list, "afterwards") ||
		strings.Count(all.column("kind"), "start") != 32 {
		t.Errorf("got %s\nand the rows %s", list, all.column("kind"))
	}
	if one := handIn(t, r.memory, period.Scope{VMID: 105}); !strings.Contains(starts(one), "mine") || strings.Contains(one.text+one.csv, "theirs (") {
		t.Errorf("want only guest 105:\n%s", one.text)
	}
	handIn(t, r.memory, period.Scope{From: afterwards, Until: afterwards.Add(time.Hour)}).says(t, "Starts of writ (1)", "No record for 5 hours")
}

func TestStoryGivesASpanIfTheEndWasRecordedLate(t *testing.T) {
	for delay, want := range map[time.Duration]string{
		0:              "was destroyed at 2026-11-23T09:00:05Z",
		48 * time.Hour: "was destroyed between 2026-11-23T09:00:03Z and 2026-11-25T09:00:05Z",
	} {
		r := newRecord(t)
		r.policy("100-199")
		s := r.story("destroy", 105).run()
		r.now = r.now.Add(delay)
		s.put(s.succeeded())
		record := audit.NewGuestRecord("105")
		if err := record.Read(t.Context(), audit.NewStoreReader(r.memory)); err != nil {
			t.Fatal(err)
		}
		if got := record.Stories()[0].Headline; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestStoryOfASettledOpQuotesNoAnswerOfTheHost(t *testing.T) {
	s, err := audit.Why(t.Context(), audit.NewStoreReader(wholeEvents(t)), string(nonce("on people's word")))
	if err != nil || strings.Contains(fmt.Sprint(s.Steps), "the host answered") {
		t.Errorf("got %+v, %v", s, err)
	}
}
