package ops

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

func newAuditSealCmd(a *app) *cobra.Command {
	var f auditFlags
	cmd := &cobra.Command{
		Use:   "seal",
		Short: "Print the ledger's current seal",
		Long: `Prints one line that sums up all events so far. Given that line, writ audit verify --seals finds
out whether any of them was removed or changed since.

A seal only helps if it is kept where the administrators of writ can't change it. The service sends
seals to collectors, and one a day to each recipient with "of: [seal]".`,
		Args: console.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.auditSeal(cmd, &f) },
	}
	f.register(cmd)
	return cmd
}

func (a *app) auditSeal(cmd *cobra.Command, f *auditFlags) (err error) {
	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, src.close()) }()
	m := a.NewProgressMeter("read")
	s, err := audit.SealOf(cmd.Context(), src.source, func(p audit.Progress) { m.Show(console.Progress(p)) })
	m.End()
	if err != nil {
		return err
	}
	return a.Show(struct {
		seal.Seal

		Line string `json:"seal"`
	}{s, s.String()}, func(w io.Writer) { fmt.Fprintln(w, s) })
}
