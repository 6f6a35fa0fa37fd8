package audit_test

import (
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A filed is a recorded request for approval, with its op.
type filed struct {
	*story

	history request.History
}

// file makes a request to destroy guest 105, with a plan.
func file(t *testing.T, r *record, lost ...op.PlanItem) *filed {
	t.Helper()
	return fileFor(t, r, 105, lost...)
}

func fileFor(t *testing.T, r *record, vmid int, lost ...op.PlanItem) *filed {
	t.Helper()
	s := r.story("asked for", vmid)
	plan := op.Plan{Class: s.doc.Class, Target: s.doc.Target, TakesAway: lost}
	digest, err := plan.Digest()
	if err != nil {
		t.Fatal(err)
	}
	s.doc.Expect.Plan = digest.String()
	payload, err := s.doc.Encode()
	if err != nil {
		t.Fatal(err)
	}
	f := &filed{story: s}
	f.tell(&request.Made{
		Header: f.header(), AskedBy: "bot", RequestedBy: "alice", Document: payload,
		DocumentSHA256: op.DigestOf(payload), Plan: plan, PolicySerial: r.serial,
	})
	return f
}

func (f *filed) header() request.Header {
	return request.Header{Nonce: f.doc.Nonce, Agent: "lab", Instance: f.agents, Epoch: f.epoch, At: f.tick()}
}

// tell records an event, even an illegal one.
func (f *filed) tell(e request.Event) {
	f.t.Helper()
	if next, err := f.history.Apply(e); err == nil {
		f.history = next
	}
	f.journal(request.Stream(f.doc.Nonce), string(f.doc.Nonce), e.Type(), e)
}

func (f *filed) approved(person, by string) *request.Approved {
	f.t.Helper()
	raw, err := f.history.Envelope()
	if err != nil {
		f.t.Fatal(err)
	}
	pae, err := signedop.PAEOf(raw)
	if err != nil {
		f.t.Fatal(err)
	}
	sig, err := signer(by).Sign(pae)
	if err != nil {
		f.t.Fatal(err)
	}
	return &request.Approved{
		Header: f.header(), Person: person, Key: signer(by).Key().Fingerprint,
		OffWeb: true, Signature: sig, SubmittedBy: "desk", PolicySerial: f.serial,
	}
}

func (f *filed) sign() {
	f.tell(f.approved("alice", "alice"))
	f.tell(f.approved("bob", "bob"))
}

func (f *filed) void() {
	f.record.put(f.doc.Nonce, &op.Voided{
		Header: op.Header{
			Nonce: f.doc.Nonce, Agent: "lab", Instance: f.agents, Epoch: f.epoch, At: f.tick(),
		}, Reason: "no", VoidedBy: "bot",
	})
}

func TestAuditChecksRequests(t *testing.T) {
	end := func(f *filed) *request.Submitted { return &request.Submitted{Header: f.header(), OpID: f.opID} }
	for name, x := range map[string]struct {
		tell func(*filed)
		want map[audit.Kind]int
	}{
		"open":           {func(f *filed) { f.tell(f.approved("alice", "alice")) }, nil},
		"submitted":      {func(f *filed) { f.sign(); f.put(f.started()); f.tell(end(f)) }, nil},
		"withdrawn":      {func(f *filed) { f.void(); f.tell(&request.Withdrawn{Header: f.header(), By: "bot"}) }, nil},
		"expired":        {func(f *filed) { f.now = f.now.Add(2 * time.Hour); f.tell(&request.Expired{Header: f.header()}) }, nil},
		"run by another": {func(f *filed) { f.signers = []string{"bob", "alice"}; f.put(f.started()); f.tell(end(f)) }, nil},

		"submitted, and nothing of it": {func(f *filed) { f.sign(); f.tell(end(f)) }, map[audit.Kind]int{audit.RequestEndDiffers: 1}},
		"submitted before it was": {
			func(f *filed) { f.sign(); f.tell(end(f)); f.put(f.started()) }, map[audit.Kind]int{audit.RequestEndDiffers: 1},
		},
		"withdrawn, and running": {func(f *filed) {
			f.put(f.started())
			f.tell(&request.Withdrawn{Header: f.header(), By: "bot"})
		}, map[audit.Kind]int{audit.RequestEndDiffers: 1}},
		"withdrawn, and not void": {
			func(f *filed) { f.tell(&request.Withdrawn{Header: f.header(), By: "bot"}) }, map[audit.Kind]int{audit.RequestEndDiffers: 1},
		},
		"expired, and running": {func(f *filed) {
			f.put(f.started())
			f.now = f.now.Add(2 * time.Hour)
			f.tell(&request.Expired{Header: f.header()})
		}, map[audit.Kind]int{audit.RequestEndDiffers: 1}},

		"signed by a stranger": {func(f *filed) { f.tell(f.approved("bob", "mallory")) }, map[audit.Kind]int{audit.ApprovalDiffers: 1}},
		"in another's name":    {func(f *filed) { f.tell(f.approved("alice", "bob")) }, map[audit.Kind]int{audit.ApprovalDiffers: 1}},
		"by an unknown policy": {
			func(f *filed) { a := f.approved("bob", "bob"); a.PolicySerial = 9; f.tell(a) }, map[audit.Kind]int{audit.PolicyMissing: 1},
		},
		"by a standby": {
			func(f *filed) { a := f.approved("bob", "bob"); a.Epoch = 7; f.tell(a) }, map[audit.Kind]int{audit.WrongEpoch: 1},
		},
		"of another request": {
			func(f *filed) { a := f.approved("bob", "bob"); a.Nonce = nonce("other"); f.tell(a) },
			map[audit.Kind]int{audit.Contradiction: 1},
		},
		"a key twice": {
			func(f *filed) { f.tell(f.approved("bob", "bob")); f.tell(f.approved("bob", "bob")) },
			map[audit.Kind]int{audit.Contradiction: 1},
		},
		"after its end": {func(f *filed) {
			f.void()
			f.tell(&request.Withdrawn{Header: f.header()})
			f.tell(&request.Withdrawn{Header: f.header()})
		}, map[audit.Kind]int{audit.EventAfterEnd: 1}},
		"of no form": {func(f *filed) {
			f.journal(request.Stream(f.doc.Nonce), "", request.TypeApproved, map[string]int{"at": 1})
		}, map[audit.Kind]int{audit.BadEvent: 1}},
		"of no kind": {
			func(f *filed) { f.journal(request.Stream(f.doc.Nonce), "", "RequestPraised", map[string]int{}) },
			map[audit.Kind]int{audit.UnknownEvent: 1},
		},
		"moved": {
			func(f *filed) { f.journal("elsewhere", "", request.TypeExpired, map[string]int{}) }, map[audit.Kind]int{audit.UnknownEvent: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			x.tell(file(t, r))
			rep := verify(t, r.memory, audit.Options{})
			if !maps.Equal(rep.FindingsByKind, x.want) || rep.Counts.Requests != 1 {
				t.Errorf("got %+v of %d requests, want %v", rep.Findings, rep.Counts.Requests, x.want)
			}
			// An export must give the same findings.
			if got := verifyExport(t, export(t, r.memory)); !maps.Equal(got.FindingsByKind, x.want) || got.Counts != rep.Counts {
				t.Errorf("of the export: got %+v and %+v, want %+v", got.Findings, got.Counts, rep.Counts)
			}
			if name == "submitted" && (rep.Counts.Approvals != 2 || rep.Counts.ApprovalsConfirmed != 2) {
				t.Errorf("got %+v, want two approvals confirmed", rep.Counts)
			}
		})
	}
}

func TestWhyIncludesTheRequest(t *testing.T) {
	for name, x := range map[string]struct {
		tell  func(*filed)
		steps []string
		says  []string
	}{
		"open": {
			func(f *filed) { f.tell(f.approved("bob", "bob")) },
			[]string{request.TypeMade, request.TypeApproved},
			[]string{
				"and has 1 approval", "bot requested ", "requested by alice", "bob approved it", "nothing sent to the host",
			},
		},
		"submitted": {
			func(f *filed) {
				f.sign()
				f.put(f.started())
				f.tell(&request.Submitted{Header: f.header(), OpID: f.opID})
			},
			[]string{request.TypeMade, request.TypeApproved, request.TypeApproved, op.TypeStarted, request.TypeSubmitted},
			[]string{"is claimed", "enough people had approved it", "were checked and hold"},
		},
		"withdrawn": {
			func(f *filed) {
				f.void()
				f.tell(&request.Withdrawn{Header: f.header(), By: "bot", Reason: "still needed"})
			},
			[]string{request.TypeMade, op.TypeVoided, request.TypeWithdrawn},
			[]string{"bot ended the request (declined): still needed"},
		},
		"expired": {
			func(f *filed) { f.now = f.now.Add(2 * time.Hour); f.tell(&request.Expired{Header: f.header()}) },
			[]string{request.TypeMade, request.TypeExpired},
			[]string{"expired before it ran"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			f := file(t, r)
			x.tell(f)
			s, text := whyEverywhere(t, r, f.doc.Nonce)
			var steps []string
			for _, step := range s.Steps {
				steps = append(steps, step.Event)
			}
			if !slices.Equal(steps, x.steps) || len(s.Findings) > 0 {
				t.Errorf("got %v and %+v, want %v", steps, s.Findings, x.steps)
			}
			for _, says := range x.says {
				if !strings.Contains(text, says) {
					t.Errorf("want it to say %q:\n%s", says, text)
				}
			}
			for _, a := range f.history.Approvals {
				if strings.Contains(text, base64.StdEncoding.EncodeToString(a.Signature)) {
					t.Error("the story holds a signature")
				}
			}
		})
	}
}
