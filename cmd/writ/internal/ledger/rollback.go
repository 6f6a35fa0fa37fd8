package ledger

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

// TellSubscribers is the advice of the commands that accept a rollback.
const TellSubscribers = "If programs subscribe to writ's events, see After a restore in docs/subscribers.md."

// CompareWithHost finds out what the host knows and a copy of the ledger doesn't. It calls visit for each guest, unless that is nil.
func CompareWithHost(
	ctx context.Context, l *Ledger, host *proxmox.Host, visit func(op.Guest, inventory.GuestConfig),
) (c restore.Comparison, _ error) {
	was, err := leader.ReadProvenance(ctx, l)
	if err != nil {
		return c, err
	}
	lost, err := UnknownAttempts(ctx, l, func(known func(string) bool) ([]string, error) {
		return host.ForeignAttempts(ctx, func(credential string) bool {
			_, accepted := was.Accepted[credential] // as lost, at an earlier restore
			return accepted || known(credential)
		})
	})
	if err != nil {
		return c, err
	}

	all, err := host.AllGuests(ctx)
	if err != nil {
		return c, err
	}
	slices.SortFunc(all, func(a, b inventory.Placement) int { return cmp.Compare(a.Guest.VMID, b.Guest.VMID) })
	guests := make([]restore.Guest, len(all))
	for i, p := range all {
		read, err := host.ReadConfig(ctx, p.Node, p.Guest)
		guests[i] = restore.Guest{Guest: p.Guest, Node: p.Node, Seen: host.OwnMarks(read), Unread: err}
		if visit != nil {
			visit(p.Guest, read)
		}
	}

	return restore.Compare(ctx, l, host.Entries(), guests, lost)
}

// AcceptRollback records that an old copy of the ledger is the valid one, and returns its new audience. The policy file must
// already have the vetoes that the copy lacks.
func AcceptRollback(ctx context.Context, l *Ledger, c *config.Config, reason string, since restore.Comparison) (string, error) {
	var id [8]byte
	_, _ = rand.Read(id[:])
	accepted := op.RollbackAccepted{
		Audience: hex.EncodeToString(id[:]), At: clock.System{}.Now(), By: console.UserName(), Reason: reason, Attempts: since.Attempts,
	}
	if err := journal.RecordFork(ctx, l, journal.Forked{History: accepted.Audience, At: accepted.At}); err != nil {
		return "", err
	}

	who := journal.Identity{Site: gate.Site{Agent: c.Agent}, Instance: leader.ByAcceptRollback}
	if err := l.RaiseFormat(ctx, who); err != nil {
		return "", err
	}
	if l.Embedded == nil { // this completes the raise
		if _, err := leader.TakeOver(ctx, l, who, clock.System{}); err != nil {
			return "", err
		}
	}

	if err := since.Record(ctx, l, clock.System{}, who); err != nil {
		return "", err
	}

	if since.Policy != nil { // once the file's policy is on record, no instance starts with an older file
		file, err := config.ReadPolicy(c.Policy.Path)
		if err != nil {
			return "", err
		}
		policies := engine.NewPolicyBook(l, journal.Identity{Site: who.Site, Instance: c.Instance}, clock.System{})
		if _, err := policies.Enforce(ctx, file.Document, file.Source); err != nil {
			return "", err
		}
	}

	err := leader.AcceptRollback(ctx, l, highwater.At(c.Store.HighWater), c.Agent, accepted)
	return c.Agent + "/" + accepted.Audience, err
}

// RevokeTokensOfRemoved revokes the tokens that an older copy has brought back for people who were removed since. The policy file
// must already have the vetoes that the copy lacks.
func RevokeTokensOfRemoved(ctx context.Context, l *Ledger, c *config.Config, since restore.Comparison, now time.Time) error {
	if c.TokensFile == "" || !slices.ContainsFunc(since.Retired, func(k gate.RetiredKey) bool { return k.PersonLeft }) {
		return nil
	}

	policies, err := restore.ReadPolicies(ctx, l)
	if err != nil {
		return err
	}

	removed := append(policies, gate.Loaded{At: now, Policy: config.PolicyOrNil(c.Policy.Path).Document()}).Removals()
	hasEnded := func(t config.TokenEntry) bool { return removed.End(cmp.Or(t.Owner, t.Name), t.Created) }
	if file, err := config.ReadTokens(c.TokensFile); err != nil || !slices.ContainsFunc(file.Tokens, hasEnded) {
		return err
	}
	return c.ChangeTokens(func(file *config.TokensFile) error {
		file.Tokens = slices.DeleteFunc(file.Tokens, hasEnded)
		return nil
	})
}
