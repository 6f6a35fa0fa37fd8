// Package requesttest writes requests into a ledger, for tests of its readers.
package requesttest

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// Start is the time of the first event of every [Story].
var Start = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// A Story writes the events of one request, like the service. Each method appends one, a second after the previous.
type Story struct {
	History request.History
	Tail    op.Tail
	Nonce   op.Nonce

	t     testing.TB
	store eventstore.Store
	now   time.Time
}

// NewStory returns a story without events.
func NewStory(t testing.TB, store eventstore.Store, n op.Nonce) *Story {
	t.Helper()
	return &Story{Nonce: n, t: t, store: store, now: Start}
}

// At sets the time of the next event.
func (s *Story) At(now time.Time) *Story {
	s.now = now
	return s
}

// Header returns the header of the next event.
func (s *Story) Header() request.Header {
	return request.Header{Nonce: s.Nonce, Agent: "lab", Instance: "i-1", Epoch: 1, At: s.now}
}

// Document returns an order to destroy guest 105, valid for an hour.
func (s *Story) Document(requestedBy string) signedop.Document {
	return signedop.Document{
		Version: 1, Nonce: s.Nonce, Audience: "lab/" + string(s.store.LedgerID()), Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{}},
		Role:   "operator", RequestedBy: requestedBy, NotBefore: s.now.Truncate(time.Second),
		ExpiresAt: s.now.Truncate(time.Second).Add(time.Hour), Reason: "no longer needed",
	}
}

// Made begins the request.
func (s *Story) Made(askedBy, requestedBy string) eventstore.Recorded {
	s.t.Helper()
	doc := s.Document(requestedBy)
	plan := op.Plan{Class: doc.Class, Target: doc.Target}
	digest, err := plan.Digest()
	if err != nil {
		s.t.Fatal(err)
	}
	doc.Expect.Plan = digest.String()
	payload, err := doc.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	return s.Append(&request.Made{
		Header: s.Header(), AskedBy: askedBy, RequestedBy: requestedBy, Origin: request.Origin{Kind: request.FromOther},
		Document: payload, DocumentSHA256: op.DigestOf(payload), Plan: plan, PolicySerial: 1,
	})
}

// Approved adds a person's signature.
func (s *Story) Approved(person string, signer signedop.Signer) eventstore.Recorded {
	s.t.Helper()
	raw, err := s.History.Envelope()
	if err != nil {
		s.t.Fatal(err)
	}
	pae, err := signedop.PAEOf(raw)
	if err != nil {
		s.t.Fatal(err)
	}
	sig, err := signer.Sign(pae)
	if err != nil {
		s.t.Fatal(err)
	}
	return s.Append(&request.Approved{
		Header: s.Header(), Person: person, Key: signer.Key().Fingerprint, OffWeb: signer.Key().Format != signedop.WebAuthn, Signature: sig,
		SubmittedBy: person, PolicySerial: 1,
	})
}

// Submitted ends the request with an op.
func (s *Story) Submitted(opID string) eventstore.Recorded {
	s.t.Helper()
	return s.Append(&request.Submitted{Header: s.Header(), OpID: opID})
}

// Withdrawn ends the request without an op.
func (s *Story) Withdrawn(by string) eventstore.Recorded {
	s.t.Helper()
	return s.Append(&request.Withdrawn{Header: s.Header(), By: by, Reason: "changed my mind"})
}

// Expired ends the request when its document expires.
func (s *Story) Expired() eventstore.Recorded {
	s.t.Helper()
	s.now = s.History.Order.ExpiresAt
	return s.Append(&request.Expired{Header: s.Header()})
}

// Append appends an event that can follow, and returns it as recorded.
func (s *Story) Append(e request.Event) eventstore.Recorded {
	s.t.Helper()
	next, err := s.History.Apply(e)
	if err != nil {
		s.t.Fatalf("%s: %v", e.Type(), err)
	}
	data, err := op.Marshal(e)
	if err != nil {
		s.t.Fatal(err)
	}
	rec := s.Write(e.Type(), data)
	s.History = next
	s.now = s.now.Add(time.Second)
	return rec
}

// Write appends any bytes as the next event, like a damaged or newer program.
func (s *Story) Write(typ string, data []byte) eventstore.Recorded {
	s.t.Helper()
	rec, tail, err := s.Tail.Seal(string(s.store.LedgerID()), request.Stream(s.Nonce), string(s.Nonce), typ, data)
	if err != nil {
		s.t.Fatal(err)
	}
	if done := journal.AppendRecord(s.t.Context(), s.store, request.Stream(s.Nonce), rec); done.Outcome != journal.AppendOK {
		s.t.Fatal(done.Err)
	}
	s.Tail = tail
	on, err := s.store.Head(s.t.Context(), eventstore.StreamID(request.Stream(s.Nonce)))
	if err != nil {
		s.t.Fatal(err)
	}
	return on
}
