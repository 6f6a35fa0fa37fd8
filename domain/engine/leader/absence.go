package leader

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
)

// The commands that take over, by their names as instances. They send no heartbeats.
const (
	ByAcceptRollback = "accept-rollback"
	ByStoreCopy      = "store-copy"
)

func isCommand(instance string) bool { return instance == ByAcceptRollback || instance == ByStoreCopy }

// CheckAbsent returns an error if a service leads on a shared ledger. It is for commands that would supersede that leader. If the
// last leader hasn't resigned, it calls onWait with that leader's name, requests heartbeats, and listens for up to a lease.
func CheckAbsent(
	ctx context.Context, store eventstore.Store, who journal.Identity, clock journal.Clock, lease time.Duration, onWait func(leader string),
) error {
	first, err := readHeartbeat(ctx, store, who.Site.Agent)
	if err != nil {
		return fmt.Errorf("find the leader: %w", err)
	}

	if lease == 0 || first.epoch == 0 || first.resigned || isCommand(first.instance) {
		return nil
	}

	onWait(first.instance)
	if err := appendRequest(ctx, store, who, clock, first); err != nil {
		return fmt.Errorf("request heartbeats from %s: %w", first.instance, err)
	}

	const checks = 20
	for range checks {
		if err := clock.Wait(ctx, lease/checks); err != nil {
			return err
		}

		switch now, err := readHeartbeat(ctx, store, who.Site.Agent); {
		case err != nil:
			return fmt.Errorf("listen for heartbeats: %w", err)
		case now.resigned:
			return nil
		case now != first:
			return &RunningError{Instance: now.instance}
		}
	}
	return nil
}

// A RunningError says that a service is leading on the ledger.
type RunningError struct{ Instance string }

func (e *RunningError) Error() string {
	return fmt.Sprintf("instance %q is running, and leads on this ledger", e.Instance)
}
