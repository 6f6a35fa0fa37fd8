package retention_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

func TestErasureNoticesThatItsGuestMayBeBack(t *testing.T) {
	vm := func(uuid, mac, uid string) op.Identity {
		return op.Identity{Guest: op.Guest{Type: op.QEMU, VMID: 201}, Name: "shop", SMBIOSUUID: uuid, MACs: []string{mac}, UID: uid, RTime: 1}
	}
	e := retention.Erasure{Guest: vm("a", "A", "first")}

	for name, c := range map[string]struct {
		present op.Identity
		back    bool
	}{
		"restored":                {vm("a", "A", "first"), true},
		"restored with a new uid": {vm("a", "A", "second"), true},
		"with a new address":      {vm("a", "B", "second"), true},
		"still being restored":    {op.Identity{Guest: e.Guest.Guest}, true},
		"the next guest":          {vm("b", "B", "second"), false},
		"a container":             {op.Identity{Guest: op.Guest{Type: op.LXC, VMID: 201}}, false},
	} {
		if got := e.MayBeBack(c.present); got != c.back {
			t.Errorf("%s: got %t", name, got)
		}
	}

	if verdict, _ := e.Owner(vm("a", "A", "earlier")); verdict != op.Undecided {
		t.Errorf("a backup from before the guest was restored with a new uid: got verdict %d", verdict)
	}
}
