package standing_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/golden"
)

// The golden files are events as stored, which must stay readable.
func TestEventsAsStored(t *testing.T) {
	h := standing.Header{Agent: "lab", Instance: "node-a", Epoch: 3, At: time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)}
	destroyed := h.At.Add(-2 * time.Hour)
	const nonce, other = "6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	signers := []op.Signer{{Person: "alice", Key: "SHA256:rYc8Cz1TZ4wMZnMZLT0mWjUq2t3w5u0pDd9yTg1O1jA"}}
	guest := signedop.GuestIdentity{Type: op.QEMU, VMID: 105, SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e"}
	for _, e := range []standing.Event{
		&standing.Made{Header: h, Order: nonce, Envelope: []byte("{}"), Signers: signers, PolicySerial: 7, SubmittedBy: "laptop"},
		&standing.Used{
			Header: h, Nonce: other, Document: []byte("{}"), DocumentSHA256: op.DigestOf([]byte("{}")),
			Own: &standing.OwnEvidence{Stream: "client-terraform", Revision: 4, Guest: guest}, DestroyedHere: &destroyed, PolicySerial: 7,
		},
		&standing.Voided{Header: h, Order: nonce, By: "desk", Reason: "not needed"},
		&standing.Listed{Header: h, Order: nonce, Client: "terraform"},
		&standing.Frozen{Header: h, Freeze: 2, By: "desk", Reason: "an incident"},
		&standing.Unfrozen{Header: h, Freeze: 2, Envelope: []byte("{}"), Signers: signers, PolicySerial: 7, SubmittedBy: "laptop"},
	} {
		data, err := op.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		golden.Compare(t, filepath.Join("testdata", "events", e.Type()+".json"), data)
		again, err := standing.Decode(e.Type(), data)
		if err != nil {
			t.Fatalf("%s can't be read: %v", e.Type(), err)
		}
		if back, err := op.Marshal(again); err != nil || string(back) != string(data) {
			t.Errorf("%s: read and written again it is %s, %v", e.Type(), back, err)
		}
	}
}
