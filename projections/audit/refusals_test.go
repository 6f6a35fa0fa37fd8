package audit_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

func TestRefusalsOfTheServicesOwnOpsAreSound(t *testing.T) {
	blank := op.Target{Node: "pve1", Volume: "local:backup/vzdump-qemu-105-before upgrade.vma.zst"}

	for name, c := range map[string]struct {
		class  op.Class
		target op.Target
		by     string
		reason gate.Reason
		sound  bool
	}{
		"a pin":                     {op.BackupPin, blank, bin.ByBin, gate.Malformed, true},
		"a lift":                    {op.BackupUnpin, blank, bin.ByBin, gate.Malformed, true},
		"a protection":              {op.BackupProtect, blank, "alice", gate.Malformed, true},
		"a removal without digest":  {op.GuestSetAside, target(105), "alice", gate.Malformed, true},
		"a keep without digest":     {op.GuestKeep, target(105), "alice", gate.Malformed, true},
		"a caller's pin":            {op.BackupPin, blank, "ci", gate.NotPermitted, true},
		"a call without its caller": {op.HostCall, target(105), "ci", gate.NotPermitted, true},
		"a caller's malformed pin":  {op.BackupPin, blank, "ci", gate.Malformed, false},
	} {
		r := newRecord(t)
		r.policy("100-199")
		r.journal(op.GateStream(r.agents), "refused", op.TypeRefused, op.Refused{
			Agent: "lab", Instance: r.agents, At: r.tick(), Reason: string(c.reason), Detail: "detail", EnvelopeSHA256: op.DigestOf(nil),
			Intent: op.Intent{Class: c.class, Target: c.target}, SubmittedBy: c.by, PolicySerial: r.serial,
		})

		if report := verify(t, r.memory, audit.Options{}); report.Sound != c.sound {
			t.Errorf("%s: got the findings %+v", name, report.Findings)
		}
	}
}
