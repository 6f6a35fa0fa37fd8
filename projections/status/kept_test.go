package status_test

import (
	"crypto/ed25519"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// An agent's request only becomes its guest's order with an approval. Declining it earlier keeps no guest.
func TestOnlyKeepsEndAStay(t *testing.T) {
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ byAgent, approved, kept bool }{{false, false, true}, {true, false, false}, {true, true, true}} {
		s := newSite(t)
		asked := requesttest.NewStory(t, s.store, viewtest.Nonce(1))
		doc := asked.Document("alice")
		plan := op.Plan{Class: doc.Class, Target: doc.Target}
		doc.SetAside = viewtest.Nonce(2)
		doc.NotBefore, doc.ExpiresAt = doc.NotBefore.Add(time.Hour), doc.ExpiresAt.Add(time.Hour)
		payload, err := doc.Encode()
		if err != nil {
			t.Fatal(err)
		}
		asked.Append(&request.Made{
			Header: asked.Header(), AskedBy: "bot", RequestedBy: "alice", ByAgent: c.byAgent,
			Document: payload, DocumentSHA256: op.DigestOf(payload), Plan: plan, PolicySerial: 1,
		})
		if c.approved {
			asked.Approved("bob", signer)
		}
		voided := s.story(1)
		h := voided.Header()
		h.Class, h.Target = "", op.Target{}
		voided.Append(&op.Voided{Header: h, Reason: "no", VoidedBy: "bob"})
		s.reach(asked.Withdrawn("bob"))
		if found := s.all(status.Query{}); len(found) != 1 || (found[0].SetAside != "") != c.kept {
			t.Errorf("%+v: got %+v", c, found)
		}
	}
}
