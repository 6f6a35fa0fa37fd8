package audit_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit/period"
)

func backupOn(day int) string {
	return fmt.Sprintf("backups:backup/vzdump-qemu-105-2026_11_%02d-02_00_00.vma.zst", day)
}

// requestSeeing records the request of a story, with a plan that lists the backups of some days.
func (s *story) requestSeeing(days ...int) {
	s.t.Helper()
	plan := op.Plan{Class: s.doc.Class}
	for _, day := range days {
		plan.Remains = append(plan.Remains, op.PlanItem{Kind: op.PlanBackup, Name: backupOn(day)})
	}

	s.requestWith(plan)
}

func (s *story) requestWith(plan op.Plan) {
	s.t.Helper()
	payload, err := s.doc.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	f := &filed{story: s}
	f.tell(&request.Made{
		Header: f.header(), AskedBy: "alice", RequestedBy: "alice", Document: payload, DocumentSHA256: op.DigestOf(payload), Plan: plan,
	})
}

func (r *record) destroySeeing(days ...int) {
	s := r.story("destroy", 105)
	s.requestSeeing(days...)
	s.done()
}

func (r *record) deletionOf(day int) *telling {
	all := deeds()
	d := all[slices.IndexFunc(all, func(d deed) bool { return d.in.Class == op.BackupDelete })]
	d.name, d.in.Target.Volume = fmt.Sprint("deletion ", day), backupOn(day)
	return r.telling(d)
}

// wantFates checks the page's list of backups. Each fate is a day and the end of its entry.
func (h handedIn) wantFates(t *testing.T, fates ...string) {
	t.Helper()
	var got []string
	for _, m := range regexp.MustCompile(`(?m)^\S+_(\d\d)-02_00_00\S+ .*((?:no deletion|by operation|without an) .*)$`).FindAllStringSubmatch(h.text, -1) {
		got = append(got, m[1]+" "+m[2])
	}
	if !slices.EqualFunc(got, fates, strings.HasPrefix) {
		t.Errorf("got %q, want %q:\n%s", got, fates, h.text)
	}
}

func TestRecordOfGuestSaysWhatBecameOfEachBackup(t *testing.T) {
	r := newRecord(t)
	r.load(everyClass())
	r.destroySeeing(1, 2, 3, 4, 5)

	first := r.deletionOf(1)
	first.requestSeeing(2, 7)
	first.done()
	r.deletionOf(6).done()
	unfinished := r.deletionOf(2)
	unfinished.put(unfinished.started())
	for day, failure := range map[int]string{3: "", 4: "got timeout"} {
		r.journal(outside.Stream, "lab", outside.TypeDestroyed, outside.Destroyed{
			Target: op.Target{Node: "pve1", Volume: backupOn(day)}, UPID: "UPID:1", Time: r.tick(), Failed: failure,
		})
	}

	handIn(t, r.memory, period.Scope{VMID: 105}).wantFates(t, "01 by operation "+string(first.doc.Nonce[:8]),
		"02 no deletion on record", "03 without an operation", "04 no deletion", "05 no deletion", "06 by operation", "07 no deletion")
	handIn(t, r.memory, period.Scope{VMID: 106}).wantFates(t)
}

func TestRecordOfGuestKnowsDeletionsAfterItsPeriod(t *testing.T) {
	r := newRecord(t)
	r.load(everyClass())
	r.destroySeeing(1)
	until := r.now.Add(time.Minute)

	r.now = r.now.Add(2 * time.Minute)
	r.deletionOf(1).done()
	r.deletionOf(2).done()
	handIn(t, r.memory, period.Scope{VMID: 105, Until: until}).wantFates(t, "01 by operation")
}

func TestOneDeletionDoesNotCoverOtherCopiesOfBackup(t *testing.T) {
	r := newRecord(t)
	r.load(everyClass())
	r.deletionOf(2).done() // it comes back
	r.now = r.now.Add(10 * time.Minute)
	r.destroySeeing(1, 1, 2) // on two nodes
	r.deletionOf(1).done()

	handIn(t, r.memory, period.Scope{VMID: 105}).wantFates(t, "01 by operation", "01 no deletion", "02 no deletion", "02 by operation")
}

func TestRecordListsOlderBackupsThatALaterRequestSaw(t *testing.T) {
	r := newRecord(t)
	r.load(everyClass())
	before := r.now.Add(-time.Hour)
	r.story("destroy", 105).done() // a signed file records no backups

	r.now = r.now.Add(2 * time.Hour)
	until := r.now
	r.now = r.now.Add(time.Hour)
	next := r.story("the next guest's destroy", 105)
	next.requestWith(op.Plan{Class: op.GuestDestroy, Remains: []op.PlanItem{
		{Kind: op.PlanOtherBackup, Name: backupOn(1), Time: before.Unix()},
		{Kind: op.PlanOtherBackup, Name: backupOn(2), Time: until.Unix()}, // of a guest in between
	}})
	next.done()

	for _, scope := range []period.Scope{{VMID: 105}, {VMID: 105, Until: until}} {
		handIn(t, r.memory, scope).wantFates(t, "01 no deletion on record. It is older than a destroy, and its owner is unknown")
	}
	if page := handIn(t, r.memory, period.Scope{VMID: 105}).text; !strings.Contains(page, "writ saw no backup of this guest") {
		t.Errorf("the record denies the backups that writ saw:\n%s", page)
	}
}
