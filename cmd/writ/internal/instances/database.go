package instances

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
)

// This file lets commands ask about the other instances, whether or not this machine's service is running.

// databaseTimeout limits how long a command waits for the database.
const databaseTimeout = 10 * time.Second

// inDatabase calls use with the ledger, unless that is embedded, and so has no other instances.
func inDatabase(ctx context.Context, c *config.Config, use func(context.Context, eventstore.Store) error) error {
	if !c.Store.Remote() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, databaseTimeout)
	defer cancel()
	store, err := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer store.Close() //nolint:errcheck // the database has confirmed each append

	return use(ctx, store)
}

// OtherLeader returns the name of the leader on record. It is empty if there is none, or if it is the instance own.
func OtherLeader(ctx context.Context, c *config.Config, own string) (name string, _ error) {
	err := inDatabase(ctx, c, func(ctx context.Context, store eventstore.Store) (err error) {
		name, err = leader.OnRecord(ctx, store, c.Agent)
		return err
	})
	if name == own {
		return "", err
	}
	return name, err
}

// OthersRunning names the instances that are running, apart from own.
//
// The leader counts even without a recent report, because it makes none while it is alone. So a leader that
// has crashed counts until another instance takes over.
func OthersRunning(ctx context.Context, c *config.Config, own string, now time.Time) (names []string, _ error) {
	err := inDatabase(ctx, c, func(ctx context.Context, store eventstore.Store) error {
		leading, err := leader.OnRecord(ctx, store, c.Agent)
		if err != nil {
			return err
		}
		reports, err := roster{}.read(ctx, store, now)
		if err != nil {
			return err
		}

		running := slices.DeleteFunc(reports.all(), func(s sighting) bool { return !s.runs(now) })
		names = append(namesOf(running), leading)
		return nil
	})

	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || name == own })
	slices.Sort(names)
	return slices.Compact(names), err
}
