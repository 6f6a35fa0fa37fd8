package composestack

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

const volumeCheckTimeout = 5 * time.Second

// checkVolumes returns an error if the stack has a ledger without a configuration, or the reverse. That happens when a volume is
// lost, or when a process is killed between creating the two.
func (s *stack) checkVolumes(ctx context.Context) error {
	db := s.database()
	if os.Getenv("WRIT_STORE_EVENTSTOREDB_CONNECTION") != db.Connection {
		return nil // the operator has moved the ledger to another database
	}

	ctx, cancel := context.WithTimeout(ctx, volumeCheckTimeout)
	defer cancel()
	hasLedger, err := ledger.ExistsIn(ctx, db)
	isKnown := err == nil // otherwise the command itself waits for the database, or reports the error
	hasConfig := !files.Missing(config.DefaultPath())

	// Older versions of Compose can pass another project's name here, so never advise removing a volume that may hold real data.
	prefix := os.Getenv("STACK_PROJECT") + "_"
	const seeManual = "\nSee docs/containers.md#a-lost-volume"
	switch {
	case !isKnown || hasLedger == hasConfig:
		return nil
	case s.kind == simulated:
		return errors.New("the simulator's ledger or configuration is missing. To start with a new simulator, run:\n" +
			"  docker compose down\n  docker volume rm " + prefix + "simulator " + prefix + "simulator-data\n  docker compose up")
	case hasConfig:
		return errors.New("a host is set up, but the database holds no ledger. Restore the volume " + prefix + "eventstore-data." + seeManual)
	default:
		return errors.New("the database holds a ledger, but its configuration is missing. Restore the volume " + prefix + "writ." + seeManual)
	}
}
