//go:build slow || long

package approvals

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestApproverReadsDecisionFirst(t *testing.T) {
	const uuid = "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e"
	now := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	lost := []op.PlanItem{{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-0", Size: new(int64(4 << 30))}}
	backup := op.PlanItem{Kind: op.PlanBackup, Name: "nas:backup/a", Time: now.Unix()}
	partial := op.PlanItem{Kind: op.PlanBackup, Name: "nas:backup/b", Time: now.Unix() + 1, Note: op.NoteWithout + "scsi1; verified"}
	signed := []string{"DESTROY virtual machine 105", "alice", "retire web-1", "Lost for good", "4 GiB", "no recycle bin", "No signature"}
	for name, c := range map[string]struct {
		remains       []op.PlanItem
		before, after string
	}{
		"no backup":         {nil, "No backup", "may sign"},
		"backup":            {[]op.PlanItem{backup}, "NO RECYCLE BIN", "backup    yes, made"},
		"incomplete backup": {[]op.PlanItem{backup, partial}, "NO RECYCLE BIN", "backup    INCOMPLETE, without scsi1, made"},
	} {
		plan := ops.PlanOf(op.Plan{Class: op.GuestDestroy, Target: target, TakesAway: lost, Remains: c.remains})
		v := review{
			said: requests.OpRequest{State: "open", Plan: &plan, MaySign: []string{"bob"}, Status: statusIn("", "")},
			lost: op.Plan{TakesAway: lost},
			order: signedop.Document{
				Nonce: op.Nonce(strings.Repeat("6f1c9a0e", 4)), Class: op.GuestDestroy, Target: target, RequestedBy: "alice",
				Reason: "retire web-1", Expect: signedop.Expect{SMBIOSUUID: uuid, Volumes: []string{lost[0].Name}}, NotBefore: now,
			},
		}
		var out strings.Builder
		v.printForApprover(&out, now)
		rest := out.String()
		for _, want := range append(append([]string{"qemu 105", c.before}, signed...), c.after, "writ requests show 6f1c9a0e\n") {
			var found bool
			if _, rest, found = strings.Cut(rest, want); !found {
				t.Fatalf("%s: %q is missing, or too early:\n%s", name, want, out.String())
			}
		}
		if strings.Contains(out.String(), uuid) {
			t.Errorf("%s: approvers read identifiers:\n%s", name, out.String())
		}
	}
}
