package ops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/projections/audit"
)

const auditLong = `Replays a ledger and checks every event, chain hash, transition, signature and decision, without
trusting the service. docs/audit.md also shows how to check an operation by hand, with ssh-keygen,
jq and sha256sum.

  writ audit verify                   check the running service's ledger, or
  writ audit verify --store DIR       a ledger's folder, or
  writ audit verify --export FILE     an export
  writ audit report --out FOLDER      write the report for a period or a guest
  writ audit seal                     print the line that reveals later changes of the ledger
  writ audit export --out FILE        export the service's ledger, or with --store a folder
  writ audit why ID --export FILE     explain one operation

Only one program can open a folder: while the service runs, use an export or a backup. Opening a
folder may change files in it, so use a copy if every byte matters.`

func newAuditCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "audit", Short: "Check or export the ledger, or report on its operations", Long: auditLong,
	}
	cmd.AddCommand(newAuditVerifyCmd(a), newAuditReportCmd(a), newAuditSealCmd(a), newAuditExportCmd(a), newAuditWhyCmd(a))
	return cmd
}

// auditFlags name the ledger to audit.
type auditFlags struct {
	store, export string
	service       apiclient.Flags
}

func (f *auditFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.store, "store", "", "folder of a ledger that no service holds")
	cmd.Flags().StringVar(&f.export, "export", "", "file that writ audit export wrote; - is standard input")
	f.service.Register(cmd)
}

// An auditSource is an open ledger or export.
type auditSource struct {
	source  audit.Reader // not wrapped, because a store has faster ways to read
	close   func() error
	changes changes
}

func (f *auditFlags) open(ctx context.Context, a *app, cmd *cobra.Command) (*auditSource, error) {
	sources := []string{"store", "export", "url"}
	if err := errors.Join(console.OneOf(cmd, sources...), console.NotEmpty(cmd, sources...)); err != nil {
		return nil, err
	}
	switch {
	case f.store != "":
		s, err := ledger.OpenWhole(f.store)
		if err != nil {
			return nil, err
		}
		return &auditSource{source: audit.NewStoreReader(s), close: s.Close, changes: a.changesBeside(f.store)}, nil
	case f.export != "":
		return f.openExport(ctx, a)
	}
	src, err := f.openService(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) {
		err = fmt.Errorf("%w. Without a service: --store DIR or --export FILE", err)
	}
	return src, err
}

func (f *auditFlags) openExport(ctx context.Context, a *app) (*auditSource, error) {
	if f.export == "-" {
		src, err := audit.OpenExport(interruptible(ctx, a.In), 0)
		if err != nil {
			return nil, err
		}
		return &auditSource{
			source:  src,
			close:   func() error { return nil },
			changes: func(context.Context, io.Writer) error { return nil },
		}, nil
	}
	file, err := os.Open(f.export)
	if err != nil {
		return nil, files.Error("read", f.export, err)
	}
	size := int64(0)
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
		size = info.Size()
	}
	src, err := audit.OpenExport(interruptible(ctx, file), size)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.export, err), file.Close())
	}
	return &auditSource{source: src, close: file.Close, changes: func(_ context.Context, w io.Writer) error {
		if files.Missing(f.export + changesSuffix) {
			return nil
		}
		return copyFile(w, f.export+changesSuffix)
	}}, nil
}

// interruptible returns a reader that ends with ctx, even if r blocks.
func interruptible(ctx context.Context, r io.Reader) io.Reader {
	out, in := io.Pipe()
	go func() {
		_, err := io.Copy(in, r)
		_ = in.CloseWithError(err) // never fails
	}()
	context.AfterFunc(ctx, func() { _ = in.CloseWithError(console.ErrInterrupted) })
	return out
}

// openService streams the export of a running service.
func (f *auditFlags) openService(ctx context.Context) (*auditSource, error) {
	c, err := f.service.Open()
	if err != nil {
		return nil, err
	}
	resp, err := c.Export(ctx, http.MethodGet, "")
	if err != nil {
		return nil, err
	}
	src, err := audit.OpenExport(resp.Body, resp.ContentLength)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", c.Base, err), resp.Body.Close())
	}
	return &auditSource{source: src, close: resp.Body.Close, changes: c.ExportChanges}, nil
}
