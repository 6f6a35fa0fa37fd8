package checkup

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// GrantWipe adds the rights to wipe pools to what ReachOf has returned. It reports whether the policy allows wiping.
func GrantWipe(classes map[op.Class]access.Reach) bool {
	r, allowed := classes[op.StorageWipe]
	if allowed {
		r.Withheld = false
		classes[op.StorageWipe] = r
	}
	return allowed
}

// ReachOf returns the targets that a policy allows for each class. It withholds the rights to wipe pools.
func ReachOf(doc gate.PolicyDocument) map[op.Class]access.Reach {
	all := make(map[op.Class]access.Reach)
	add := func(classes []op.Class, on gate.On) {
		for _, c := range classes {
			r := all[c]
			// A storage also allows the guests on it.
			r.Guests = r.Guests || len(on.VMIDs) > 0 || len(on.Storages) > 0
			r.Pools, r.Storages = union(r.Pools, on.Pools), union(r.Storages, on.Storages)
			r.Withheld = c == op.StorageWipe
			all[c] = r
		}
	}

	for _, role := range doc.Roles {
		for _, rule := range role.Allow {
			add(rule.Classes, rule.On)
			if rule.Undo != "" {
				add([]op.Class{op.GuestSetAside, op.GuestKeep}, rule.On)
				add([]op.Class{op.BackupPin, op.BackupUnpin}, gate.On{}) // on any storage, and their rights are optional
			}
			if rule.ProtectBackup { // on any storage
				add([]op.Class{op.BackupProtect}, gate.On{})
			}
		}
	}
	for _, rule := range doc.Benign {
		add(rule.Classes, rule.On)
	}

	for c, r := range all {
		if slices.Contains(r.Storages, gate.AllStorages) {
			r.Storages = nil // the rights are then on /storage, where new storages inherit them
			all[c] = r
		}
	}
	return all
}

func union(x, y []string) []string {
	all := slices.Concat(x, y)
	slices.Sort(all)
	return slices.Compact(all)
}

// ClassList lists classes in the order of the documentation.
func ClassList(classes []op.Class) string {
	var names []string
	for _, c := range op.Classes() {
		if slices.Contains(classes, c) {
			names = append(names, string(c))
		}
	}
	return strings.Join(names, ", ")
}

// ForClasses describes the classes that need something.
func ForClasses(classes []op.Class) string {
	if len(classes) == 0 {
		return "every class"
	}
	return ClassList(classes)
}
