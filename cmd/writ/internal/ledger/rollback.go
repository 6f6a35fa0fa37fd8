package ledger

import (
	"context"
	"crypto/rand"
	"encoding/hex"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// LostAttempts is UnknownAttempts without those that people have accepted as lost before.
func LostAttempts(ctx context.Context, l *Ledger, was leader.Provenance, host *proxmox.Host) ([]string, error) {
	return UnknownAttempts(ctx, l, func(known func(string) bool) ([]string, error) {
		return host.ForeignAttempts(ctx, func(c string) bool {
			_, accepted := was.Accepted[c]
			return accepted || known(c)
		})
	})
}

// AcceptRollback records that an old copy of the ledger is the valid one, and returns its new audience.
func AcceptRollback(ctx context.Context, l *Ledger, c *config.Config, reason string, lost []string) (string, error) {
	var id [8]byte
	_, _ = rand.Read(id[:])
	accepted := op.RollbackAccepted{
		Audience: hex.EncodeToString(id[:]), At: clock.System{}.Now(), By: console.UserName(), Reason: reason, Attempts: lost,
	}
	if err := journal.RecordFork(ctx, l, journal.Forked{History: accepted.Audience, At: accepted.At}); err != nil {
		return "", err
	}
	return c.Agent + "/" + accepted.Audience, files.SameOwner(c.Store.HighWater, func() error {
		return leader.AcceptRollback(ctx, l, highwater.At(c.Store.HighWater), c.Agent, accepted)
	})
}
