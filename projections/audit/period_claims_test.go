package audit_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/audit/period"
)

// requestedThrough records the request for a story's document.
func (s *story) requestedThrough(caller string) *filed {
	s.t.Helper()
	payload, err := s.doc.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	f := &filed{story: s}
	f.tell(&request.Made{
		Header: f.header(), AskedBy: caller, RequestedBy: s.doc.RequestedBy, Document: payload, DocumentSHA256: op.DigestOf(payload),
	})
	return f
}

func TestSecondPersonNeedsTwoKnownPeopleAndEstablishedKeys(t *testing.T) {
	// carol's key is new. So is alice's second key, which signs as "laptop".
	for name, tt := range map[string]struct {
		caller, requester, signers string // without a caller, the writ is a file
		proof, exceptions          string
	}{
		"another's click":              {"bob@pve", "bob", "alice", "request", ""},
		"another's program":            {"terraform", "bob", "alice", "request", ""},
		"another's name in a file":     {"", "bob", "alice", "named-in-file", ""},
		"another's name after --as":    {"alice (local)", "bob", "alice", "named-in-file", ""},
		"two sign for root":            {"root@pam", "root", "alice bob", "two-signatures", ""},
		"own click":                    {"Alice@pve", "Alice", "alice", "", "requester-alone"},
		"own program":                  {"terraform", "alice", "alice", "", "requester-alone"},
		"root, who is in the policy":   {"root@pam", "root", "alice", "", "unknown-requester"},
		"program without an owner":     {"terraform", "terraform", "alice", "", "unknown-requester"},
		"no token":                     {gate.Tokenless, gate.Tokenless, "alice", "", "unknown-requester"},
		"unknown name in a file":       {"", "dave", "alice", "", "unknown-requester"},
		"a new key alone":              {"bob@pve", "bob", "carol", "", "new-key"},
		"a new key is the second":      {"root@pam", "root", "alice carol", "", "new-key"},
		"a new key besides two people": {"bob@pve", "bob", "alice carol", "request", "new-key"},
		"two keys of the requester":    {"alice@pve", "alice", "alice laptop", "", "new-key, requester-alone"},
	} {
		r := newRecord(t)
		r.policy("100-199")
		doc := withKey("alice", "laptop")
		doc.People["carol"], doc.People["root"] = enrolled("carol"), enrolled("root")
		r.load(doc)
		s := r.story("s", 105)
		s.doc.RequestedBy, s.signers = tt.requester, strings.Fields(tt.signers)
		if tt.caller != "" {
			s.requestedThrough(tt.caller)
		}
		claim := s.started()
		for i := range claim.Signers {
			claim.Signers[i].Person = strings.Replace(claim.Signers[i].Person, "laptop", "alice", 1)
		}
		s.put(claim).put(s.launching()).put(s.running()).put(s.succeeded())

		h := handIn(t, r.memory, period.Scope{})
		if row := h.rows[0]; row["second_person_proof"] != tt.proof || row["exceptions"] != tt.exceptions {
			t.Errorf("%s: got the proof %q and the exceptions %q", name, row["second_person_proof"], row["exceptions"])
		}
		switch {
		case tt.proof != "":
			h.says(t, ", 1 approved by a second person, ")
		case tt.exceptions == "unknown-requester":
			h.says(t, ", 0 approved by a second person, 1 with an unknown requester, 1 exception.")
		default:
			h.says(t, ", 0 approved by a second person, ")
		}
		if warns := strings.Contains(h.text, "only a name in a signed file"); warns != (tt.proof == "named-in-file" && tt.caller == "") {
			t.Errorf("%s: the page warns of a name in a file: %t", name, warns)
		}
		if warns := strings.Contains(h.text, "gave with --as"); warns != (tt.proof == "named-in-file" && tt.caller != "") {
			t.Errorf("%s: the page warns of --as: %t", name, warns)
		}
	}
}

func TestRequesterMustBeKnownAtTheTimeOfTheRequest(t *testing.T) {
	r := newRecord(t)
	withCarol, withDave := policyDocument("100-199"), policyDocument("100-199")
	withCarol.People["carol"], withDave.People["dave"] = enrolled("carol"), enrolled("dave")
	r.load(withCarol)
	leaves, joins := r.story("leaves", 105), r.story("joins", 106)
	leaves.doc.RequestedBy, leaves.signers = "carol", []string{"alice"}
	joins.doc.RequestedBy, joins.signers = "dave", []string{"alice"}
	leaves.requestedThrough("carol@pve")
	joins.requestedThrough("dave@pve")
	r.load(withDave)
	leaves.done()
	joins.done()
	if got := handIn(t, r.memory, period.Scope{}).column("second_person"); got != "true|false" {
		t.Errorf("got %s", got)
	}
}

func TestKeyStaysNewForLaterAttempts(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	doc := policyDocument("100-199")
	doc.People["carol"] = enrolled("carol")
	r.load(doc)
	s := r.story("retried", 105)
	s.signers = []string{"carol"}
	s.put(s.started()).put(s.failed(op.KindPrecondition, op.EffectNone, "running"))
	r.now = r.now.Add(48 * time.Hour)
	later := period.Scope{From: r.now}
	s.done()
	handIn(t, r.memory, later).says(t, "1 destructive operation, 0 approved by a second person, 1 exception.")
}

func TestOpAppearsInEveryPeriodInWhichAnAttemptRan(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	nextDay := func() time.Time {
		r.now = r.now.Add(24 * time.Hour)
		return r.now
	}
	r.story("first day", 101).done()
	retried, abandoned := r.story("retried", 102), r.story("abandoned", 103)
	for _, s := range []*story{retried, abandoned} {
		s.put(s.started()).put(s.failed(op.KindPrecondition, op.EffectNone, "running"))
	}
	slow := r.story("slow", 104).run()
	r.story("never ends", 105).run()
	second := nextDay()
	third := nextDay()
	retried.done()
	slow.put(slow.succeeded())
	(&filed{story: abandoned}).voidAfterAttempt()
	fourth := nextDay()
	for want, scope := range map[string]period.Scope{
		"101|102|103|104|105": {Until: second},
		"104|105":             {From: second, Until: third},
		"102|104|105":         {From: third, Until: fourth},
		"":                    {From: fourth},
	} {
		if got := handIn(t, r.memory, scope).column("vmid"); got != want {
			t.Errorf("%s: got the guests %s, want %s", scope.Period(), got, want)
		}
	}
	h := handIn(t, r.memory, period.Scope{From: third, VMID: 102})
	h.says(t, "23 Nov 2026", "Attempt 2: 25 Nov 2026")
	if row := h.rows[0]; row["attempts"] != "2" || !strings.HasPrefix(row["last_attempt"], "2026-11-25") {
		t.Errorf("got %v", row)
	}
}

func (f *filed) voidAfterAttempt() {
	f.put(&op.Voided{Header: f.story.header(), Reason: "no", VoidedBy: "bob"})
}

// approvedCall records a host-call up to its claim.
func (r *record) approvedCall(name string, t op.Target, p op.Params) {
	p.Caller = "alice@pve"
	d := machine(op.HostCall, p)
	d.name, d.in.Target = name, t
	if t.Guest == nil {
		d = onNode(op.HostCall, t, "local")
		d.name, d.in.Params = name, p
	}
	s := r.tellingAlone(d)
	s.put(s.started())
}

func TestApprovedCallShowsOldAndNewValuesAsText(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	r.approvedCall("retention", op.Target{Node: "pve1"}, op.Params{
		Call: "PUT /cluster/backup/nightly",
		Form: "comment=%3Cscript%3E%3B%3D1%2B1&prune-backups=keep-last%3D1",
		Old:  "prune-backups=keep-daily%3D30",
	})
	h := handIn(t, r.memory, period.Scope{})
	const retention = `prune-backups: "keep-daily=30" becomes "keep-last=1"`
	h.says(t, "Change backup job nightly", retention, `comment: "<script>;=1+1"`)
	if got := h.column("values"); got != `comment: "<script>;'=1+1"; `+retention || strings.Contains(h.html, "<script") {
		t.Errorf("got the values %s, or a script in the page", got)
	}
}

func TestGuestReportHasEveryVolumeOfTheGuest(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	for _, volume := range []string{"local:106/mydisk.raw", "local:107/vm-106-disk-0.raw", "local-lvm:vm-106-disk-1"} {
		d := onNode(op.VolumeDelete, op.Target{Node: "pve1", Volume: volume}, "local")
		d.name, d.expect = volume, volumeDeed(t).expect
		s := r.tellingAlone(d)
		s.put(s.started())
	}
	r.approvedCall("reassign", target(105), op.Params{
		Call: "POST /nodes/pve1/qemu/105/move_disk", Form: "disk=scsi0&target-vmid=106", Old: "scsi0=local-lvm%3Avm-105-disk-0",
	})
	r.approvedCall("copies", op.Target{Node: "pve1"}, op.Params{Call: "DELETE /cluster/replication/106-0", Old: "target=pve2"})
	h := handIn(t, r.memory, period.Scope{VMID: 106})
	h.says(t, "4 destructive operations", "local:106/mydisk.raw", "vm-106-disk-1", "local-lvm:vm-105-disk-0", "replication job 106-0")
}

// volumeDeed returns the example of deleting a volume.
func volumeDeed(t *testing.T) deed {
	t.Helper()
	for _, d := range deeds() {
		if d.in.Class == op.VolumeDelete {
			return d
		}
	}
	t.Fatal("no deed deletes a volume")
	return deed{}
}

func TestDestroyAroundWritHasARowInTheCSV(t *testing.T) {
	r := newRecord(t)
	for _, e := range []outside.Destroyed{
		{Target: target(101), Name: "=mail", User: "root@pam", UPID: "UPID:1"},
		{Target: target(102), User: "ben@pve", UPID: "UPID:2", Failed: "storage is offline"},
		{Target: target(103)},
	} {
		e.At, e.Time = r.tick(), r.now
		r.journal(outside.Stream, "lab", outside.TypeDestroyed, e)
	}
	h := handIn(t, r.memory, period.Scope{})
	h.says(t, "0 destructive operations, 0 approved by a second person, 3 exceptions.")
	for column, want := range map[string]string{
		"kind": "without-order|without-order|without-order", "vmid": "101|102|103", "name": "'=mail||",
		"requester": "root@pam|ben@pve|", "outcome": "done|unknown|unknown", "second_person": "false|false|false",
	} {
		if got := h.column(column); got != want {
			t.Errorf("%s: got %s, want %s", column, got, want)
		}
	}
	if got := handIn(t, r.memory, period.Scope{VMID: 102}).column("vmid"); got != "102" {
		t.Errorf("the report for guest 102 has the rows %s", got)
	}
}

func TestReportListsDeclinedRequests(t *testing.T) {
	r := newRecord(t)
	r.policy("100-199")
	for vmid, by := range map[int]string{105: "bob", 106: ""} { // the service ends the second one
		f := r.story("declined by "+by, vmid).requestedThrough("terraform")
		f.void()
		f.tell(&request.Withdrawn{Header: f.header(), By: by, Reason: "<b>in use</b>, see " + string(f.doc.Nonce)})
	}
	h := handIn(t, r.memory, period.Scope{})
	h.says(t, "Declined requests and kept guests (1)", "Destroy web-3, qemu 105", "by alice through terraform: “OPS-123: retire web-3”",
		"Declined by bob: “<b>in use</b>", "0 exceptions")
	if strings.Contains(h.html, string(nonce("declined by bob"))) {
		t.Error("the page has the whole nonce")
	}
	handIn(t, r.memory, period.Scope{VMID: 106}).says(t, "Declined requests and kept guests (0)")
	handIn(t, r.memory, period.Scope{From: r.tick()}).says(t, "Declined requests and kept guests (0)")
}

func TestReportSaysThatSparedGuestIsGone(t *testing.T) {
	const gone = "The guest was gone by"
	r := newRecord(t)
	r.policy("100-199")
	f := file(t, r)
	f.void()
	f.tell(&request.Withdrawn{Header: f.header(), By: "bob", Reason: "in use"})
	r.story("another guest", 106).done()
	if h := handIn(t, r.memory, period.Scope{}); strings.Contains(h.text, gone) {
		t.Errorf("before its destroy: got %+v", h.Declined)
	}
	r.story("destroyed after all", 105).done()
	r.age()
	handIn(t, r.memory, period.Scope{}).says(t, gone)
}

func TestReportListsFreezesThatLastedInThePeriod(t *testing.T) {
	r := newRecord(t)
	header := func() standing.Header { return standing.Header{At: r.tick()} }
	freeze := func(number uint64, reason string) {
		e := standing.Frozen{Header: header(), Freeze: number, By: "bob", Reason: reason}
		r.journal(standing.Register, standing.Register, standing.TypeFrozen, e)
	}
	before := r.now
	freeze(1, "ci deletes web-7")
	during := r.tick()
	end := standing.Unfrozen{Header: header(), Freeze: 1, Signers: []op.Signer{{Person: "alice"}}}
	r.journal(standing.Register, standing.Register, standing.TypeUnfrozen, end)
	after := r.tick()
	freeze(2, "again")
	handIn(t, r.memory, period.Scope{From: during}).says(t, "Freezes (2)", "bob froze all standing orders",
		"“ci deletes web-7”. The freeze ended on 23 November 2026, 09:00, approved by alice.", "“again”. The record shows no end")
	handIn(t, r.memory, period.Scope{From: after}).says(t, "Freezes (1)")
	handIn(t, r.memory, period.Scope{Until: before}).says(t, "Freezes (0)")
	if h := handIn(t, r.memory, period.Scope{VMID: 105}); len(h.Freezes) != 2 || strings.Contains(h.text, "web-7") {
		t.Errorf("a guest's report got %+v, want both freezes without their reasons", h.Freezes)
	}
}

func TestRequesterOfUnfreezeIsOnlyTheSignersWord(t *testing.T) {
	for requester, claimed := range map[string]bool{"bob": true, "Alice": false} {
		r := newRecord(t)
		frozen := standing.Frozen{Header: standing.Header{At: r.tick()}, Freeze: 1}
		r.journal(standing.Register, standing.Register, standing.TypeFrozen, frozen)
		now := r.tick().Truncate(time.Second)
		envelope, err := signedop.SealUnfreeze(signedop.Unfreeze{
			Version: 1, Nonce: op.Nonce(strings.Repeat("ab", 16)), Audience: "lab/3f9c2ab41d6e4a70", Freeze: 1, Role: "owner",
			RequestedBy: requester, NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "fixed",
		}, signer("alice"))
		if err != nil {
			t.Fatal(err)
		}
		end := standing.Unfrozen{Header: standing.Header{At: now}, Freeze: 1, Envelope: envelope, Signers: []op.Signer{{Person: "alice"}}}
		r.journal(standing.Register, standing.Register, standing.TypeUnfrozen, end)
		if got := handIn(t, r.memory, period.Scope{}).text; strings.Contains(got, requester+" asked for it is only the signer") != claimed {
			t.Errorf("requested by %s: got\n%s", requester, got)
		}
	}
}

func TestReleasedColumnsKeepTheirNamesAndOrder(t *testing.T) {
	const released = "\ufeffbegan,ended,op,nonce,class,what,vmid,name,identity,reason,requester,via,approvers,keys,second_person," +
		"role,policy,standing_order,outcome,evidence,volumes,left_behind,backups,sealed,exceptions,"
	if got := handIn(t, newRecord(t).memory, period.Scope{}).csv; !strings.HasPrefix(got, released) {
		t.Errorf("got %s", got)
	}
}
