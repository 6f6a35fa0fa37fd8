package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// changes writes the record of changes that passed the gateway, which may be empty.
type changes func(context.Context, io.Writer) error

// changesSuffix follows the name of a ledger or export in the name of its record of changes.
const changesSuffix = "-changes"

// changesBeside reads the folder that a service uses by default, and says so: serve.proxmox_changes may name another one.
func (a *app) changesBeside(ledger string) changes {
	folder := filepath.Clean(ledger) + changesSuffix
	return func(ctx context.Context, w io.Writer) error {
		say := a.Out
		if a.JSON {
			say = a.Err
		}
		if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
			fmt.Fprintf(say, "Changes that passed the gateway are left out: there is no %s. If serve.proxmox_changes names another folder, link it there.\n", folder)
			return nil
		}
		fmt.Fprintf(say, "Changes that passed the gateway are from %s.\n", folder)
		return changefiles.At(folder).Copy(ctx, w)
	}
}

// exportChanges writes the changes that passed the gateway, if there are any. It replaces what an interrupted export has left.
func exportChanges(ctx context.Context, from changes, out string) error {
	f, err := os.OpenFile(out, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // the person names the file
	if err != nil {
		return files.Error("write", out, err)
	}
	err = from(ctx, f)
	if err == nil {
		err = f.Sync()
	}
	info, unknown := f.Stat()
	if err = errors.Join(err, unknown, f.Close()); err != nil {
		return fmt.Errorf("export the changes that passed the gateway: %w; the same command resumes", err)
	}
	if info.Size() == 0 {
		return os.Remove(out)
	}
	return nil
}
