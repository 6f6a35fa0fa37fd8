package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/cmd/writ/internal/pvehost"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/restore"
)

type acceptFlags struct {
	config, reason string
	yes            bool
}

func newAcceptRollbackCmd(a *app) *cobra.Command {
	var f acceptFlags
	cmd := &cobra.Command{
		Use:   "accept-rollback",
		Short: "Accept an older copy of the ledger as the valid one",
		Long: `If the newest copy of the ledger is lost and was replaced with an older one, such as a backup or a
machine that was rolled back, the service launches nothing: writs may have run that this copy
doesn't know.

This command records that people accept the copy as valid. The ledger gets a new audience, so all
existing writs are void and nothing can run twice. What is still wanted needs new writs. Attempts
that only the host remembers are recorded. Keeps, a freeze and a stricter policy stay in force if
the host has their traces. The read models are deleted and rebuilt at the next start.

First stop the service, and make sure that no other copy of the ledger is in use. With a database,
the command refuses while an instance leads. Finding that out can take one lease.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.acceptRollback(cmd.Context(), f) },
	}
	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.reason, "reason", "", "what happened, for the record (required)")
	fl.BoolVar(&f.yes, "yes", false, "do not ask")
	return cmd
}

const adviceBesideLeader = "If the rollback was already accepted there, don't accept it again: " +
	"delete what store.high_water and store.views point to on this machine. Otherwise stop all instances, and repeat this command"

// An acceptRollbackResult is the output of store accept-rollback.
type acceptRollbackResult struct {
	Ledger   string   `json:"ledger"`
	Was      string   `json:"was"`      // the audience until now
	Audience string   `json:"audience"` // from now on
	Attempts []string `json:"attempts"` // that the host remembers, and this copy does not
}

func (a *app) acceptRollback(ctx context.Context, f acceptFlags) (err error) {
	if strings.TrimSpace(f.reason) == "" {
		return console.Usagef("--reason is required: what happened, for the record")
	}
	c, err := config.Load(f.config, os.Environ())
	if err != nil {
		return err
	}

	log := slog.New(slog.DiscardHandler)
	store, err := ledger.Open(ctx, c, log)
	unfinished := ledger.IsUnfinished(err)
	if unfinished {
		console.PrintWarnings(a.Err, []string{"this store is an unfinished copy. If its source still exists, repeat writ store copy instead"})
		store, err = ledger.OpenUnfinished(ctx, c, log)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	was, err := leader.ReadProvenance(ctx, store)
	if err != nil {
		return err
	}

	checkNoTakeover, err := watchTakeovers(ctx, store, c.Agent)
	if err != nil {
		return err
	}
	if !unfinished { // no service can use an unfinished copy
		if err := a.checkNoLeader(ctx, store, c, leader.ByAcceptRollback, adviceBesideLeader); err != nil {
			return err
		}
	}

	host, err := pvehost.Open(c, log)
	if err != nil {
		return err
	}
	defer host.Close()

	a.Say("Comparing the ledger with Proxmox VE.")
	since, err := ledger.CompareWithHost(ctx, store, host, nil)
	if err != nil {
		return fmt.Errorf("without the host's answer another copy may still be in use: %w",
			pvehost.Flags{Config: f.config}.Explain(err))
	}

	done := acceptRollbackResult{Ledger: string(store.LedgerID()), Was: c.Agent + "/" + was.Audience, Attempts: since.Attempts}
	fmt.Fprintf(a.Err, "Ledger %s, audience %s.\nThe host remembers %s that this copy doesn't know.\n"+
		"All writs that were signed for this audience become void.\n",
		done.Ledger, done.Was, console.Count(len(since.Attempts), "attempt", "attempts"))
	for _, g := range since.KeptSince {
		a.Say("Guest %d was kept after this copy was made, and stays kept.", g.VMID)
	}
	console.PrintWarnings(a.Err, since.Warnings())
	if err := a.ConfirmOrExit(ctx, f.yes, "Accept this copy as the valid one?", "Nothing was changed."); err != nil {
		return err
	}

	if err := checkNoTakeover(); err != nil { // the question may have been open for a long time
		return err
	}
	if done.Audience, err = a.acceptCopy(ctx, store, c, f.reason, since, unfinished); err != nil {
		return err
	}

	return a.Show(done, func(w io.Writer) {
		fmt.Fprintf(w, "This copy counts from now on. Its audience is %s.\nWrits that were signed for %s are void.\n\n"+
			"Next: start the service, and sign again what is still wanted. "+
			"With --config, writ sign asks the service for its audience;\n"+
			"without --config, give --audience %s\n", done.Audience, done.Was, done.Audience)
		fmt.Fprintln(w, "\n"+ledger.TellSubscribers)
	})
}

// watchTakeovers returns a check that fails once an instance has taken over since this call. Unlike checkNoLeader, it needn't wait for
// heartbeats.
func watchTakeovers(ctx context.Context, store eventstore.Store, agent string) (check func() error, _ error) {
	takeovers := journal.NewAppender(store, op.AgentStream(agent))
	before, _, err := takeovers.Head(ctx)
	if err != nil {
		return nil, fmt.Errorf("find the leader: %w", err)
	}

	return func() error {
		switch now, _, err := takeovers.Head(ctx); {
		case err != nil:
			return fmt.Errorf("find the leader: %w", err)
		case now.ID != before.ID:
			return errors.New("another instance has taken over meanwhile, so nothing was changed. " + adviceBesideLeader)
		}
		return nil
	}, nil
}

// acceptCopy makes a copy the valid one, and returns its new audience. It can be repeated after each step.
func (a *app) acceptCopy(
	ctx context.Context, store *ledger.Ledger, c *config.Config, reason string, since restore.Comparison, unfinished bool,
) (audience string, _ error) {
	if err := checkViewsAreFree(ctx, c.Store.Views); err != nil {
		return "", err
	}

	warnings, err := policychange.RestoreVetoes(c.Policy.Path, since, a.Now())
	if err != nil {
		return "", err
	}
	console.PrintWarnings(a.Err, warnings)

	if err := ledger.RevokeTokensOfRemoved(ctx, store, c, since, a.Now()); err != nil {
		return "", err
	}
	if warnings, err = instances.RevokeAgain(c, since); err != nil {
		return "", err
	}
	console.PrintWarnings(a.Err, warnings)

	if unfinished {
		if err := notice.SkipToEnd(ctx, store, clock.System{}); err != nil {
			return "", err
		}
	}
	if audience, err = ledger.AcceptRollback(ctx, store, c, reason, since); err != nil {
		return "", fmt.Errorf("earlier writs may still be valid, so repeat this command: %w", err)
	}

	// Until the earlier writs were void, only the views or the copy's being unfinished may have kept a service from running them.
	if err := service.DeleteViews(c.Store.Views); err != nil {
		return "", fmt.Errorf("earlier writs are void, but the views are still there, so repeat this command: %w", err)
	}
	if err := store.Finish(ctx); err != nil {
		return "", fmt.Errorf("the copy may still count as unfinished, so repeat this command: %w", err)
	}
	return audience, nil
}

// checkViewsAreFree returns an error if a service holds the views, or if the folder holds something else. A ledger in a database
// has no lock that would reveal the service.
func checkViewsAreFree(ctx context.Context, dir string) error {
	if files.Missing(dir) {
		return nil
	}
	return service.ClearViews(ctx, dir, nil) // it only opens them
}
