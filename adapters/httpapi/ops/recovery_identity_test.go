package ops

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestChecklistIdentifiesPoolsDisksAndVolumes(t *testing.T) {
	for want, seen := range map[string]op.Observed{
		"/dev/sdb":  {Pool: &op.PoolSeen{Members: []string{"/dev/sdb"}}},
		"S1234":     {Disk: &op.DiskSeen{Serial: "S1234"}},
		"512 bytes": {Volume: &op.VolumeSeen{Size: 512}},
	} {
		if got := identity(seen); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
