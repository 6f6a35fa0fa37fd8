package ops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/webpage"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

type auditReportFlags struct {
	auditFlags
	evidenceFlags

	from, until, out string
	vmid             int
}

func newAuditReportCmd(a *app) *cobra.Command {
	var f auditReportFlags
	cmd := &cobra.Command{
		Use:   "report --out FOLDER",
		Short: "Write the report for a period or a guest",
		Long: `Checks the whole ledger as writ audit verify does, and writes two files about the destructive
operations of a period: report.html, which prints well, and operations.csv. The page begins with the
worst: destroys without approval, overruled objections and skipped waits.

  writ audit report --from 2026-10-01 --until 2027-01-01 --out q4
  writ audit report --vmid 105 --out web-3

The exit code is 0 if the ledger is sound, even with exceptions, and 10 if it isn't. If the ledger
can't be read to its end, the exit code is 1, and nothing is written.`,
		Args:        console.NoArgs,
		Annotations: console.FlagHints{"--guest": "Give the guest's number with --vmid; writ audit why NAME shows that number"},
		RunE:        func(cmd *cobra.Command, _ []string) error { return a.auditReport(cmd, &f) },
	}

	f.auditFlags.register(cmd)
	f.evidenceFlags.register(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.from, "from", "",
		"first day of the period in UTC, such as 2026-10-01, or a time such as '2026-10-01 12:00+02:00'")
	fl.StringVar(&f.until, "until", "", "first day or time after the period")
	fl.IntVar(&f.vmid, "vmid", 0, "only the guests with this number, and their disks and backups")
	fl.StringVar(&f.out, "out", "", "folder for the two files; an earlier report there is replaced")
	return cmd
}

// A reportSummary is what the command prints.
type reportSummary struct {
	Page         string              `json:"page"`
	CSV          string              `json:"csv"`
	Operations   int                 `json:"operations"`
	SecondPerson int                 `json:"second_person"`
	Exceptions   map[period.Kind]int `json:"exceptions"`
	Sound        bool                `json:"sound"`
	Sealed       bool                `json:"sealed"` // seals cover the whole period
	// UnknownRequester counts operations. Exceptions counts a standing order once.
	UnknownRequester int `json:"unknown_requester"`
	// NamedInFile counts the operations in SecondPerson whose requester is only the signer's claim.
	NamedInFile int `json:"named_in_file"`
	// Waiting counts the guests that waited at the end of the period.
	Waiting int `json:"waiting"`
	// Alarms counts as writ audit verify does, so it includes destroys outside writ.
	Alarms int `json:"alarms"`
	// KnownFrom is when the record begins. It is omitted unless the period begins earlier.
	KnownFrom time.Time `json:"known_from,omitzero"`
	// KnownFindings and UnmatchedFindings are those of writ audit verify.
	KnownFindings     []audit.Finding `json:"known_findings,omitempty"`
	UnmatchedFindings []string        `json:"unmatched_findings,omitempty"`
}

func (a *app) auditReport(cmd *cobra.Command, f *auditReportFlags) error {
	if err := console.NotEmpty(cmd, "from", "until"); err != nil {
		return err
	}
	scope, err := period.ParseScopeAt(f.from, f.until, f.vmid, a.Now().Local())
	switch {
	case err != nil:
		return console.Usagef("--%v", err)
	case f.vmid == 0 && cmd.Flags().Changed("vmid"): // a customer must not get the report about all guests
		return console.Usagef("--vmid: 0 is not the number of a guest")
	case f.out == "":
		return console.Usagef("--out is required: the folder for %s and %s", period.PageFile, period.CSVFile)
	}

	var o audit.Options
	if err := f.read(a, &o); err != nil {
		return err
	}
	r, err := a.writeReport(cmd, f, scope, o)
	if err != nil {
		return err
	}

	a.warnOfUnmatched(r.Audit)
	if until, err := text.ParseTime(f.until, a.Now().Local()); err == nil && until.Unit > 0 && !r.NextBegan.IsZero() {
		if next := until.At.Add(until.Unit); r.NextBegan.Before(next) {
			fmt.Fprintf(a.Err, "Warning: the report ends just before the operations of that very time. To include them, use --until %s\n",
				next.Format(time.RFC3339Nano))
		}
	}

	s := reportSummary{
		Page:             filepath.Join(f.out, period.PageFile),
		CSV:              filepath.Join(f.out, period.CSVFile),
		Operations:       len(r.Operations),
		SecondPerson:     r.Second(),
		Exceptions:       make(map[period.Kind]int),
		Sound:            r.Audit.Sound,
		Sealed:           r.Sealed(),
		UnknownRequester: r.UnknownRequesters(),
		NamedInFile:      r.NamedInFile(),
		Waiting:          len(r.Waiting),
		Alarms:           r.Alarms(),

		KnownFindings:     r.Audit.KnownFindings,
		UnmatchedFindings: r.Audit.UnmatchedFindings,
	}
	if r.BeginsBeforeRecord() {
		s.KnownFrom = r.First.UTC()
	}
	for _, x := range r.Exceptions {
		s.Exceptions[x.Kind]++
	}

	err = a.Show(s, func(w io.Writer) {
		if worst := r.Worst(); worst != "" {
			fmt.Fprintln(w, worst)
		}
		fmt.Fprintln(w, r.Headline())
		if unrecorded := r.Unrecorded(); unrecorded != "" {
			fmt.Fprintln(w, unrecorded)
		}
		if caveat := r.Caveat(); caveat != "" {
			fmt.Fprintln(w, caveat)
		}
		fmt.Fprintf(w, "%s.\n%s\n", r.Audit.Verdict(), r.Coverage())
		if c := r.Audit.ChangesOf; c != nil && len(c.Missing) > 0 {
			fmt.Fprintf(w, "The report lacks any changes that passed a gateway of %s: add them with --changes.\n", strings.Join(c.Missing, ", "))
		}
		fmt.Fprintf(w, "Wrote %s and %s. For a PDF, print the page in a browser.\n", s.Page, s.CSV)
	})

	if err == nil && !s.Sound {
		return console.ExitWith(console.ExitUnsound)
	}
	return err
}

func (a *app) writeReport(
	cmd *cobra.Command, f *auditReportFlags, scope period.Scope, o audit.Options,
) (_ *period.Report, err error) {
	style, err := webpage.BaseStyle()
	if err != nil {
		return nil, err
	}
	others, err := f.otherChanges()
	if err != nil {
		return nil, err
	}

	src, err := f.open(cmd.Context(), a, cmd)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, src.close()) }()
	if err := files.CheckWritable(f.out); err != nil { // before the check, which can take long
		return nil, err
	}

	m := a.NewProgressMeter("checked")
	defer m.End()
	o.Progress = func(p audit.Progress) { m.Show(console.Progress(p)) }
	r, err := period.Build(cmd.Context(), src.source, func(ctx context.Context, w io.Writer) error {
		m.End() // src.changes prints which changes it reads
		return src.changes(ctx, w)
	}, scope, o, others...)
	if err != nil {
		return nil, fmt.Errorf("%w. No report was written", err)
	}

	written := map[string]*bytes.Buffer{period.CSVFile: {}, period.PageFile: {}}
	origin := period.Origin{Version: cmd.Root().Version, Command: commandLine(cmd, f), At: a.Now(), Style: style}
	if err := r.Write(origin, func(name string) (io.Writer, error) { return written[name], nil }); err != nil {
		return nil, err
	}

	if err := files.MakeFolder(f.out); err != nil {
		return nil, err
	}
	for _, name := range []string{period.CSVFile, period.PageFile} {
		if err := files.Replace(filepath.Join(f.out, name), written[name].Bytes()); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// commandLine returns the command that repeats the report, without the flags for credentials.
func commandLine(cmd *cobra.Command, f *auditReportFlags) string {
	words := []string{cmd.CommandPath()}
	add := func(flag string, values ...string) {
		for _, v := range values {
			words = append(words, "--"+flag, files.ShellWord(v))
		}
	}
	for _, flag := range []string{"from", "until", "vmid", "store", "export", "url"} {
		if cmd.Flags().Changed(flag) {
			add(flag, cmd.Flags().Lookup(flag).Value.String())
		}
	}
	add("seals", f.seals...)
	add("known-policy", f.known...)
	add("changes", f.changes...)
	add("out", f.out)
	return strings.Join(words, " ")
}
