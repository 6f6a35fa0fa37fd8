package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/projections/audit"
)

// changes writes the record of changes that passed the gateway, which may be empty.
type changes = func(context.Context, io.Writer) error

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
			fmt.Fprintf(say, "Changes that passed the gateway are left out: there is no %s. "+
				"If serve.proxmox_changes names another folder, link it there.\n", folder)
			return nil
		}
		fmt.Fprintf(say, "Changes that passed the gateway are from %s.\n", folder)
		return changefiles.At(folder).Copy(ctx, w)
	}
}

// otherChanges returns the records that --changes names.
func (f *evidenceFlags) otherChanges() (all []audit.ChangeFile, err error) {
	for _, path := range f.changes {
		write, err := changesAt(path)
		if err != nil {
			return nil, fmt.Errorf("--changes: %w", err)
		}
		all = append(all, audit.ChangeFile{Name: path, Write: write})
	}
	return all, nil
}

// changesAt returns the changes in a file or folder. It rejects other files before the audit, which can take long.
func changesAt(path string) (changes, error) {
	if info := files.Stat(path); info != nil && info.IsDir() {
		if days, _ := fs.Glob(os.DirFS(path), "????-??-??*.jsonl"); len(days) == 0 {
			return nil, fmt.Errorf("the folder %s has no readable changes, in files such as 2026-10-01.jsonl", path)
		}
		return changefiles.At(path).Copy, nil
	}
	file, err := os.Open(path) //nolint:gosec // the auditor names the file
	if err != nil {
		return nil, files.Error("read", path, err)
	}
	defer file.Close()
	written, err := audit.AsWritten(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	const beginning = `{"kind":`
	first := make([]byte, len(beginning))
	if _, err := io.ReadFull(written, first); err != nil || string(first) != beginning {
		return nil, fmt.Errorf("%s is no record of changes: writ audit export --out FILE writes them to FILE%s",
			path, changesSuffix)
	}
	return func(_ context.Context, w io.Writer) error { return copyFile(w, path) }, nil
}

func copyFile(w io.Writer, path string) error {
	file, err := os.Open(path) //nolint:gosec // the auditor names the file
	if err != nil {
		return err
	}
	defer file.Close()
	written, err := audit.AsWritten(file)
	if err == nil {
		_, err = io.Copy(w, written)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// changesOfExport returns the changes in the file beside an export, if there is one. People may have packed either file, or both. It
// rejects a form that can't be read before the audit, which can take long.
func changesOfExport(export string) (changes, error) {
	unpacked := strings.TrimSuffix(export, ".gz") + changesSuffix
	for _, path := range []string{export + changesSuffix, unpacked, unpacked + ".gz"} {
		if export == "-" || files.Missing(path) {
			continue
		}
		write := func(_ context.Context, w io.Writer) error { return copyFile(w, path) }
		if file, err := os.Open(path); err == nil { //nolint:gosec // the auditor names the file
			_, err = audit.AsWritten(file)
			_ = file.Close() // it was only read
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
		}
		return write, nil
	}
	return func(context.Context, io.Writer) error { return nil }, nil
}

// exportChanges writes the changes that passed the gateway, if there are any. It replaces what an interrupted export has left.
func exportChanges(ctx context.Context, from changes, out string) error {
	err := durable.Replace(out, func(f *os.File) error {
		if err := from(ctx, f); err != nil {
			return err
		}
		if info, err := f.Stat(); err != nil || info.Size() > 0 {
			return err
		}
		return errNoChanges
	})
	if errors.Is(err, errNoChanges) {
		err = durable.Remove(out)
	}
	if err != nil {
		return fmt.Errorf("export the changes that passed the gateway: %w; the same command resumes", err)
	}
	return nil
}

var errNoChanges = errors.New("no change has passed the gateway")
