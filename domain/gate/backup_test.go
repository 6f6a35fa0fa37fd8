package gate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// withBackup returns a request for a guest in the recycle bin that has a verified backup, as its rule demands.
func withBackup() *request {
	r := withUndo()
	r.policy.Roles["operator"].Allow[0].Backup = gate.BackupVerified
	r.order.Expect.Volumes = []string{"local-lvm:vm-105-disk-0"}
	r.facts.Backup = &op.BackupSeen{
		ID: "pbs:backup/vm/105/2026-11-12T00:00:00Z", Began: r.record.At.Unix() + 1, Verified: true, Volumes: r.order.Expect.Volumes,
	}
	return r
}

func TestDestroyNeedsABackup(t *testing.T) {
	wantReasons(t, withBackup, []reasonCase{
		{"verified", gate.Signed, func(*request) {}},
		{"none", gate.NotYetValid, func(r *request) { r.facts.Backup = nil }},
		{"not verified", gate.NotYetValid, func(r *request) { r.facts.Backup.Verified = false }},
		{"not verified, which needn't be", gate.Signed, func(r *request) {
			r.facts.Backup.Verified, r.policy.Roles["operator"].Allow[0].Backup = false, gate.BackupExists
		}},
		{"begun before the guest was put into the bin", gate.NotYetValid, func(r *request) { r.facts.Backup.Began = r.record.At.Unix() }},
		{"not protected", gate.NotYetValid, func(r *request) { r.policy.Roles["operator"].Allow[0].ProtectBackup = true }},
		{"protected", gate.Signed, func(r *request) {
			r.facts.Backup.Protected, r.policy.Roles["operator"].Allow[0].ProtectBackup = true, true
		}},
		{"without a disk", gate.NotYetValid, func(r *request) { r.facts.Backup.Volumes = nil }},
		{"none, and another rule wants none", gate.Signed, func(r *request) {
			r.facts.Backup = nil
			r.grant(gate.Rule{Undo: "14d"})
		}},
		{"none, and the rule that wants none has a longer undo", gate.NotYetValid, func(r *request) {
			r.facts.Backup = nil
			r.grant(gate.Rule{Undo: "15d"})
		}},
		{"none, and the rule that wants none is not for the bin", gate.NotYetValid, func(r *request) {
			r.facts.Backup = nil
			r.grant(gate.Rule{})
		}},
		{"none, and the rule that wants one is for others", gate.Signed, func(r *request) {
			r.facts.Backup = nil
			r.grant(gate.Rule{Undo: "1d"})
			r.policy.Roles["operator"].Allow[0].Only.Names = []string{"another"}
		}},
		{"a stop needs none", gate.Signed, func(r *request) {
			r.facts.Backup = nil
			r.stop()
		}},
	})
}

// The engine only looks for a backup if a rule demands one.
func TestLacksBackup(t *testing.T) {
	r := withBackup()
	r.facts.Backup = nil
	for demand, want := range map[gate.Backup]gate.Backup{
		"": "", gate.BackupExists: gate.BackupExists, gate.BackupVerified: gate.BackupVerified,
	} {
		r.policy.Roles["operator"].Allow[0].Backup = demand
		p := must(gate.Compile(r.policy, serial))
		if got := p.LacksBackup(r.now, r.order, r.facts, r.record); got.Backup != want {
			t.Errorf("backup: %s: got %v", demand, got)
		}
		if got := p.LacksBackup(r.record.At.Add(time.Hour), r.order, r.facts, r.record); got.Backup != "" {
			t.Errorf("backup: %s, before its day: got %v", demand, got)
		}
	}
}

func TestBackupRequiresUndo(t *testing.T) {
	for _, c := range []struct {
		undo    string
		backup  gate.Backup
		problem string
	}{
		{"14d", gate.BackupExists, ""},
		{"14d", "yes", "roles.operator.allow[0].backup"},
		{"", gate.BackupVerified, "roles.operator.allow[0].backup"},
	} {
		p := document()
		p.Roles["operator"].Allow[0].Undo, p.Roles["operator"].Allow[0].Backup = c.undo, c.backup
		wantProblem(t, p, c.problem)
	}
}

func TestProtectBackupRequiresBackup(t *testing.T) {
	r := withUndo()
	r.policy.Roles["operator"].Allow[0].ProtectBackup = true
	_, err := gate.Compile(r.policy, serial)
	if err == nil || !strings.Contains(err.Error(), "allow[0].protect_backup: the rule demands no backup") {
		t.Errorf("got %v, want it to name protect_backup", err)
	}
}
