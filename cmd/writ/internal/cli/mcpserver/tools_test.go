//go:build slow || long

package mcpserver

import (
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
)

// The host reports the size 0 for a mount point without a limit, whatever it holds.
func TestPlanOmitsSizeZero(t *testing.T) {
	if size := planItems([]ops.PlanItem{{Size: new(int64(0))}})[0].Size; size != nil {
		t.Errorf("got size %d, want none", *size)
	}
}
