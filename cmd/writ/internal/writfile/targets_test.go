//go:build slow || long

package writfile

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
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

func TestSignersReadThatAResetCoversWhicheverGuestIsInThePool(t *testing.T) {
	for snapshot, resets := range map[string]bool{"clean": true, "clean*": false} {
		terms := signedop.StandingOrder{
			Classes: []op.Class{op.SnapshotRollback}, On: signedop.On{Pools: []string{"s01"}},
			Only: signedop.Only{Snapshots: []string{snapshot}}, Limits: []signedop.Limit{{Ops: 1}},
		}
		var said strings.Builder
		DescribeStanding(&said, terms, time.Time{})

		for _, text := range []string{said.String(), gate.TermsText(terms)} {
			namesSnapshot := strings.Contains(text, "to snapshot "+snapshot)
			if !namesSnapshot || strings.Contains(text, "new under its number") != resets || strings.Contains(text, "writ itself") {
				t.Errorf("%s: got\n%s", snapshot, text)
			}
		}
	}
}

func TestSignersAreOnlyAdvisedUndoThatTheTermsCanHave(t *testing.T) {
	for other, advises := range map[op.Class]bool{op.GuestStop: true, op.SnapshotRollback: false} {
		var said strings.Builder
		DescribeStanding(&said, signedop.StandingOrder{Classes: []op.Class{op.GuestDestroy, other}, Limits: []signedop.Limit{{Ops: 1}}}, time.Time{})

		if strings.Contains(said.String(), "--undo") != advises || !strings.Contains(said.String(), "skip the recycle bin") {
			t.Errorf("with %s: got\n%s", other, &said)
		}
	}
}
