//go:build slow || long

package doctor

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/domain/op"
)

// A host that an earlier version has set up lacks the roles for a restore's overrides, and everything else works there.
func TestMissingRoleOnlyFailsIfItsClassCannotRun(t *testing.T) {
	host := proxmoxtest.NewClassRig(t, true).Host
	classes := map[op.Class]access.Reach{op.RestoreOverwrite: {Guests: true}}
	for missing, want := range map[string]checkup.State{"VM.Config.CPU": checkup.Warn, "VM.Allocate": checkup.Fail} {
		have := make(map[string][]string)
		for role, privilege := range host.Access.AttemptRoles(classes) {
			if privilege != missing {
				have[role] = []string{privilege}
			}
		}
		var found []checkup.Finding
		c := checkup.Checkup{Host: host, Classes: classes, Report: func(f checkup.Finding) { found = append(found, f) }}
		c.Roles(have)
		if len(found) != 1 || found[0].State != want || (len(c.Entries) > 0) != (want == checkup.Fail) {
			t.Errorf("without %s: got %+v and the entries %+v, want %s", missing, found, c.Entries, want)
		}
	}
}
