package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

// checkDisks is checkDiskSpace for readiness. It includes the views, which may be on another disk than the ledger.
func (s *Service) checkDisks(context.Context) error {
	if err := s.checkDiskSpace(); err != nil {
		return err
	}
	if stopped := s.views.stopped.Load(); stopped != nil && stopped.isDiskFull {
		return stopped
	}
	return nil
}

// checkDiskSpace fails if the disk only has room for compactions and the last events of operations.
func (s *Service) checkDiskSpace() error {
	if s.Store.Embedded == nil {
		return nil // the database monitors its disks
	}
	reserve := s.opts.Config.Limits.DiskReserve
	// This runs for each operation, so the exact need is only determined when space is short.
	if free, _, err := s.Store.Embedded.DiskSpace(); err == nil && config.ByteSize(free) >= pebblestore.MaxCompactionBytes+reserve {
		return nil
	}
	r, err := ledger.SpaceOf(s.Store.Embedded, reserve)
	if err != nil {
		return fmt.Errorf("can't determine its disk space: %w", err)
	}
	if !r.Enough() {
		return &spaceError{space: r, ledger: s.opts.Config.Store.Embedded.Path}
	}
	return nil
}

// A spaceError says that the ledger's disk has no room for new operations.
type spaceError struct {
	space  ledger.DiskSpace
	ledger string // its folder
}

// LeavesRoomToDelete reports whether deletions of backups and volumes may still start. Package domain/internal/diskspace asks for
// it. They record too little to need a compaction, and the other half of the reserve stays for the ends of running operations.
func (e *spaceError) LeavesRoomToDelete() bool { return e.space.Free >= e.space.Ends/2 }

// Error puts the advice last, because long messages lose their middle.
func (e *spaceError) Error() string {
	where := "at the host"
	if e.LeavesRoomToDelete() {
		where = "through writ"
	}
	return fmt.Sprintf("its disk has %s; the ledger is %s; enlarge the disk, or delete backups on it %s", e.space, e.ledger, where)
}
