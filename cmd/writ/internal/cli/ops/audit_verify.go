package ops

import (
	"bytes"
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/projections/audit"
)

type auditVerifyFlags struct {
	auditFlags
	evidenceFlags

	html, today string
	limit       int
}

func newAuditVerifyCmd(a *app) *cobra.Command {
	var f auditVerifyFlags
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check a complete ledger",
		Long: `Checks every event, chain hash, transition, signature and decision of a ledger. The report lists
what is wrong and where, what can't be checked, and the operations in flight. It contains no
writs and only shortened nonces.

A ledger alone can't show that it is complete. Pass the seals that were kept elsewhere with --seals;
a shortened or rewritten record is then a finding.

With --today it also checks which past operations a policy would have allowed.

Policies aren't signed. List the policy files that you know with --known-policy; every other
policy on record is then a finding, except for the empty one that packages install.

Some findings, such as a late call, have an id. Once you have reviewed one, put its id and your note
on a line of a file, and pass that with --known-findings. It is still listed, but no longer makes
the ledger unsound.

Each instance records the changes that pass its own gateway. Add those of others with --changes.

The exit code is 0 if the ledger is sound, 10 if something is wrong, and 1 if it could not be read
completely.`,
		Args:        console.NoArgs,
		Annotations: console.FlagHints{"--until": "For a period, use writ audit report. For a past state, use writ ops --all --as-of TIME"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.auditVerify(cmd, &f) },
	}

	f.auditFlags.register(cmd)
	f.evidenceFlags.register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.html, "html", "", "also write the report to this file, as a page that prints well")
	fl.StringVar(&f.today, "today", "", "policy file: would it have allowed what is on record?")
	fl.IntVar(&f.limit, "limit", 1000, "how many findings, and ops in flight, are listed at most; all are counted")
	return cmd
}

func (a *app) auditVerify(cmd *cobra.Command, f *auditVerifyFlags) error {
	o := audit.Options{Limit: f.limit}
	if f.limit < 1 {
		return console.Usagef("--limit: %d is not 1 or more", f.limit)
	}
	if f.today != "" {
		policy, err := config.ReadPolicy(f.today)
		if err != nil {
			return fmt.Errorf("policy: %w", err)
		}
		policy.Document = policy.Document.WithDatedRevocations()

		// A serial that no policy on record has.
		if o.Today, err = policy.Compile(math.MaxUint64); err != nil {
			return err
		}
	}
	if err := f.read(a, &o); err != nil {
		return err
	}

	r, err := a.verifySource(cmd, f, o)
	if r == nil {
		return err
	}
	if f.store == "" && f.export == "" && !a.JSON { // programs rely on "export", which is what the service sends
		r.Source = "running service"
	}

	a.warnOfUnmatched(r)

	// The check may have taken hours, so try both outputs even if one fails.
	err = errors.Join(err, a.showReport(r), writeReportPage(f.html, r))
	if r.Stopped == "" && !r.Sound {
		if err != nil {
			a.PrintError(err)
		}
		return console.ExitWith(console.ExitUnsound)
	}
	return err
}

// writeReportPage writes the report as HTML, if path isn't empty.
func writeReportPage(path string, r *audit.Report) error {
	if path == "" {
		return nil
	}
	var page bytes.Buffer
	if err := r.WriteHTML(&page); err != nil {
		return err
	}
	return files.Replace(path, page.Bytes())
}

// verifySource opens and verifies the ledger. The report is nil if it can't be opened.
func (a *app) verifySource(cmd *cobra.Command, f *auditVerifyFlags, o audit.Options) (_ *audit.Report, err error) {
	others, err := f.otherChanges()
	if err != nil {
		return nil, err
	}
	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, src.close()) }()
	m := a.NewProgressMeter("checked")
	defer m.End()
	o.Progress = func(p audit.Progress) { m.Show(console.Progress(p)) }
	r, err := audit.Verify(cmd.Context(), src.source, o)
	if err != nil {
		return r, err
	}
	m.End()
	return r, r.AddChanges(cmd.Context(), src.changes, others...)
}

func (a *app) showReport(r *audit.Report) error {
	if !a.JSON {
		return r.WriteText(console.SafeWriter{W: a.Out})
	}
	data, err := r.JSON()
	if err != nil {
		return err
	}
	_, err = a.Out.Write(append(data, '\n'))
	return err
}
