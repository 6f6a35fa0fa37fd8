package status_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// ordered starts the op of a document that binds it to a guest.
func (s *site) ordered(n uint64, at time.Time, uuid, reason string) *viewtest.Story {
	s.t.Helper()
	story := s.story(n).At(at)
	h := story.Header()
	payload, err := signedop.Document{
		Version: signedop.Version, Nonce: h.Nonce, Audience: "lab/" + string(ledger), Class: h.Class, Target: h.Target,
		Expect: signedop.Expect{Name: "web-1", SMBIOSUUID: uuid, Volumes: []string{}},
		Role:   "operator", RequestedBy: "alice", Reason: reason,
		NotBefore: viewtest.Start, ExpiresAt: viewtest.Start.Add(time.Hour),
	}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	raw, err := signedop.Assemble(payload)
	if err != nil {
		s.t.Fatal(err)
	}
	h.Attempt, h.OpID = 1, op.OpID(h.Nonce, 1, op.Claim{1})
	story.Append(&op.Started{
		Header: h, Claim: op.Claim{1}, Intent: op.Intent{Class: h.Class, Target: h.Target}, Envelope: raw, Role: "operator",
		Signers: []op.Signer{{Person: "bob", Key: "SHA256:x"}}, Facts: op.Facts{Found: true, Name: "web-1"},
	})
	return story
}

const (
	first  = "5c6f0a1e-7741-4d0b-9a55-0b61e2f077d2"
	second = "69d2d1e7-8891-41e9-b272-5faf901b9746"
)

// past has a guest that was destroyed, an order that its successor under the number escaped, and
// a stop that failed two days later.
func (s *site) past() {
	s.t.Helper()
	gone := s.ordered(1, viewtest.Start, first, "OPS-1: old shop")
	gone.Launching()
	gone.Running("UPID:x")
	gone.Succeeded()
	late := s.ordered(2, viewtest.Start.Add(time.Hour), first, "OPS-1: again")
	late.Append(unmet(late, "status: the guest is running", "expect.smbios_uuid: signed for "+first+", the host has "+second))
	locked := s.ordered(3, viewtest.Start.Add(48*time.Hour), second, "OPS-2: payments")
	s.reach(locked.Append(unmet(locked, "lock: a backup is running; expect. some minutes")))
}

func unmet(s *viewtest.Story, why ...string) *op.Failed {
	return &op.Failed{
		Header: s.Header(), Kind: op.KindPrecondition, Effect: op.EffectNone, Message: strings.Join(why, "; "),
		Evidence: &op.Evidence{Effect: op.EffectNone, Reasons: why},
	}
}

func TestListFilters(t *testing.T) {
	s := newSite(t)
	s.past()
	for _, tt := range []struct {
		name string
		q    status.Query
		want []uint64
	}{
		{"one of two guests with the number", status.Query{VMID: 105, Identity: second}, []uint64{3}},
		{"the earlier one", status.Query{VMID: 105, Identity: first}, []uint64{2, 1}},
		{"protected guests", status.Query{Outcomes: []status.Outcome{status.Blocked}}, []uint64{2}},
		{"either outcome", status.Query{Outcomes: []status.Outcome{status.Done, status.Unsuccessful}}, []uint64{3, 1}},
		{"the requester", status.Query{Person: "alice"}, []uint64{3, 2, 1}},
		{"a signer", status.Query{Person: "bob"}, []uint64{3, 2, 1}},
		{"no such person", status.Query{Person: "carol"}, nil},
		{"a reason", status.Query{Search: "Old SHOP"}, []uint64{1}},
		{"a failure", status.Query{Search: "backup"}, []uint64{3}},
		{"a number", status.Query{Search: "105"}, []uint64{3, 2, 1}},
		{"a digit of an id", status.Query{Search: "000"}, nil},
		{"the beginning of a nonce", status.Query{Search: string(viewtest.Nonce(2))[:32]}, []uint64{2}},
	} {
		var got []uint64
		for _, o := range s.all(tt.q) {
			got = append(got, uint64(o.Nonce[len(o.Nonce)-1]-'0'))
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
	if o := s.page(status.Query{Limit: 1}).Ops[0]; o.Reason != "OPS-2: payments" || o.RequestedBy != "alice" || o.Identity != second {
		t.Errorf("got %+v, want reason, requester and identity of the document", o)
	}
}

// The op of a withdrawn request never began, so only its request says what it was about.
func TestWithdrawnRequestsAreFound(t *testing.T) {
	s := newSite(t)
	asked := requesttest.NewStory(t, s.store, viewtest.Nonce(1))
	asked.Made("bot", "alice")
	voided := s.story(1)
	h := voided.Header()
	h.Class, h.Target = "", op.Target{}
	voided.Append(&op.Voided{Header: h, Reason: "changed my mind", VoidedBy: "bot"})
	s.reach(asked.Withdrawn("bot"))
	for _, q := range []status.Query{
		{VMID: 105}, {Person: "alice"}, {Person: "bot"}, {Class: op.GuestDestroy}, {Search: "no longer needed"}, {Search: "mind"},
	} {
		if found := s.all(q); len(found) != 1 || found[0].Outcome != status.Withdrawn || found[0].VoidedBy != "bot" {
			t.Errorf("%+v: got %+v, want the withdrawn op", q, found)
		}
	}
	if had, err := s.ops.HadGuest(t.Context(), 105); had || err != nil {
		t.Errorf("got %t, %v: nothing was done to the guest", had, err)
	}
}

// A guest isn't put into the recycle bin if its request is withdrawn meanwhile. That is no failure.
func TestRequestWithdrawnOnTheWayIntoTheRecycleBin(t *testing.T) {
	for reason, want := range map[gate.Reason]status.Outcome{gate.NotPermitted: status.Withdrawn, gate.OutOfScope: status.Unsuccessful} {
		s := newSite(t)
		story := s.story(1).Of(op.GuestSetAside)
		story.StartedKeyless("alice")
		s.reach(story.Append(&op.Failed{
			Header: story.Header(), Kind: op.KindRefused, Reason: string(reason), Effect: op.EffectNone, Message: "no",
		}))
		if got := s.all(status.Query{}); len(got) != 1 || got[0].Outcome != want {
			t.Errorf("%s: got %+v, want it to be %s", reason, got, want)
		}
	}
}

// Benign ops have no signers, so their caller counts as the requester. The service's own names are in brackets.
func TestBenignOpsAreFoundByCaller(t *testing.T) {
	s := newSite(t)
	s.story(1).Of(op.GuestKeep).StartedKeyless("(recycle bin)")
	s.reach(s.story(2).Of(op.GuestKeep).StartedKeyless("alice"))
	if found := s.all(status.Query{Person: "alice"}); len(found) != 1 || found[0].RequestedBy != "alice" {
		t.Errorf("got %+v, want the op of alice", found)
	}
	if c, err := s.ops.Count(t.Context(), status.Query{}); err != nil || !slices.Equal(c.People, []string{"alice"}) {
		t.Errorf("got %v, %v, want alice alone", c.People, err)
	}
}

func TestCountsByDay(t *testing.T) {
	s := newSite(t)
	s.past()
	morning := viewtest.Start.Truncate(24 * time.Hour).Add(6 * time.Hour)
	group := func(days int, outcome status.Outcome) status.Group {
		return status.Group{Day: morning.AddDate(0, 0, days), Class: op.GuestDestroy, Outcome: outcome, Ops: 1}
	}
	for _, tt := range []struct {
		name string
		q    status.Query
		want []status.Group
	}{
		{
			"all",
			status.Query{From: morning},
			[]status.Group{group(2, status.Unsuccessful), group(0, status.Blocked), group(0, status.Done)},
		},
		{"since yesterday", status.Query{From: morning.AddDate(0, 0, 1)}, []status.Group{group(2, status.Unsuccessful)}},
		{"of no such person", status.Query{From: morning, Person: "carol"}, nil},
	} {
		c, err := s.ops.Count(t.Context(), tt.q)
		if err != nil || !c.Complete || !reflect.DeepEqual(c.Groups, tt.want) || !slices.Equal(c.People, []string{"alice", "bob"}) {
			t.Errorf("%s: got %+v, %v; want %+v, by alice and bob", tt.name, c, err, tt.want)
		}
	}
	c, err := s.ops.Count(t.Context(), status.Query{})
	if err != nil || len(c.Groups) != 3 || !c.Groups[0].Day.Equal(viewtest.Start.AddDate(0, 0, 2).Truncate(24*time.Hour)) {
		t.Errorf("without a beginning: got %+v, %v; want days of UTC", c, err)
	}
}

func TestUndecidedOpsCountAsUnknown(t *testing.T) {
	s := newSite(t)
	lost := s.ordered(1, viewtest.Start, first, "OPS-1")
	s.reach(lost.Launching())
	undecided := []op.Nonce{viewtest.Nonce(1)}
	for outcome, want := range map[status.Outcome]int{status.Unknown: 1, status.Running: 0} {
		q := status.Query{Outcomes: []status.Outcome{outcome}, Undecided: undecided}
		if got := s.all(q); len(got) != want {
			t.Errorf("%s: got %+v, want %d", outcome, got, want)
		}
		if c, err := s.ops.Count(t.Context(), q); err != nil || len(c.Groups) != want {
			t.Errorf("%s: counted %+v, %v; want %d", outcome, c, err, want)
		}
	}
}
