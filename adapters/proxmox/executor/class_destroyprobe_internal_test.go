package executor

import (
	"reflect"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// A destroy that left its guest untouched may run again, so every sign of a change must rule that out.
func TestAnyChangeMeansThatAGuestIsNotUntouched(t *testing.T) {
	examples := map[string]guestChanges{
		"configChanged": {configChanged: true},
		"locked":        {locked: true},
		"noQuorum":      {noQuorum: true},
		"leftBehind":    {leftBehind: op.Because("node pve2 is off")},
		"moved":         {moved: []string{"local:a"}},
		"volumes":       {volumes: inventory.VolumeCheck{Unclear: []string{"local:a"}, Reasons: []string{"timeout"}}},
		"stopped":       {stopped: op.Because("it was running")},
	}

	for _, field := range reflect.VisibleFields(reflect.TypeFor[guestChanges]()) { // a new field fails until it has an example
		changes := examples[field.Name]
		if reasons := changes.reasons(op.Observed{}, op.Observed{}); changes.isUntouched() || len(reasons) != 1 {
			t.Errorf("%s: got untouched %t and the reasons %q, want a change with its reason", field.Name, changes.isUntouched(), reasons)
		}
	}
}
