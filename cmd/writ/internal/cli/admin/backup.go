package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
)

func newBackupCmd(a *app) *cobra.Command {
	var f apiclient.Flags
	var path string
	cmd := &cobra.Command{
		Use:   "backup [NAME]",
		Short: "Back up the ledger, while the service runs or not",
		Long: `Copies the complete ledger to the folder store.backups on the service's machine, then opens the
copy, reads it and compares its end with the ledger's. The running service does this (scope
backup); if it is stopped, give --config.

Never run a backup in place of an existing ledger: it doesn't know all spent nonces. To restore
one, see writ store accept-rollback --help. writ backup saves the whole installation instead.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			name := ""
			switch {
			case len(args) > 1:
				return console.Usagef("backup takes one name at most, got %d", len(args))
			case len(args) == 1:
				name = args[0]
			}
			if name != "" && !ledger.IsBackupName(name) {
				return console.Usagef("%q is not the name of a backup: lower-case letters, digits, dots and dashes", name)
			}

			made, err := a.makeBackup(cmd.Context(), path, f, name)
			if err != nil {
				return err
			}
			return a.Show(made, func(w io.Writer) {
				fmt.Fprintf(w, "Backup of ledger %s up to position %d, opened, read and compared:\n%s\n",
					made.Ledger, made.Position, made.Path)
			})
		},
	}

	f.Register(cmd)
	cmd.Flags().StringVar(&path, "config", "", "configuration file: back the ledger up without a service")
	return cmd
}

func (a *app) makeBackup(ctx context.Context, path string, f apiclient.Flags, name string) (made record.BackupMade, err error) {
	if path == "" {
		return requestBackup(ctx, f, name)
	}
	c, err := config.Load(path, os.Environ())
	if err != nil {
		return made, err
	}
	store, err := ledger.Open(ctx, c, slog.New(slog.DiscardHandler))
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return ledger.Backup(ctx, store, c.Store.Backups, name)
}

func requestBackup(ctx context.Context, f apiclient.Flags, name string) (made record.BackupMade, err error) {
	c, err := f.Open()
	if err != nil {
		return made, err
	}
	body := map[string]string{}
	if name != "" {
		body["name"] = name
	}
	err = c.Post(ctx, "/v1/store/backup", body, &made)
	return made, err
}
