package ops

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/durable"
	"github.com/writ-pve/writ/projections/audit"
)

func newAuditExportCmd(a *app) *cobra.Command {
	var (
		store, out string
		service    apiclient.Flags
	)
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write a ledger as lines of JSON that can be checked anywhere",
		Long: `Exports a ledger as lines of JSON: one event per line with its exact bytes in base64, and at the
end a manifest with counts and digests. writ audit verify --export needs nothing else.

It exports the ledger of the running service, which needs a token with the scope backup, or with
--store a folder that no service uses.

The export is written to FILE.part and renamed to FILE when it is complete. After an interruption
the same command resumes. If changes that passed the gateway are on record, they are in
FILE-changes, and writ audit verify --export FILE checks them as well.

An export contains complete writs, including those that can still be submitted. Protect it like
the ledger.`,
		Args: checkExportArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := errors.Join(console.OneOf(cmd, "store", "url"), console.NotEmpty(cmd, "store", "url")); err != nil {
				return err
			}
			if out == "" {
				return console.Usagef("--out is required: the file to write, or - for standard output")
			}

			from, err := a.openExportSource(cmd.Context(), store, service)
			if errors.Is(err, syscall.ECONNREFUSED) {
				err = fmt.Errorf("%w. Without a service: --store DIR", err)
			}
			if err != nil {
				return err
			}
			return errors.Join(a.auditExport(cmd.Context(), from, out), from.close())
		},
	}

	cmd.Flags().StringVar(&store, "store", "", "folder of a ledger that no service holds")
	cmd.Flags().StringVar(&out, "out", "", "file to write, which must not exist yet; - is standard output")
	service.Register(cmd)
	return cmd
}

// An exportResult is the output of audit export.
type exportResult struct {
	File     string         `json:"file"`
	Manifest audit.Manifest `json:"manifest"`
	Changes  string         `json:"changes,omitempty"` // the second file, if there is one
}

// An exportSource is a ledger to export.
type exportSource struct {
	ledger eventstore.LedgerID
	// write adds the events that x lacks.
	write   func(ctx context.Context, x *audit.Exporter, progress func(audit.Progress)) (audit.Manifest, error)
	changes changes
	close   func() error
}

func (a *app) openExportSource(ctx context.Context, folder string, service apiclient.Flags) (exportSource, error) {
	if folder != "" {
		store, err := ledger.OpenWhole(folder)
		if err != nil {
			return exportSource{}, err
		}
		write := func(ctx context.Context, x *audit.Exporter, progress func(audit.Progress)) (audit.Manifest, error) {
			return x.Export(ctx, store, progress)
		}
		return exportSource{store.LedgerID(), write, a.changesBeside(folder), store.Close}, nil
	}

	c, err := service.Open()
	if err != nil {
		return exportSource{}, err
	}

	head, err := c.Export(ctx, http.MethodHead, "")
	if err != nil {
		// A response to HEAD has no body with the reason.
		if whole, said := c.Export(ctx, http.MethodGet, ""); said != nil {
			err = said
		} else {
			_ = whole.Body.Close()
		}
		return exportSource{}, err
	}
	if err := head.Body.Close(); err != nil {
		return exportSource{}, err
	}

	place := head.Header.Get(route.LedgerHeader)
	ledger, _, ok := strings.Cut(place, ":")
	if !ok {
		return exportSource{}, fmt.Errorf("%s does not say which ledger it has: it is not writ, or an older version", c.Base)
	}

	write := func(ctx context.Context, x *audit.Exporter, progress func(audit.Progress)) (audit.Manifest, error) {
		rest, err := c.Export(ctx, http.MethodGet, fmt.Sprintf("%s:%d", place, x.From()))
		if err != nil {
			return audit.Manifest{}, err
		}
		m, err := x.Relay(rest.Body, progress)
		return m, errors.Join(err, rest.Body.Close())
	}
	return exportSource{eventstore.LedgerID(ledger), write, c.ExportChanges, func() error { return nil }}, nil
}

func (a *app) auditExport(ctx context.Context, from exportSource, out string) error {
	if out != "-" {
		taken := []string{out}
		if files.Missing(out + ".part") { // otherwise an interrupted export can have left them
			taken = append(taken, out+changesSuffix)
		}
		if err := files.CheckNew(taken...); err != nil {
			return err
		}
	}

	m := a.NewProgressMeter("written")
	defer m.End()
	progress := func(p audit.Progress) { m.Show(console.Progress(p)) }
	if out == "-" {
		w := bufio.NewWriterSize(a.Out, 1<<20)
		_, err := from.write(ctx, audit.NewExporter(w, from.ledger, eventstore.Cursor{}), progress)
		return cmp.Or(err, w.Flush())
	}

	manifest, err := exportToFile(ctx, from, out, progress, func() error {
		m.End()
		return exportChanges(ctx, from.changes, out+changesSuffix)
	})
	if err != nil {
		return err
	}

	result := exportResult{File: out, Manifest: manifest}
	if !files.Missing(out + changesSuffix) {
		result.Changes = out + changesSuffix
	}
	return a.Show(result, func(w io.Writer) {
		fmt.Fprintf(w, "%s: %d events of ledger %s, up to position %d\nsha256 of all lines but the last: %s\n",
			out, manifest.Events, manifest.Ledger, manifest.Last, manifest.SHA256)
		if result.Changes != "" {
			fmt.Fprintf(w, "%s: the changes that passed the gateway. Keep both files together\n", result.Changes)
		}
	})
}

// exportToFile writes to a temporary file, resumes an earlier attempt, and renames the file once it
// is complete and finish has succeeded.
func exportToFile(
	ctx context.Context, from exportSource, out string, progress func(audit.Progress), finish func() error,
) (manifest audit.Manifest, err error) {
	part := out + ".part"
	release, err := files.TryLock(part)
	if err != nil {
		return manifest, err
	}
	defer release() // after renaming

	f, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE, 0o600) //nolint:gosec // the person names the file
	if err != nil {
		return manifest, files.Error("write", part, err)
	}
	rest := &truncatingWriter{f: f}
	w := bufio.NewWriterSize(rest, 1<<20)
	x, good, err := continueExport(f, w, from.ledger)
	rest.from = good
	if err == nil {
		manifest, err = from.write(ctx, x, progress)
		if errors.Is(err, audit.ErrAltered) {
			// Keep nothing of it: the next run would rely on it.
			w.Reset(io.Discard)
			err = errors.Join(err, f.Truncate(good))
		}
		// The next run can resume here.
		err = cmp.Or(err, w.Flush())
		if errors.Is(err, syscall.ENOSPC) || errors.Is(err, io.ErrUnexpectedEOF) || ctx.Err() != nil {
			err = fmt.Errorf("%w; the same command resumes", err)
		}
	}
	if err == nil {
		err = f.Sync() // Move can't do that on Windows
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return manifest, fmt.Errorf("%s: %w", part, err)
	}
	if err := files.CheckNew(out); err != nil {
		return manifest, err
	}
	if err := finish(); err != nil {
		return manifest, err
	}
	return manifest, files.WriteError(out, durable.Move(part, out))
}

// A truncatingWriter truncates a file before the first write. So the file stays unchanged if the
// export can't be resumed.
type truncatingWriter struct {
	f         *os.File
	from      int64
	truncated bool
}

// Write implements io.Writer.
func (b *truncatingWriter) Write(data []byte) (int, error) {
	if !b.truncated {
		if err := b.f.Truncate(b.from); err != nil {
			return 0, err
		}
		if _, err := b.f.Seek(b.from, io.SeekStart); err != nil {
			return 0, err
		}
		b.truncated = true
	}
	return b.f.Write(data)
}

// continueExport starts or resumes an export. It returns the length of what is valid.
func continueExport(f *os.File, w io.Writer, ledger eventstore.LedgerID) (*audit.Exporter, int64, error) {
	first := make([]byte, 4096)
	n, err := f.ReadAt(first, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	if !bytes.Contains(first[:n], []byte("\n")) {
		const start = `{"writ_export":`
		if got := string(first[:n]); !strings.HasPrefix(got, start) && !strings.HasPrefix(start, got) {
			return nil, 0, errors.New("the file is not the beginning of an export, so nothing is overwritten: move it away")
		}
		// Without a complete line there is nothing to resume.
		return audit.NewExporter(w, ledger, eventstore.Cursor{}), 0, nil
	}
	x, good, err := audit.ResumeExport(f, w)
	if err == nil && x.LedgerID() != ledger {
		err = fmt.Errorf("it is an export of ledger %s, and this is ledger %s: move it away", x.LedgerID(), ledger)
	}
	return x, good, err
}

// checkExportArgs rejects arguments. It takes a single one for the file to write, unless that is a folder.
func checkExportArgs(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return console.NoArgs(cmd, args)
	}
	if info := files.Stat(args[0]); info != nil && info.IsDir() {
		return console.NoArgs(cmd, args)
	}
	return console.Usagef("%s takes no argument: to write %q, put --out before it", cmd.CommandPath(), args[0])
}
