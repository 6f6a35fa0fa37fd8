package status_test

import (
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// writeStream writes a new stream. Each event is a type and its data.
func (s *site) writeStream(stream eventstore.StreamID, id byte, events ...any) {
	s.t.Helper()
	var all []eventstore.Proposed
	for pair := range slices.Chunk(events, 2) {
		data, err := op.Marshal(pair[1])
		if err != nil {
			s.t.Fatal(err)
		}
		typ, _ := pair[0].(string)
		all = append(all, eventstore.Proposed{ID: eventstore.EventID{id, byte(len(all))}, Type: typ, Data: data})
	}
	if _, err := s.store.Append(s.t.Context(), stream, eventstore.NoStream(), all...); err != nil {
		s.t.Fatal(err)
	}
}

func TestDecisionsListApprovalsFreezesAndNewPeople(t *testing.T) {
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	s := newSite(t)
	hour := func(n int) time.Time { return viewtest.Start.Add(time.Duration(n) * time.Hour) }
	policy := func(at time.Time, people map[string]gate.Person) gate.Loaded {
		return gate.Loaded{At: at, SourceSHA256: op.DigestOf(nil), Policy: gate.PolicyDocument{People: people}}
	}
	s.writeStream(gate.PolicyStream, 1,
		gate.TypeLoaded, policy(hour(-5), map[string]gate.Person{"alice": {}}),
		gate.TypeLoaded, "damaged",
		gate.TypeLoaded, policy(hour(-4), map[string]gate.Person{"alice": {}, "bob": {}}))
	s.writeStream(standing.Register, 2,
		standing.TypeFrozen, standing.Frozen{Header: standing.Header{At: hour(-3)}, By: "carol", Reason: "a leak"},
		standing.TypeUnfrozen, standing.Unfrozen{Header: standing.Header{At: hour(-2)}, Signers: []op.Signer{{Person: "alice"}}})
	s.writeStream(standing.StreamPrefix+"1", 3, standing.TypeVoided, standing.Voided{})
	asked := requesttest.NewStory(t, s.store, viewtest.Nonce(1)).At(hour(0))
	asked.Made("alice", "alice")
	s.reach(asked.Approved("bob", signer))

	const approved, unfrozen, frozen, added = "bob approved “Destroy ", "The freeze was ended", "were frozen", "bob was added"
	for name, c := range map[string]struct {
		query status.Query
		want  []string
	}{
		"all":    {status.Query{}, []string{approved, unfrozen, frozen, added}},
		"person": {status.Query{Person: "alice"}, []string{unfrozen}},
		"search": {status.Query{Search: "LEAK"}, []string{frozen}},
		"guest":  {status.Query{VMID: asked.Document("alice").Target.Guest.VMID}, []string{approved}},
		"period": {status.Query{From: hour(-3), Until: hour(-2)}, []string{frozen}},
	} {
		var got []string
		for q := c.query; ; {
			q.Limit = 1
			page, err := s.ops.Decisions(t.Context(), q)
			if err != nil {
				t.Fatal(err)
			}
			for _, d := range page.Decisions {
				got = append(got, d.Text)
			}
			if q.After = page.Next; q.After == nil {
				break
			}
		}
		if !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if ops := s.all(status.Query{}); len(ops) != 0 {
		t.Errorf("got the ops %+v, want none", ops)
	}
}
