package writfile

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestSignersReadWhatTermsCover(t *testing.T) {
	both := signedop.On{VMIDs: []string{"602"}, Storages: []string{"pr"}}
	for _, c := range []struct {
		classes                   []op.Class
		on                        signedop.On
		addsUp, everyGuest, warns bool
	}{
		{[]op.Class{op.BackupDelete}, both, true, true, true},
		{[]op.Class{op.VolumeDelete, op.GuestDestroy}, both, true, true, false},
		{[]op.Class{op.GuestDestroy}, both, true, false, false},
		{[]op.Class{op.BackupDelete}, signedop.On{Storages: both.Storages}, false, true, false},
		{[]op.Class{op.GuestDestroy}, signedop.On{VMIDs: both.VMIDs}, false, false, false},
	} {
		var said strings.Builder
		DescribeStanding(&said, signedop.StandingOrder{Classes: c.classes, On: c.on, Limits: []signedop.Limit{{Ops: 1}}}, time.Time{})

		for part, want := range map[string]bool{"add up": c.addsUp, "every guest on storage pr": c.everyGuest, "Warning": c.warns} {
			if strings.Contains(said.String(), part) != want {
				t.Errorf("%v on %+v: want %q: %t\n%s", c.classes, c.on, part, want, &said)
			}
		}
	}
}
