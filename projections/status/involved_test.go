package status_test

import (
	"crypto/ed25519"
	"testing"

	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestOpIsFoundByCallerThatSubmittedAnApproval(t *testing.T) {
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}

	s := newSite(t)
	asked := requesttest.NewStory(t, s.store, viewtest.Nonce(1))
	asked.Made("alice", "alice")
	asked.Append(&request.Approved{
		Header: asked.Header(), Person: "carol", SubmittedBy: "chatbot",
		Key: signer.Key().Fingerprint, OffWeb: true, Signature: []byte("the view doesn't check it"), PolicySerial: 1,
	})
	s.reach(s.story(1).Started())

	for person, want := range map[string]int{"carol": 1, "chatbot": 1, "dave": 0} {
		if found := s.all(status.Query{Person: person}); len(found) != want {
			t.Errorf("%s: got %d ops, want %d", person, len(found), want)
		}
	}
}
