package gate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func guardedRole() gate.Role {
	return gate.Role{
		Holders: []string{"al", "ben", "cy"}, Quorum: 2, MaxLifetime: "1d", FIDO: gate.FIDO{Touch: true},
		Allow: []gate.Rule{
			{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100-199"}}, Undo: "14d", Backup: gate.BackupExists},
			{Classes: []op.Class{op.BackupDelete}, On: gate.On{Storages: []string{"local"}}},
		},
	}
}

func TestChangesSayWhatGetsWeaker(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*gate.Role)
		weaker bool
	}{
		"a lower quorum":       {func(r *gate.Role) { r.Quorum = 1 }, true},
		"a higher quorum":      {func(r *gate.Role) { r.Quorum = 3 }, false},
		"the requester counts": {func(r *gate.Role) { r.RequesterCounts = true }, true},
		"no touch":             {func(r *gate.Role) { r.FIDO.Touch = false }, true},
		"a PIN":                {func(r *gate.Role) { r.FIDO.PIN = true }, false},
		"a shorter undo":       {func(r *gate.Role) { r.Allow[0].Undo = "7d" }, true},
		"a longer undo":        {func(r *gate.Role) { r.Allow[0].Undo = "30d" }, false},
		"no backup":            {func(r *gate.Role) { r.Allow[0].Backup = gate.BackupNone }, true},
		"more guests":          {func(r *gate.Role) { r.Allow[0].On.VMIDs = []string{"100-200"} }, true},
		"fewer guests":         {func(r *gate.Role) { r.Allow[0].On.VMIDs = []string{"150"} }, false},
		"only with a tag":      {func(r *gate.Role) { r.Allow[0].Only.Tags = []string{"test"} }, false},
		"all storages":         {func(r *gate.Role) { r.Allow[1].On.Storages = []string{"*"} }, true},
		"standing orders":      {func(r *gate.Role) { r.Allow[1].Standing = true }, true},
		"fewer holders":        {func(r *gate.Role) { r.Holders = r.Holders[:2] }, false},
		"ending a freeze":      {func(r *gate.Role) { r.Unfreeze = true }, true},
	} {
		before, changed := gate.PolicyDocument{Roles: map[string]gate.Role{"a": guardedRole()}}, guardedRole()
		c.change(&changed)
		// It makes no difference whether the role changes, or a new one is like that.
		for _, roles := range []map[string]gate.Role{{"a": changed}, {"a": guardedRole(), "b": changed}} {
			got := gate.Changes(before, gate.PolicyDocument{Roles: roles})
			if slices.ContainsFunc(got, func(c gate.Change) bool { return c.Weaker }) != c.weaker {
				t.Errorf("%s: got %v, want weaker: %t", name, got, c.weaker)
			}
		}
	}
}

func TestUndercutsFindsPointlessRules(t *testing.T) {
	backups := func(storage string) gate.Rule {
		return gate.Rule{Classes: []op.Class{op.BackupDelete}, On: gate.On{Storages: []string{storage}}}
	}
	guests := func(vmids, undo string) gate.Rule {
		return gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{vmids}}, Undo: undo}
	}
	for name, c := range map[string]struct {
		rule gate.Rule
		want string
	}{
		"all storages":     {backups("*"), "role strict needs 2 of al, ben, cy (not the requester) for backup-delete on storages local"},
		"another storage":  {backups("nfs"), ""},
		"all guests":       {guests("100-999", "14d"), "but role weak allows the same with 1 of al"},
		"some guests":      {guests("150", ""), ""},
		"with longer undo": {guests("100-999", "30d"), ""},
	} {
		weak := gate.Role{Holders: []string{"al"}, Quorum: 1, Allow: []gate.Rule{c.rule}}
		got := strings.Join(gate.PolicyDocument{Roles: map[string]gate.Role{"strict": guardedRole(), "weak": weak}}.Undercuts(), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
