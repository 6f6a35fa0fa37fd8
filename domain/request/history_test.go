package request_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
)

const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")

func TestApplyInEveryState(t *testing.T) {
	before := map[request.State]func(*requesttest.Story){
		"":                     func(*requesttest.Story) {},
		request.StateOpen:      func(s *requesttest.Story) { s.Made("bot", "alice") },
		request.StateSubmitted: func(s *requesttest.Story) { s.Made("bot", "alice"); s.Submitted("9c0b5840f14f27942a9b") },
		request.StateWithdrawn: func(s *requesttest.Story) { s.Made("bot", "alice"); s.Withdrawn("bot") },
		request.StateExpired:   func(s *requesttest.Story) { s.Made("bot", "alice"); s.Expired() },
	}
	for state, tell := range before {
		s := requesttest.NewStory(t, storetest.NewMemory(ledgerID), nonce)
		tell(s)
		h := s.Header()
		h.At = requesttest.Start.Add(2 * time.Hour)
		made := requesttest.NewStory(t, storetest.NewMemory(ledgerID), nonce).At(h.At)
		made.Made("bot", "alice")
		for _, e := range []request.Event{
			made.History.Made, &request.Approved{Header: h, Person: "bob", Key: "SHA256:x", Signature: []byte("x")},
			&request.Submitted{Header: h}, &request.Withdrawn{Header: h}, &request.Expired{Header: h},
		} {
			want := state == request.StateOpen
			if e.Type() == request.TypeMade {
				want = state == ""
			}
			if _, err := s.History.Apply(e); (err == nil) != want {
				t.Errorf("%s in the state %q: got %v, want it to follow: %t", e.Type(), state, err, want)
			}
		}
	}
}

func TestApplyRejectsInvalidEvents(t *testing.T) {
	s := requesttest.NewStory(t, storetest.NewMemory(ledgerID), nonce)
	s.Made("bot", "alice")
	s.Approved("bob", signer("bob"))
	head := func(change func(*request.Header)) request.Header {
		h := s.Header()
		change(&h)
		return h
	}
	keep := func(*request.Header) {}
	approved := func(h request.Header, key string) request.Event {
		return &request.Approved{Header: h, Person: "carol", Key: key, Signature: []byte("x")}
	}
	for name, x := range map[string]struct {
		e    request.Event
		says string
	}{
		"of another nonce": {approved(head(func(h *request.Header) { h.Nonce = "x" }), "k"), "nonce"},
		"before the last one": {
			approved(head(func(h *request.Header) { h.At = requesttest.Start }), "k"), "earlier than that of the previous event",
		},
		"by a key once more":   {approved(head(keep), signer("bob").Key().Fingerprint), "signed already"},
		"without a signature":  {&request.Approved{Header: head(keep), Person: "carol", Key: "k"}, "signature"},
		"expired before it is": {&request.Expired{Header: head(keep)}, "not expired"},
	} {
		if _, err := s.History.Apply(x.e); err == nil || !strings.Contains(err.Error(), x.says) {
			t.Errorf("%s: got %v, want it to say %q", name, err, x.says)
		}
	}

	for name, spoil := range map[string]func(*request.Made){
		"another document": func(m *request.Made) { m.Document = append([]byte(" "), m.Document...) },
		"another digest":   func(m *request.Made) { m.DocumentSHA256[0]++ },
		"another nonce":    func(m *request.Made) { m.Nonce = "0" + m.Nonce[1:] },
		"another asker":    func(m *request.Made) { m.RequestedBy = "bob" },
		"another plan":     func(m *request.Made) { m.Plan.TakesAway = []op.PlanItem{{Kind: op.PlanVolume, Name: "more"}} },
	} {
		made := *s.History.Made
		spoil(&made)
		if _, err := (request.History{}).Apply(&made); err == nil {
			t.Errorf("a request with %s was taken", name)
		}
	}
}

func TestLoadRejectsDamagedStreams(t *testing.T) {
	for name, spoil := range map[string]func(*requesttest.Story){
		"an event of another kind": func(s *requesttest.Story) { s.Write(op.TypeStarted, []byte("{}")) },
		"an event of no form":      func(s *requesttest.Story) { s.Write(request.TypeApproved, []byte(`{"at":1}`)) },
		"a broken chain":           func(s *requesttest.Story) { s.Tail.Chain[0]++; s.Withdrawn("bot") },
	} {
		store := storetest.NewMemory(ledgerID)
		s := requesttest.NewStory(t, store, nonce)
		s.Made("bot", "alice")
		spoil(s)
		var corrupt *op.CorruptStreamError
		if _, err := request.Load(t.Context(), store, nonce); !errors.As(err, &corrupt) {
			t.Errorf("%s: got %v", name, err)
		} else if strings.Contains(err.Error(), string(nonce)) {
			t.Errorf("%s: the error shows the nonce: %v", name, err)
		}
	}
}
