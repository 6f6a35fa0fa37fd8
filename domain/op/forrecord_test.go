package op_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// The node's time is recorded only if its clock differs from the service's. Otherwise the observation must not be older
// than recovery assumes.
func TestForRecordOmitsNodeTime(t *testing.T) {
	began := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	for behind := -5 * time.Second; behind <= 5*time.Second; behind += 100 * time.Millisecond {
		for part := range 10 {
			looked := began.Add(time.Duration(part) * 100 * time.Millisecond)
			there := looked.Add(-behind)
			for _, answered := range []time.Duration{0, 250 * time.Millisecond, 4 * time.Second} {
				waited := answered / 2 // before the observation started
				// The adapter reads the clock after the observation, in whole seconds.
				seen := op.Observed{NodeTime: there.Add(answered).Truncate(time.Second).Add(-answered).Unix()}
				from := looked.Add(-waited)
				got := seen.ForRecord(op.Intent{}, from, looked.Add(answered)).NodeTime
				switch {
				case behind == 0 && got != 0:
					t.Errorf("looked at %s, answered after %s: clocks agree, and %d is on record", looked, answered, got)
				case got == 0 && there.Before(from.Add(-op.ClocksAgree)):
					t.Errorf("a clock that is %s behind, after a wait of %s: it is not on record, and showed %s before the look began",
						behind, waited, from.Sub(there))
				case behind < -4*time.Second-answered && got == 0:
					t.Errorf("a clock that is %s ahead is not on record", -behind)
				}
			}
		}
	}
}

func TestForRecordOmitsPID(t *testing.T) {
	guest := op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	for _, tt := range []struct {
		class        op.Class
		uptime, want int64
	}{
		{op.GuestStop, 0, 4711},
		{op.GuestStop, 300, 4711},
		{op.GuestStop, 301, 0},
		{op.SnapshotRollback, 10, 4711},
		{op.SnapshotCreate, 10, 0}, // doesn't stop the guest
		{op.BackupCreate, 10, 0},
	} {
		seen := op.Observed{Uptime: tt.uptime, PID: 4711}
		if got := seen.ForRecord(op.Intent{Class: tt.class, Target: guest}, time.Now(), time.Now()).PID; got != tt.want {
			t.Errorf("%s, running for %d s: got process %d, want %d", tt.class, tt.uptime, got, tt.want)
		}
	}
}

func TestForRecordOmitsUnclearStorages(t *testing.T) {
	clear := op.Facts{Found: true, Storages: []string{"local"}}
	if got := clear.ForRecord(); len(got.Storages) != 1 {
		t.Errorf("got %+v, want the storages", got)
	}
	clear.StoragesUnclear = "missing privilege"
	if got := clear.ForRecord(); got.Storages != nil || got.StoragesUnclear != "" || !got.Found {
		t.Errorf("got %+v, want no storages", got)
	}
}
