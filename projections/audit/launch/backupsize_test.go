package launch_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

func TestOnlyFinishedBackupsOnServersMayChangeSize(t *testing.T) {
	const onServer, file = "pbs:backup/ct/200/2026-01-01T00:00:00Z", "local:backup/vzdump-lxc-200-2026_01_01-00_00_00.tar"
	for name, c := range map[string]struct {
		id                  string
		signed, seen, later int64
		same                bool
	}{
		"verified":         {onServer, 1<<20 - 1, 1<<20 + 103, 0, true},
		"smaller":          {onServer, 2220, 2219, 0, true},
		"still unfinished": {onServer, 1, 1, 0, true},
		"finished since":   {onServer, 1, 2220, 0, false},
		"unfinished now":   {onServer, 2220, 1, 0, false},
		"another time":     {onServer, 2220, 2220, 1, false},
		"a file":           {file, 2220, 2221, 0, false},
	} {
		in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: c.id}}
		x := signedop.Expect{Volume: &signedop.VolumeExpect{Size: c.signed, CTime: new(int64(100))}}
		seen := op.Observed{
			Found: true, Node: "pve1", NodeOnline: true, Quorate: true,
			Volume: &op.VolumeSeen{ID: c.id, Size: c.seen, CTime: 100 + c.later, Content: "backup", VMID: 200},
		}

		atLaunch, inAudit := host.Unmet(in, signedop.Document{Expect: x}, seen), launch.Unmet(x, in, seen)
		if (len(atLaunch) == 0) != c.same || (len(inAudit) == 0) != c.same {
			t.Errorf("%s: got %v at the launch, and %v in the audit", name, atLaunch, inAudit)
		}
	}
}
