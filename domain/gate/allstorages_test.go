package gate

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestRuleForAllStoragesGrantsEveryKnownOne(t *testing.T) {
	rule, backup := scope{stores: []string{AllStorages}}, op.Target{Node: "pve1", Volume: "nas:backup/a.vma"}
	for name, c := range map[string]struct {
		facts op.Facts
		want  bool
	}{
		"a storage with two names": {op.Facts{Found: true, Storages: []string{"nas", "nas-too"}}, true},
		"an unknown storage":       {op.Facts{Found: true, Storages: []string{"nas"}, StoragesUnclear: "pve2 is off"}, false},
		"no storage":               {op.Facts{Found: true}, false},
		"no such target":           {op.Facts{}, false},
	} {
		if by, not := rule.grants(op.BackupDelete, backup, c.facts); (by != "") != c.want {
			t.Errorf("%s: granted by %q, refused with %q", name, by, not)
		}
	}
}

func TestRuleForAllStoragesOverlapsWithNamedOnes(t *testing.T) {
	all, named := scope{stores: []string{AllStorages}}, scope{stores: []string{"nas"}}
	if !all.mayOverlap(named) || !named.mayOverlap(all) {
		t.Error("got no overlap, so a way around the recycle bin would go unreported")
	}
}

func TestStandingOrderMustNameItsStorages(t *testing.T) {
	for storage, valid := range map[string]bool{"nas": true, AllStorages: false} {
		order := signedop.StandingOrder{Classes: []op.Class{op.BackupDelete}}
		order.On.Storages = []string{storage}
		if _, err := scopeOf(order); (err == nil) != valid {
			t.Errorf("%s: got %v", storage, err)
		}
	}
}
