package ops

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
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
  writ audit why ID --export FILE     explain one operation, or what became of a guest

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

	if f.store != "" {
		s, err := ledger.OpenWhole(f.store)
		if err != nil {
			return nil, err
		}
		return &auditSource{source: audit.NewStoreReader(s), close: s.Close, changes: a.changesBeside(f.store)}, nil
	}

	x, err := f.service.OpenExport(ctx, f.export, a.In)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("%w. Without a service: --store DIR or --export FILE", err)
	case err != nil:
		return nil, err
	case x.Service != nil:
		return &auditSource{source: x, close: x.Close, changes: x.Service.ExportChanges}, nil
	}

	beside, err := changesOfExport(f.export)
	if err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return &auditSource{source: x, close: x.Close, changes: beside}, nil
}
