package gate_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestUndoGaps(t *testing.T) {
	type rules = []gate.Rule
	vmids := func(r string) gate.On { return gate.On{VMIDs: []string{r}} }
	pool := func(name string) gate.On { return gate.On{Pools: []string{name}} }
	storage := func(name string) gate.On { return gate.On{Storages: []string{name}} }
	rule := func(on gate.On, undo string, more ...op.Class) gate.Rule {
		return gate.Rule{Classes: append([]op.Class{op.GuestDestroy}, more...), On: on, Undo: undo}
	}
	bin := rule(vmids("100-109"), "14d")
	standing := bin
	standing.Standing = true
	const (
		plain  = "roles.a.allow[1] [guest-destroy]: the rule has no undo"
		bypass = "; a signed file or --now can use it to bypass the undo of roles.a.allow[0]"
		only   = ": undo covers only guest-destroy"
	)
	for name, c := range map[string]struct {
		a, b rules // of two roles
		want []string
	}{
		"no undo at all":            {a: rules{rule(vmids("100-109"), "", op.RestoreOverwrite)}},
		"undo everywhere":           {a: rules{bin}, b: rules{rule(pool("ci"), "1d")}},
		"classes that take no data": {a: rules{rule(vmids("100"), "14d", op.GuestStop, op.GuestReboot)}},

		"a broader rule":           {a: rules{bin, rule(vmids("100-999"), "")}, want: []string{plain + bypass}},
		"one VMID in common":       {a: rules{bin, rule(vmids("109-200"), "")}, want: []string{plain + bypass}},
		"adjacent VMIDs":           {a: rules{bin, rule(vmids("110-200"), "")}, want: []string{plain}},
		"a pool against VMIDs":     {a: rules{bin, rule(pool("ci"), "")}, want: []string{plain + bypass}},
		"the same pool":            {a: rules{rule(pool("ci"), "1d"), rule(pool("ci"), "")}, want: []string{plain + bypass}},
		"another pool":             {a: rules{rule(pool("web"), "1d"), rule(pool("ci"), "")}, want: []string{plain}},
		"a storage against a pool": {a: rules{rule(storage("nas"), "1d"), rule(pool("ci"), "")}, want: []string{plain + bypass}},
		"another storage":          {a: rules{rule(storage("nas"), "1d"), rule(storage("ssd"), "")}, want: []string{plain}},
		"another role": {
			a: rules{bin}, b: rules{rule(vmids("105"), "")},
			want: []string{"roles.b.allow[0] [guest-destroy]: the rule has no undo" + bypass},
		},
		"standing orders": {
			a: rules{standing}, want: []string{"roles.a.allow[0] [guest-destroy]: standing orders without undo don't use the recycle bin"},
		},

		"other classes of the rule": {
			a:    rules{rule(vmids("100"), "14d", op.RestoreOverwrite, op.GuestStop, op.SnapshotRollback)},
			want: []string{"roles.a.allow[0] [restore-overwrite snapshot-rollback]" + only},
		},
		"snapshots in another rule": {
			a:    rules{bin, {Classes: []op.Class{op.SnapshotDelete}, On: vmids("100")}},
			want: []string{"roles.a.allow[1] [snapshot-delete]" + only},
		},
		"storage classes in another role": {
			a: rules{bin}, b: rules{{Classes: []op.Class{op.VolumeDelete, op.BackupDelete, op.StorageWipe}, On: storage("nas")}},
			want: []string{"roles.b.allow[0] [volume-delete backup-delete storage-wipe]" + only},
		},
	} {
		t.Run(name, func(t *testing.T) {
			doc := allowed().policy
			role := doc.Roles["operator"]
			doc.Roles = make(map[string]gate.Role)
			for name, allow := range map[string]rules{"a": c.a, "b": c.b} {
				if role.Allow = allow; allow != nil {
					doc.Roles[name] = role
				}
			}
			var got []string
			for _, g := range must(gate.Compile(doc, serial)).UndoGaps() {
				got = append(got, fmt.Sprintf("%s %v: %s", g.Path(), g.Classes, g.Why))
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
