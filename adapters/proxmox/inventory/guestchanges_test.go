package inventory_test

import (
	"reflect"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// A destroy that left its guest untouched may run again, so every sign of a change must rule that out.
func TestEverySignOfAChangeCounts(t *testing.T) {
	examples := map[string]inventory.GuestChanges{
		"ConfigChanged": {ConfigChanged: true},
		"Locked":        {Locked: true},
		"NoQuorum":      {NoQuorum: true},
		"LeftBehind":    {LeftBehind: op.Because("node pve2 is off")},
		"Moved":         {Moved: []string{"local:a"}},
		"Volumes":       {Volumes: inventory.VolumeCheck{Unclear: []string{"local:a"}, Reasons: []string{"timeout"}}},
		"Stopped":       {Stopped: op.Because("it was running")},
	}

	for _, field := range reflect.VisibleFields(reflect.TypeFor[inventory.GuestChanges]()) { // a new field fails until it has an example
		changes := examples[field.Name]
		if reasons := changes.Reasons(op.Observed{}, op.Observed{}); changes.IsUntouched() || len(reasons) != 1 {
			t.Errorf("%s: got untouched %t and the reasons %q, want a change with its reason", field.Name, changes.IsUntouched(), reasons)
		}
	}
}
