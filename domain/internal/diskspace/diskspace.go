// Package diskspace decides which ops may start while the ledger's disk is short of room.
package diskspace

import (
	"errors"

	"github.com/writ-pve/writ/domain/op"
)

// A shortage is an error of a CheckSpace function that knows how much room is left.
type shortage interface {
	error
	LeavesRoomToDelete() bool
}

// ForClass returns the result of a CheckSpace function, unless ops of a class may start despite it. On a node, backups and volumes
// may share the ledger's disk, so deleting them is how people make room.
func ForClass(class op.Class, err error) error {
	makesRoom := class == op.BackupDelete || class == op.VolumeDelete
	if short, ok := errors.AsType[shortage](err); ok && makesRoom && short.LeavesRoomToDelete() {
		return nil
	}
	return err
}
