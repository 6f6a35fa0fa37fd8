package installations

import (
	"testing"

	"github.com/writ-pve/writ/internal/slowtest"
)

// Each of these histories breaks a law if a known mistake is made. A random history only has it now and then.
func TestLawsHoldInKnownHistories(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, known := range [][2]string{
		{"freeze survives a rollback", "1 sign:0 remove:0 snapshot:0 freeze:0 roll-back:0 accept:0"},
		{"stricter rule survives a restore", "1 back-up:0 edit:1 restore:0"},
		{"second person survives a rollback", "1 snapshot:0 invite:24 roll-back:0 accept:0"},
		{"edit names the guests that it releases", "1 request:0 approve:0 edit:1 wait:3 edit:1 wait:3"},
		{"removed person stays out", "2 invite:0 copy:0 snapshot:0 remove-person:0 roll-back:0 restart:0"},
		{"keep survives a new name", "1 sign:4 remove:1 keep:1 change:1 nights:1 remove:1 wait-out:0"},
		{"keep survives a restore", "1 sign:0 back-up:0 remove:0 keep:0 restore:0 sign:0 remove:0 wait-out:0"},
		{"void hands no guest to an older order", "1 sign:60 sign:0 remove:0 void:0 remove:1"},
		{"rule for a tool drops no backup", "1 edit:276 request:0 approve:0 wait-out:0"},
		{"unfreeze gives notice", "1 sign:0 remove:0 freeze:0 wait:3 unfreeze:0 wait:0"},
		{"disabled storage holds its guest", "1 sign:0 remove:0 storage-fails:1 wait:3 repair:0 wait-out:0"},
		{"bin empties despite nights", "1 sign:0 remove:0 nights:3"},
		{"unprotected guest is listed", "1 sign:0 remove:0 writes-fail:1 detach:0 wait:2"},
	} {
		t.Run(known[0], func(t *testing.T) {
			if r := check(t, parseHistory(t, known[1]), false); len(r.Skipped) > 0 && !t.Failed() {
				t.Errorf("the steps with the indexes %v weren't possible", r.Skipped)
			}
		})
	}
}
