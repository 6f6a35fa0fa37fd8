package op_test

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// An op only accepts the events that its state allows. Propose returns the record to append, and the op that results from it.
func Example() {
	const nonce = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	claim, writ := op.Claim{1}, []byte("a signed order")
	intent := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
	header := op.Header{
		Nonce: nonce, Attempt: 1, OpID: op.OpID(nonce, 1, claim), Class: intent.Class, Target: intent.Target,
		Agent: "lab", Instance: "first", Epoch: 1, At: time.Date(2027, 1, 4, 9, 0, 0, 0, time.UTC),
	}

	o := op.New("3f9c2ab41d6e4a70", nonce)
	for _, event := range []op.Event{
		&op.Started{
			Header: header, Claim: claim, Intent: intent, Role: "operator", PolicySerial: 1, Envelope: writ, PayloadSHA256: op.DigestOf(writ),
		},
		&op.Succeeded{Header: header}, // nothing was sent yet
		&op.Failed{Header: header, Kind: op.KindPrecondition, Effect: op.EffectNone, Message: "the guest is running"},
		&op.Voided{Header: header, VoidedBy: "bob", Reason: "still needed"},
	} {
		record, next, err := o.Propose(event)
		if err != nil {
			fmt.Println(event.Type(), "is rejected")
			continue
		}

		o = next
		fmt.Printf("%d %s: %s\n", record.Revision, record.Type, o.State)
	}

	// Output:
	// 0 OpStarted: started
	// OpSucceeded is rejected
	// 1 OpFailed: failed, effect none
	// 2 OpVoided: voided
}
