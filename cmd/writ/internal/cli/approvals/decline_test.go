//go:build slow || long

package approvals

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/request"
)

func TestDeclineWarnsOfAHalfDestroyedGuest(t *testing.T) {
	const disk = "local-lvm:vm-100-disk-0"
	var out strings.Builder
	declinedText(&out, &requests.OpRequest{Status: &request.Status{Damage: &request.Damage{Disks: []string{disk}}}})

	if !strings.Contains(out.String(), disk) {
		t.Errorf("got %q, want the disk that may be lost", &out)
	}
}
