package backup

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
	"github.com/writ-pve/writ/internal/durable"
)

// finish moves the ledger into its place, and starts the service.
func (r *restoration) finish(ctx context.Context) error {
	if err := files.GiveToOwnerOf(r.state, filepath.Base(r.work)); err != nil {
		return err
	}
	if err := r.moveChanges(); err != nil {
		return err
	}

	// Enable the units before the ledger is in place, because a restore can't be repeated after that.
	inSystemd := systemd.Runs(ctx, r.f.config)
	if inSystemd {
		if err := r.enableUnits(ctx); err != nil {
			return err
		}
	}

	err := durable.Move(r.unpacked(archive.LedgerFolder), r.conf.Store.Embedded.Path) // fails if a ledger has appeared
	if err != nil && !errors.Is(err, durable.ErrUnsynced) {
		return err
	}
	r.result.Restored = true
	r.result.Ledger = r.backup.Ledger
	r.result.MadeAt = r.backup.MadeAt

	switch {
	case err != nil:
	case inSystemd:
		err = r.startRestored(ctx)
		r.result.Running = err == nil
	case inContainer():
		r.result.Next = []string{"docker compose up -d"}
	default:
		r.result.Next = systemd.StartCommands(r.f.config)
	}

	// The report can't be made again, so it is also shown after a failure.
	return errors.Join(r.Show(r.result, r.result.text), err)
}

func (r *restoration) enableUnits(ctx context.Context) error {
	if err := systemd.Control(ctx, "enable", systemd.ServiceUnit); err != nil {
		return err
	}
	if err := systemd.EnableTrustTimer(ctx, r.f.config); err != nil {
		return err
	}
	if files.Missing(filepath.Join(filepath.Dir(r.f.config), pagecert.SourceName)) {
		return nil // there is no certificate to renew
	}
	return systemd.Control(ctx, "enable", "--now", systemd.RenewalUnit)
}

func (r *restoration) startRestored(ctx context.Context) error {
	r.Say("Starting the service.")
	if err := systemd.Control(ctx, "restart", systemd.ServiceUnit); err != nil {
		return err
	}
	client, err := apiclient.Local(r.conf)
	if err != nil {
		return err
	}
	return client.AwaitReady(ctx)
}

// inContainer reports whether this program runs in writ's own image, which has no shell.
func inContainer() bool { return files.Missing("/bin/sh") }
