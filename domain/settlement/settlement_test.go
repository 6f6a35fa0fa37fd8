package settlement_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
)

const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")

// A world has a policy by which two of alice, bob and carol settle operations.
type world struct {
	t       *testing.T
	memory  *storetest.Memory
	book    *settlement.Book
	signers map[string]signedop.Signer
	doc     gate.PolicyDocument
	policy  *gate.Policy
	began   time.Time // of all resolutions: people must sign the same bytes
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{t: t, memory: storetest.NewMemory("3f9c2ab41d6e4a70"), signers: make(map[string]signedop.Signer)}
	w.began = time.Now().UTC().Truncate(time.Second)
	w.doc = gate.PolicyDocument{Version: 1, People: make(map[string]gate.Person), Roles: map[string]gate.Role{
		"resolver": {Holders: []string{"alice", "bob", "carol"}, Quorum: 2, MaxLifetime: "1h", Resolve: true},
	}}
	for i, name := range []string{"alice", "bob", "carol", "mallory"} {
		s, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i + 1)}, ed25519.SeedSize)))
		w.must(err)
		w.signers[name] = s
		if name != "mallory" {
			w.doc.People[name] = gate.Person{
				Keys: []gate.Key{{Key: string(bytes.TrimSpace(ssh.MarshalAuthorizedKey(s.Key().Public))), Format: "raw"}},
			}
		}
	}
	w.enforce()
	w.book = settlement.NewBook(settlement.Config{
		Store: w.memory, Clock: clocktest.Clock{}, Identity: journal.Identity{
			Site: gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"}, Instance: "i",
		},
		Policy: func(context.Context) (*gate.Policy, error) { return w.policy, nil },
	})
	return w
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) enforce() {
	w.t.Helper()
	var err error
	w.policy, err = gate.Compile(w.doc, 1)
	w.must(err)
}

func (w *world) resolution(reason string, by ...string) []byte {
	w.t.Helper()
	var signers []signedop.Signer
	for _, name := range by {
		signers = append(signers, w.signers[name])
	}
	raw, err := signedop.SealResolution(signedop.Resolution{
		Version: 1, Nonce: nonce, Audience: "lab/3f9c2ab41d6e4a70", Attempt: 1,
		Revision: 2, Verdict: signedop.VerdictFailed, Effect: op.EffectNone,
		Role: "resolver", RequestedBy: "dave", NotBefore: w.began, ExpiresAt: w.began.Add(time.Hour), Reason: reason,
	}, signers...)
	w.must(err)
	return raw
}

func TestSignaturesOfTwoPeopleComeTogether(t *testing.T) {
	w := newWorld(t)
	const seen = "the guest is there"
	first, err := w.book.Sign(t.Context(), "alice", nonce, w.resolution(seen, "alice"))
	w.must(err)
	if a := first.Approvals; a.Enough || a.Needed != 2 || !slices.Equal(a.MaySign, []string{"bob", "carol"}) {
		t.Errorf("after the first signature: %+v", a)
	}
	_, err = w.book.Sign(t.Context(), "carol", nonce, w.resolution("it is gone", "carol")) // she saw something else
	w.must(err)
	open, err := w.book.Open(t.Context(), nonce)
	w.must(err)
	if len(open) != 2 || !bytes.Equal(open[1].Envelope, first.Envelope) {
		t.Fatalf("%d resolutions are open, want alice's behind carol's", len(open))
	}
	second, err := w.book.Sign(t.Context(), "bob", nonce, w.resolution(seen, "bob"))
	w.must(err)
	if !second.Approvals.Enough || len(second.Approvals.Signatures) != 2 {
		t.Errorf("after the second signature: %+v", second.Approvals)
	}
	again, err := w.book.Sign(t.Context(), "bob", nonce, w.resolution(seen, "bob"))
	w.must(err)
	if !bytes.Equal(again.Envelope, second.Envelope) {
		t.Error("signing again changes the resolution")
	}
	head, err := w.memory.Head(t.Context(), settlement.StreamPrefix+"6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	w.must(err)
	if head.Revision != 2 {
		t.Errorf("%d events are on record, want 3", head.Revision+1)
	}
	if _, err := w.memory.Head(t.Context(), "op-6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"); err == nil {
		t.Error("the operation's own stream has an event: that voids every resolution")
	}
}

func TestSignaturesThatDoNotCountAreNotKept(t *testing.T) {
	w := newWorld(t)
	for name, c := range map[string]struct {
		nonce    op.Nonce
		envelope []byte
	}{
		"unsigned":               {nonce, w.resolution("x")},
		"a stranger's":           {nonce, w.resolution("x", "mallory")},
		"a stranger's beside":    {nonce, w.resolution("x", "alice", "mallory")},
		"for another operation":  {op.Nonce(strings.Repeat("ab", 16)), w.resolution("x", "alice")},
		"something else":         {nonce, []byte("{}")},
		"with a changed payload": {nonce, bytes.Replace(w.resolution("x", "alice"), []byte(`"sig":"`), []byte(`"sig":"AAAA`), 1)},
	} {
		var refused *settlement.RefusedError
		if _, err := w.book.Sign(t.Context(), "alice", c.nonce, c.envelope); !errors.As(err, &refused) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if open, err := w.book.Open(t.Context(), nonce); err != nil || len(open) != 0 {
		t.Errorf("kept: %v, %v", open, err)
	}
}

// Another person adds only what is missing then.
func TestOtherSignaturesOutliveARevokedKey(t *testing.T) {
	w := newWorld(t)
	const seen = "the guest is there"
	_, err := w.book.Sign(t.Context(), "alice", nonce, w.resolution(seen, "alice"))
	w.must(err)
	_, err = w.book.Sign(t.Context(), "bob", nonce, w.resolution(seen, "bob"))
	w.must(err)
	w.doc.People["alice"].Keys[0].RevokedAt = "2026-01-01T00:00:00Z"
	w.enforce()
	open, err := w.book.Open(t.Context(), nonce)
	w.must(err)
	if len(open) != 1 || open[0].Approvals.Enough || !slices.Equal(open[0].Approvals.MaySign, []string{"carol"}) {
		t.Fatalf("once alice's key is revoked: %+v", open)
	}
	whole, same, err := signedop.MergeResolutions(open[0].Envelope, w.resolution(seen, "carol"))
	if err != nil || !same {
		t.Fatal(same, err)
	}
	last, err := w.book.Sign(t.Context(), "carol", nonce, whole)
	w.must(err)
	if !last.Approvals.Enough ||
		!gate.Resolve(time.Now(), w.policy, gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"}, last.Envelope).Allowed() {
		t.Errorf("with carol's signature: %+v", last.Approvals)
	}
	w.doc.People["bob"].Keys[0].RevokedAt, w.doc.People["carol"].Keys[0].RevokedAt = "2026-01-01T00:00:00Z", "2026-01-01T00:00:00Z"
	w.enforce()
	if open, err := w.book.Open(t.Context(), nonce); err != nil || len(open) > 0 {
		t.Errorf("without a signature that counts: %+v, %v", open, err)
	}
}
