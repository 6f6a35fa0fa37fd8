package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/restore"
	"github.com/writ-pve/writ/internal/durable"
)

const restoreLong = `Restores writ from a file of writ backup, after its machine or disk was lost. Install writ first,
but don't run writ setup. It checks the whole file before it changes anything, never overwrites a
ledger, and asks whether the old machine is off for good.

The backup doesn't know what has run since. So everything that was signed before becomes void, open
requests are closed, and all browsers are signed out. Guests in the recycle bin stay there until
people decide again. If the old machine still works, copy its files instead, which keeps all
approvals: see Move to another machine in docs/operations.md.

Proxmox VE must be reachable. The new machine may be another node, or none: restore finds a node that
answers, and corrects the addresses in the configuration.

With a package, it enables and starts the service. If it fails or is interrupted, run it again.
With - as FILE it reads standard input.`

type restoreFlags struct {
	config, state, within string
	url, fingerprint      string
	yes                   bool
	policy                policychange.Options
}

func newRestoreCmd(a *app) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use: "restore FILE", Short: "Restore writ from a file of writ backup", Long: restoreLong,
		Example: "  sudo writ restore writ-2026-11-23-031500.tar.gz",
		Args:    console.OneArg("the file of writ backup"),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.restore(cmd.Context(), f, args[0]) },
	}
	fl := cmd.Flags()
	config.RegisterFlag(fl, &f.config)
	fl.StringVar(&f.state, "state", "", "allow writing to this folder, "+
		"if the backup has its ledger neither beside the configuration nor in a package's place")
	fl.StringVar(&f.within, "within", "", "guest of the cluster in which the service runs now, "+
		"such as qemu/100, or none (default: found by its MAC address)")
	fl.StringVar(&f.url, "url", "", "address of one node's API, if this machine is no node and can't use the backup's addresses")
	fl.StringVar(&f.fingerprint, "fingerprint", "", "SHA-256 fingerprint of that node's certificate, if the backup doesn't cover it")
	f.policy.Register(fl)
	fl.BoolVar(&f.yes, "yes", false, "confirm that the old machine is off for good, and ask nothing")
	return cmd
}

// A restoration prepares the ledger in a folder beside its place, and moves it there last. So no service ever sees a restored
// ledger that still accepts old writs or sign-ins, and a restore that was killed can simply be repeated.
type restoration struct {
	*app

	f      restoreFlags
	backup *archive.Backup
	conf   *config.Config
	places []placement
	state  string // the folder in which the ledger will be
	work   string // the folder in which it is prepared
	result restoreResult
}

var errRestoreDatabase = errors.New("the ledger is in EventStoreDB, which has its own tools for backups: " +
	"see A restored EventStoreDB in docs/incidents.md")

func (a *app) restore(ctx context.Context, f restoreFlags, name string) (err error) {
	if _, err := config.ParseWithin(f.within); f.within != "" && err != nil {
		return console.Usagef("--within: %v", err)
	}
	if f.config, err = filepath.Abs(f.config); err != nil {
		return err
	}

	present, _ := config.Load(f.config, os.Environ()) // a new machine has none
	if present != nil && present.Store.Remote() {
		return errRestoreDatabase
	}

	file, err := a.openBackup(name, filepath.Dir(f.config))
	if err != nil && files.Missing(name) {
		return fmt.Errorf("%w. This command restores writ itself, from the file of writ backup. "+
			"To take a guest out of the recycle bin, use writ keep", err)
	}
	if err != nil {
		return err
	}
	defer file.Close()

	r := &restoration{app: a, f: f}
	if r.backup, err = archive.Check(ctx, fromStart(file)); err != nil {
		return fmt.Errorf("%s: %w. Nothing was changed", name, err)
	}
	if err := r.plan(ctx, present); err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}

	release, err := r.lockWorkFolder()
	if err != nil {
		return err
	}
	defer release()
	if err := r.prepare(ctx, file); err != nil {
		return err
	}
	return r.finish(ctx)
}

// openBackup opens a file that can be read twice. Standard input is copied to a file without a name.
func (a *app) openBackup(name, folder string) (*os.File, error) {
	if name != standardStream {
		if files.Stat(filepath.Join(name, archive.ManifestName)) != nil {
			return nil, fmt.Errorf("%s is a backup that was unpacked. Name its file, or make that again: %s",
				name, archive.PackCommand(files.ShellQuote(name)))
		}
		if info := files.Stat(name); info != nil && !info.Mode().IsRegular() {
			return nil, fmt.Errorf("%s is not a file of writ backup. For a folder of writ store backup, "+
				"see A copy of the ledger alone in docs/incidents.md", name)
		}
		return os.Open(name) //nolint:gosec // the person names the file
	}

	if a.CanAsk() {
		return nil, console.Usagef("standard input is a terminal: redirect it, or name a file. With docker compose run, add -T")
	}

	for files.Missing(folder) {
		folder = filepath.Dir(folder)
	}
	f, err := os.CreateTemp(folder, ".writ-restore-*") // /tmp is small in containers
	if err != nil {
		return nil, files.Error("write in", folder, err)
	}

	if err = os.Remove(f.Name()); err == nil {
		err = archive.CheckBeginning(io.TeeReader(a.In, f)) // the wrong stream may be endless
	}
	if err == nil {
		_, err = io.Copy(f, a.In)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("standard input: %w. Nothing was changed", err), f.Close())
	}
	return f, nil
}

// checkNoLedger returns an error if a configuration has a ledger on this machine.
func checkNoLedger(ctx context.Context, c *config.Config) error {
	path := c.Store.Embedded.Path
	switch _, err := os.Lstat(path); {
	case err == nil:
		return fmt.Errorf("there is a ledger in %s, and writ restore never overwrites one: it may be newer than the backup. "+
			"If it is damaged or unused, stop the service and move that folder away", path)
	case !errors.Is(err, fs.ErrNotExist):
		return files.Error("look for", path, err)
	case serviceListens(ctx, c):
		return errors.New("the service is running: stop it first")
	}
	return nil
}

// lockWorkFolder keeps a second restore out. release removes the folder, unless another run can continue from it.
func (r *restoration) lockWorkFolder() (release func(), err error) {
	if err := r.makeState(); err != nil {
		return nil, err
	}
	if err := files.MakeFolder(r.work); err != nil {
		return nil, err
	}
	unlock, err := files.TryLock(filepath.Join(r.work, "lock"))
	if err != nil {
		return nil, fmt.Errorf("is another writ restore running? %w", err)
	}
	return func() {
		_ = r.removeUnpacked() // the next restore also does that
		if !r.hasPlacedFiles() || r.result.Restored {
			_ = durable.RemoveFolder(r.work)
		}
		unlock()
	}, nil
}

func (r *restoration) unpacked(folder string) string { return filepath.Join(r.work, folder) }

func (r *restoration) removeUnpacked() error {
	return errors.Join(durable.RemoveFolder(r.unpacked(archive.LedgerFolder)), durable.RemoveFolder(r.unpacked(archive.ChangesFolder)))
}

// prepare does everything except moving the ledger into its place.
func (r *restoration) prepare(ctx context.Context, file *os.File) (err error) {
	store, err := r.unpack(ctx, file)
	if err != nil {
		return fmt.Errorf("%w. Nothing was changed", err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := r.confirm(ctx); err != nil {
		return err
	}
	if err = r.placeFiles(); err == nil {
		err = r.adopt(ctx, store)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe ledger is not restored yet. "+
			"Fix that, and run writ restore again: it keeps your changes to %s", err, r.f.config)
	}
	return nil
}

// unpack returns the backup's ledger, once all of it has been checked.
func (r *restoration) unpack(ctx context.Context, file *os.File) (*ledger.Ledger, error) {
	if err := r.removeUnpacked(); err != nil {
		return nil, err
	}
	if free, err := pebblestore.FreeSpace(r.work); err == nil && free < uint64(r.backup.FolderBytes) {
		return nil, fmt.Errorf("the backup needs %s in %s, and %s are free",
			config.ByteSize(r.backup.FolderBytes), r.state, config.ByteSize(free))
	}
	r.Say("Unpacking and checking the ledger.")
	if _, err := archive.Unpack(ctx, fromStart(file), r.work); err != nil {
		return nil, err
	}
	store, err := ledger.OpenEmbedded(r.unpacked(archive.LedgerFolder), 0, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("the backup's ledger can't be opened: %w", err)
	}
	if err := r.checkLedger(ctx, store); err != nil {
		return nil, errors.Join(fmt.Errorf("the backup's ledger can't be used: %w", err), store.Close())
	}
	return store, nil
}

func (r *restoration) checkLedger(ctx context.Context, store *ledger.Ledger) error {
	if id := string(store.LedgerID()); id != r.backup.Ledger {
		return fmt.Errorf("it is ledger %s, and the file names %.16q", id, r.backup.Ledger)
	}
	if err := store.Embedded.Verify(ctx); err != nil {
		return err
	}
	chains, err := ledger.CheckChains(ctx, store)
	if err != nil {
		return err
	}
	if len(chains.Broken) > 0 {
		return fmt.Errorf("a hash chain is broken: %s", chains.Broken[0])
	}
	r.result.Events = chains.Events
	_, err = leader.ReadProvenance(ctx, store)
	return err
}

// backupTime returns when the backup was made, as people read it.
func backupTime(at time.Time) string { return at.Local().Format("2 Jan 2006 at 15:04 MST") }

func (r *restoration) confirm(ctx context.Context) error {
	b := r.backup
	r.Say("\nThe backup is whole. It was made on %s, on the machine %s, for the host %s.\nIt restores:\n",
		backupTime(b.MadeAt), b.Machine, r.conf.Host.Proxmox.URL)
	r.Say("  %s (%d events)", r.conf.Store.Embedded.Path, r.result.Events)
	for _, p := range r.places {
		r.Say("  %s", p.to)
	}
	r.Say("\nEverything that was signed before becomes void, and all browsers are signed out.\n" +
		"If the old machine ever runs again, it can destroy guests that you have kept here.\n")
	return r.ConfirmOrExit(ctx, r.f.yes, "Is the old machine off for good?",
		"Nothing was changed. Turn it off first, and make sure that it doesn't start at boot.")
}

// confirmOlderPolicy asks for confirmation if the policy has changed since the backup, and the newer one can't be recovered.
func (r *restoration) confirmOlderPolicy(ctx context.Context, since restore.Comparison) error {
	if !since.PolicyUnknown || r.f.yes { // the report has the same warnings
		return nil
	}
	console.PrintWarnings(r.Err, since.Warnings())
	agreed, err := r.Confirm(ctx, "Restore the older policy anyway?")
	if err == nil && !agreed {
		return errors.New("the backup's policy is out of date: look for a newer backup")
	}
	return err
}
