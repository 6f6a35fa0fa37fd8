//go:build slow || long

package approvals

import (
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// The host reports the size 0 for a mount point without a limit, whatever it holds.
func TestSizeZeroIsShownAsUnknown(t *testing.T) {
	disk := op.PlanItem{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-0", Size: new(int64(4 << 30))}
	folder := op.PlanItem{Kind: op.PlanVolume, Name: "local-zfs:subvol-105-disk-0", Size: new(int64(0))}
	var plan, list strings.Builder
	writfile.PlanList(&plan, "Lost", []op.PlanItem{folder}, "nothing")
	binText(&list, requests.RecycledList{
		Guests:   []requests.RecycledGuest{{Target: web1}},
		Storages: []requests.StorageSpace{{Storage: "btrfs", Incomplete: true}, {Storage: "zfs", Size: 4 << 30, Incomplete: true}},
	})
	for got, want := range map[string]string{
		plan.String():                          `subvol-105-disk-0 +size unknown`,
		list.String():                          `btrfs +unknown\nzfs +at least 4 GiB`,
		lostTotal([]op.PlanItem{disk}):         `^1 item totalling 4 GiB$`,
		lostTotal([]op.PlanItem{disk, folder}): `^2 items totalling at least 4 GiB$`,
		lostTotal([]op.PlanItem{folder}):       `^1 item totalling an unknown size$`,
	} {
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
