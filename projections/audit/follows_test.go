package audit_test

import (
	"maps"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

func TestAuditFindsAnOpBeforeItsShutdown(t *testing.T) {
	for name, tt := range map[string]struct {
		class op.Class
		want  int
	}{"a shutdown that succeeded": {op.GuestShutdown, 0}, "another op": {op.GuestDestroy, 1}, "nothing": {"", 1}} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			stop := r.story("stopped", 105)
			if tt.class != "" {
				stop.doc.Class = tt.class
				stop.done()
			}
			s := r.story("destroyed", 105)
			s.doc.After = stop.doc.Nonce
			s.put(s.started())
			got := 0
			for _, f := range verify(t, r.memory, audit.Options{}).Findings {
				if f.Kind == audit.DecisionDiffers && f.Found == "none on record before" {
					got++
				}
			}
			if got != tt.want {
				t.Errorf("got %d findings, want %d", got, tt.want)
			}
		})
	}
}

func TestAuditChecksBatches(t *testing.T) {
	for name, listed := range map[string]bool{"listed": true, "not listed": false} {
		t.Run(name, func(t *testing.T) {
			r := newRecord(t)
			r.policy("100-199")
			r.takeOver("node-a")
			f := file(t, r)
			raw, err := f.history.Envelope()
			if err != nil {
				t.Fatal(err)
			}
			other, err := signedop.Seal(r.story("another", 106).doc)
			if err != nil {
				t.Fatal(err)
			}
			writs := [][]byte{other}
			if listed {
				writs = append(writs, raw)
			}
			batch, err := signedop.BatchOf(writs...)
			if err != nil {
				t.Fatal(err)
			}
			payload, err := batch.Encode()
			if err != nil {
				t.Fatal(err)
			}
			pae, err := batch.PAE()
			if err != nil {
				t.Fatal(err)
			}
			sig, err := signer("bob").Sign(pae)
			if err != nil {
				t.Fatal(err)
			}
			f.tell(&request.Approved{
				Header: f.header(), Person: "bob", Key: signer("bob").Key().Fingerprint, OffWeb: true,
				Signature: sig, Batch: payload, SubmittedBy: "desk", PolicySerial: f.serial,
			})
			want := map[audit.Kind]int{audit.ApprovalDiffers: 1}
			if listed {
				want = nil
			}
			if got := verify(t, r.memory, audit.Options{}); !maps.Equal(got.FindingsByKind, want) {
				t.Errorf("got %+v, want %v", got.Findings, want)
			}
		})
	}
}
