package op_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestHoldsDisks(t *testing.T) {
	for content, want := range map[string]struct{ vm, container bool }{
		"":               {},
		"backup,iso":     {},
		"images":         {vm: true},
		"vm-vol":         {vm: true},
		"iso,vm-state":   {vm: true},
		"rootdir":        {container: true},
		"ct-vol,backup":  {container: true},
		"ct-vol,vm-vol":  {vm: true, container: true},
		"images,rootdir": {vm: true, container: true},
	} {
		for of, holds := range map[op.GuestType]bool{op.QEMU: want.vm, op.LXC: want.container, "": want.vm || want.container} {
			if got := op.HoldsDisks(content, of); got != holds {
				t.Errorf("content %q, guest type %q: got %v, want %v", content, of, got, holds)
			}
		}
	}
}
