package gate_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOnlyTheRecycleBinChangesPins(t *testing.T) {
	const backup = "local:backup/vzdump-qemu-105-2027_01_04-02_00_00.vma.zst"
	intent := func(class op.Class, volid string) op.Intent {
		return op.Intent{Class: class, Target: op.Target{Node: "pve1", Volume: volid}}
	}
	pin, destroy := intent(op.BackupPin, backup), &signedop.Document{Class: op.GuestDestroy}

	for name, c := range map[string]struct {
		sub  gate.Submission
		want gate.Reason
	}{
		"a pin":                {gate.Submission{Intent: pin, Pinning: true}, gate.Benign},
		"a lift":               {gate.Submission{Intent: intent(op.BackupUnpin, backup), Pinning: true}, gate.Benign},
		"a caller":             {gate.Submission{Intent: pin, Caller: "ci"}, gate.NotPermitted},
		"a destroy's document": {gate.Submission{Intent: pin, Recycling: destroy}, gate.NotPermitted},
		"a blank in the name":  {gate.Submission{Intent: intent(op.BackupPin, backup+" old"), Pinning: true}, gate.Malformed},
		"a deletion":           {gate.Submission{Intent: intent(op.BackupDelete, backup), Pinning: true}, gate.Unsigned},
		"a lasting protection": {gate.Submission{Intent: intent(op.BackupProtect, backup), Pinning: true}, gate.NotPermitted},
	} {
		a, d := gate.Authenticate(time.Time{}, nil, gate.Site{}, c.sub)
		if a != nil {
			d = gate.Permit(time.Time{}, nil, gate.Site{}, a, op.Facts{})
		}
		if d.Reason != c.want || d.Allowed() != (c.want == gate.Benign) {
			t.Errorf("%s: got %s (%s), want %s", name, d.Reason, d.Detail, c.want)
		}
	}
}
