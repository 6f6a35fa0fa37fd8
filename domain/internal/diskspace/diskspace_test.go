package diskspace_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/writ-pve/writ/domain/internal/diskspace"
	"github.com/writ-pve/writ/domain/op"
)

type shortageError struct{ leavesRoom bool }

func (e shortageError) Error() string            { return "short of room" }
func (e shortageError) LeavesRoomToDelete() bool { return e.leavesRoom }

func TestOnlyDeletionsPassAShortageThatLeavesRoom(t *testing.T) {
	for class, makesRoom := range map[op.Class]bool{
		op.BackupDelete: true, op.VolumeDelete: true, op.GuestDestroy: false, op.SnapshotDelete: false, "": false,
	} {
		mild := fmt.Errorf("wrapped: %w", shortageError{leavesRoom: true})
		if err := diskspace.ForClass(class, mild); (err == nil) != makesRoom {
			t.Errorf("class %q with room to delete: got %v", class, err)
		}

		for _, want := range []error{nil, shortageError{}, errors.New("the free space is unknown")} {
			if got := diskspace.ForClass(class, want); !errors.Is(got, want) {
				t.Errorf("class %q: got %v, want %v", class, got, want)
			}
		}
	}
}
