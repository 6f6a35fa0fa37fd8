package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/highwater"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/projections"
)

type copyFlags struct {
	config, to string
	yes        bool
}

// A copyResult is the output of store copy.
type copyResult struct {
	Ledger  string `json:"ledger"`
	To      string `json:"to"`    // the target's name in cursors
	Place   string `json:"place"` // its folder or address
	Events  uint64 `json:"events"`
	Streams uint64 `json:"streams"`
	Copied  uint64 `json:"copied"` // by this run
	Broken  uint64 `json:"broken"` // streams whose chain was already broken
}

func newStoreCopyCmd(a *app) *cobra.Command {
	var f copyFlags
	cmd := &cobra.Command{
		Use:   "copy",
		Short: "Move the ledger to another store",
		Long: `Copies the ledger from the store of one configuration to that of another: from a folder to
EventStoreDB, or back. Then it compares all events, checks every chain at the target, and closes
the source, so that no service can use it. The next service rebuilds its views, and leads at once.

The target is an empty database, a folder that doesn't exist yet, or what an interrupted copy has
left. Anything else is refused, and so is a source that is an old copy. Stop the services first:
the command refuses while one leads, and listens for up to a lease if the last leader has crashed.
Cursors and checkpoints of the old store are invalid in the new one, so followers have to start
from the beginning. No service can use a new target until this command has finished.`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.copyStore(cmd.Context(), f) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.config, "config", config.DefaultPath(),
		"configuration of the current store; $"+config.PathVariable+" changes the default")
	fl.StringVar(&f.to, "to", "", "configuration with the new place of the ledger (required)")
	fl.BoolVar(&f.yes, "yes", false, "do not ask")
	return cmd
}

func (a *app) copyStore(ctx context.Context, f copyFlags) (err error) {
	if f.to == "" {
		return console.Usagef("--to is required: the configuration that names the new store")
	}

	from, err := config.Load(f.config, nil)
	if err != nil {
		return err
	}
	to, err := config.Load(f.to, os.Environ())
	if err != nil {
		return err
	}

	if from.Agent != to.Agent {
		return console.Usagef("agent: %s is %q and %s is %q: "+
			"the agent's name is part of every audience and can't change", f.config, from.Agent, f.to, to.Agent)
	}
	old, other := files.Stat(from.Store.Embedded.Path), files.Stat(to.Store.Embedded.Path)
	if old != nil && other != nil && os.SameFile(old, other) {
		return sameStore(f)
	}
	if old != nil && !to.Store.Remote() && isInside(to.Store.Embedded.Path, old) {
		return console.Usagef("%s: store.embedded.path: %s is inside the present ledger's folder: name a folder outside it",
			f.to, to.Store.Embedded.Path)
	}

	source, err := ledger.Open(ctx, from, slog.New(slog.DiscardHandler))
	if err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	defer func() { err = errors.Join(err, source.Close()) }()

	err = a.moveLedger(ctx, f, source, from, to)
	if err != nil && ctx.Err() != nil {
		return errors.New("interrupted: repeat this command to finish the move")
	}
	return err
}

// isInside reports whether a path, which may not exist, is below a folder.
func isInside(path string, folder fs.FileInfo) bool {
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path, _ = filepath.Abs(resolved) // without a working directory, no relative path resolves
	}
	parent := filepath.Dir(path)
	return parent != path && (os.SameFile(files.Stat(parent), folder) || isInside(parent, folder))
}

// moveLedger checks both stores and asks the operator before it writes to either, or to a high-water mark.
func (a *app) moveLedger(ctx context.Context, f copyFlags, source *ledger.Ledger, from, to *config.Config) (err error) {
	log := slog.New(slog.DiscardHandler)
	target, err := ledger.FindTarget(ctx, to, log)
	if err != nil {
		return fmt.Errorf("the target: %w", err)
	}
	defer func() {
		if target != nil {
			err = errors.Join(err, target.Close())
		}
	}()

	if target != nil && source.StoreName == target.StoreName && source.Embedded == nil {
		return sameStore(f)
	}
	if err := checkMove(ctx, source, target, from, to); err != nil {
		return err
	}

	// A closed store doesn't record which folder its ledger has moved to.
	_, closed := leader.ReadProvenance(ctx, source)
	if closed != nil && target == nil {
		console.PrintWarnings(a.Err, []string{"this ledger has already moved to a folder. " +
			"Only go on if that folder is lost, because two usable copies could run a writ twice"})
	}

	question := fmt.Sprintf("Move ledger %s to %s, and close the store that it is in now?", source.LedgerID(), to.Store.Place())
	if err := a.ConfirmOrExit(ctx, f.yes, question, "Nothing was changed."); err != nil {
		return err
	}

	if _, hasMoved := errors.AsType[*leader.ClosedError](closed); !hasMoved {
		if err := a.checkNoLeader(ctx, source, from, leader.ByStoreCopy, "Stop the services, and repeat this command"); err != nil {
			return err
		}
	}

	if target == nil {
		if target, err = ledger.CreateTarget(ctx, to, source.LedgerID(), log); err != nil {
			return fmt.Errorf("the target: %w", err)
		}
	}
	report, err := ledger.Move(ctx, from.Agent, source, target, a.copyProgress())
	if err != nil {
		return err
	}
	if err := finishMove(ctx, target, to); err != nil {
		return fmt.Errorf("the source is closed, but the move isn't finished. Stop the service, and repeat this command: %w", err)
	}

	return a.showCopy(f, copyResult{
		Ledger: string(source.LedgerID()), To: target.StoreName, Place: to.Store.Place(),
		Events: report.Events, Streams: report.Streams, Copied: report.Copied, Broken: report.Broken,
	})
}

// checkNoLeader refuses a command that would halt a running service. An embedded ledger's lock does that, but a database has none.
func (a *app) checkNoLeader(ctx context.Context, store *ledger.Ledger, c *config.Config, command, advice string) error {
	who := journal.Identity{Site: gate.Site{Agent: c.Agent}, Instance: command}
	lease := c.Store.LeaderLease()

	err := leader.CheckAbsent(ctx, store, who, clock.System{}, lease, func(name string) {
		a.Say("Instance %q led last, and hasn't resigned. Listening for its heartbeats for up to %s.", name, lease)
	})
	if _, isRunning := errors.AsType[*leader.RunningError](err); isRunning {
		return fmt.Errorf("%w. %s", err, advice)
	}
	return err
}

// finishMove prepares a complete target for a service. Finish comes last, so that after a crash no service finds the source's mark
// or views, whose positions are invalid in the target.
func finishMove(ctx context.Context, target *ledger.Ledger, to *config.Config) error {
	if err := ledger.MarkEnd(ctx, target, to.Store.HighWater); err != nil {
		return fmt.Errorf("write the high-water mark: %w", err)
	}

	if files.Stat(to.Store.Views) != nil {
		if err := service.ClearViews(ctx, to.Store.Views, service.ViewNames); err != nil {
			return fmt.Errorf("clear the views: %w", err)
		}
	}
	return target.Finish(ctx)
}

func (a *app) showCopy(f copyFlags, done copyResult) error {
	return a.Show(done, func(w io.Writer) {
		fmt.Fprintf(w, "Ledger %s is in %s now: %d events in %d streams, compared one by one, every chain checked.\n", done.Ledger,
			done.Place, done.Events, done.Streams)
		if done.Broken > 0 {
			fmt.Fprintf(w, "%s a broken chain, here as there. writ audit verify says which.\n",
				console.Count(int(done.Broken), "stream has", "streams have"))
		}
		fmt.Fprintf(w, "The old store is closed. Next: writ serve --config %s\n", files.ShellQuote(f.to))
	})
}

// checkMove returns the reason to refuse a move. target is nil if it has yet to be created.
func checkMove(ctx context.Context, source, target *ledger.Ledger, from, to *config.Config) error {
	if err := checkSourceIsNewest(ctx, source, from); err != nil {
		return fmt.Errorf("the source: %w", err)
	}
	if err := checkTargetHasNotAdvanced(ctx, source, to); err != nil {
		return fmt.Errorf("the source: %w", err)
	}

	// The mark is only written after the source is closed, which is too late to refuse.
	folder := filepath.Dir(to.Store.HighWater)
	if files.Missing(folder) {
		return fmt.Errorf("the target: store.high_water: there is no folder %s: create it, or mount its disk", folder)
	}
	if err := files.CheckWritable(folder); err != nil {
		return fmt.Errorf("the target: store.high_water: %w", err)
	}

	return ledger.CheckTarget(ctx, source, target, to)
}

// checkSourceIsNewest rejects an old copy of the ledger. The move replaces the high-water mark and clears the views, so they
// could not reveal it later. The host's tokens still do.
func checkSourceIsNewest(ctx context.Context, source *ledger.Ledger, c *config.Config) error {
	_, err := leader.ReadProvenance(ctx, source)
	if _, closed := errors.AsType[*leader.ClosedError](err); closed {
		return nil // the run that closed it has checked it, and may have replaced the mark
	}
	if err != nil {
		return err
	}
	detection := leader.Detection{HighWater: highwater.At(c.Store.HighWater), Shared: c.Store.Remote()}
	if err := leader.CheckMark(ctx, source, detection); err != nil {
		return err
	}
	if files.Stat(c.Store.Views) == nil {
		return nil
	}
	_, err = service.UnfinishedOps(ctx, source, c.Store.Views) // compares a view with the ledger
	if refused, ok := errors.AsType[*projections.RefusedError](err); ok && refused.OldLedger {
		return fmt.Errorf("%w. Put the newest copy back; or, if there is none, run writ store accept-rollback", err)
	}
	return nil // views that can't be read prove nothing
}

// checkTargetHasNotAdvanced rejects a source that lacks the event in the target's high-water mark. The new store may be lost or
// rolled back, and a repeated move would replace the high-water mark that reveals it.
func checkTargetHasNotAdvanced(ctx context.Context, source *ledger.Ledger, to *config.Config) error {
	mark, marked, err := highwater.At(to.Store.HighWater).Seen(ctx)
	if err != nil {
		return fmt.Errorf("read the high-water mark: %w", err)
	}
	if !marked || mark.Ledger != source.LedgerID() || mark.Position == 0 {
		return nil
	}
	// Positions differ between stores, but the ids of events don't.
	for e, err := range source.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil || e.ID == mark.Event {
			return err
		}
	}
	return fmt.Errorf("it is an old copy: the high-water mark %s shows that the ledger has had more events since it moved. "+
		"Use the new store, or its backup. If both are lost, delete the mark, repeat this command, "+
		"and run writ store accept-rollback", to.Store.HighWater)
}

func sameStore(f copyFlags) error {
	return console.Usagef("%s and %s name the same store: --to is for a configuration of the new one", f.config, f.to)
}

// copyProgress shows the progress on a terminal.
func (a *app) copyProgress() func(eventstore.CopyProgress) {
	if a.JSON || !console.IsColoured(a.Err) {
		return nil
	}
	return func(p eventstore.CopyProgress) { fmt.Fprintf(a.Err, "\r%s: %d events", p.Phase, p.Events) }
}
