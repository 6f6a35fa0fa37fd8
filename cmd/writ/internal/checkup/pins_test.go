//go:build slow || long

package checkup_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestRightsOfEarlierSetupFailNoCheckForPins(t *testing.T) {
	for _, other := range []op.Class{op.GuestStop, op.RestoreOverwrite, op.BackupDelete} {
		t.Run(string(other), func(t *testing.T) {
			everywhere := gate.On{VMIDs: []string{"100-999"}, Storages: []string{gate.AllStorages}}
			classes := checkup.ReachOf(gate.PolicyDocument{Roles: map[string]gate.Role{"operator": {Allow: []gate.Rule{
				{Classes: []op.Class{op.GuestDestroy}, On: everywhere, Undo: "14d"}, {Classes: []op.Class{other}, On: everywhere},
			}}}})

			r := proxmoxtest.NewClassRig(t, true)
			earlier := make(map[op.Class]access.Reach)
			for _, c := range []op.Class{op.GuestDestroy, op.GuestSetAside, op.GuestKeep, other} {
				earlier[c] = classes[c]
			}
			r.SetUp(earlier)
			roles := make(map[string][]string)
			for role, privilege := range r.Host.Access.AttemptRoles(earlier) {
				roles[role] = []string{privilege}
			}

			var findings []checkup.Finding
			c := checkup.Checkup{
				Conf: new(config.Config), Host: r.Host, Classes: classes, Report: func(f checkup.Finding) { findings = append(findings, f) },
			}
			c.Roles(roles)
			c.Privileges(t.Context())
			if len(c.Entries) > 0 || slices.ContainsFunc(findings, func(f checkup.Finding) bool { return f.State == checkup.Fail }) {
				t.Errorf("got %+v", findings)
			}
		})
	}
}
