package audit

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
)

// A Row of a table for people.
type Row struct{ Name, Value string }

// Verdict summarizes the report.
func (r *Report) Verdict() string {
	n := r.findings()
	switch {
	case n == 0 && r.Complete && len(r.KnownFindings) > 0:
		return fmt.Sprintf("SOUND, except for %s: %s, and all other checks passed",
			plural(uint64(len(r.KnownFindings)), "known finding", "known findings"), plural(r.Counts.Events, "event", "events"))
	case n == 0 && r.Complete:
		return fmt.Sprintf("SOUND: %s, and all checks passed", plural(r.Counts.Events, "event", "events"))
	case n == 0:
		return fmt.Sprintf("NOT READ TO THE END: nothing was found in the first %s", plural(r.Counts.Events, "event", "events"))
	case r.mayOnlyBeNewer(): // a forged ledger can claim a newer version too, so the findings stay
		return fmt.Sprintf("NOT CHECKED: a newer writ has written this ledger, so audit it with that version. This one has %s",
			plural(uint64(n), "finding", "findings"))
	}
	return fmt.Sprintf("NOT SOUND: %s in %s", plural(uint64(n), "finding", "findings"), plural(r.Counts.Events, "event", "events"))
}

// mayOnlyBeNewer reports whether a newer version can explain all findings. No version breaks a hash or a seal.
func (r *Report) mayOnlyBeNewer() bool {
	tampering := []Kind{OutOfOrder, Altered, WrongID, BrokenChain, SealDiffers, SealBeyondEnd}
	return len(r.NewerFeatures) > 0 && !slices.ContainsFunc(tampering, func(k Kind) bool { return r.FindingsByKind[k] > 0 })
}

func plural(n uint64, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// OpRows counts the ops by state.
func (r *Report) OpRows() []Row {
	o, unread := r.Counts.Ops, "damaged"
	if r.mayOnlyBeNewer() {
		unread = "unreadable for this version"
	}
	rows := []Row{
		{"succeeded", fmt.Sprint(o.Succeeded)},
		{"failed with an effect, or an unknown one", fmt.Sprint(o.Failed)},
		{"failed with effect none", fmt.Sprint(o.FailedClean)},
		{"voided", fmt.Sprint(o.Voided)},
		{"in flight", fmt.Sprint(o.InFlight)},
		{unread, fmt.Sprint(o.Damaged)},
	}
	return append(withoutZeros(rows), Row{"all ops", fmt.Sprint(o.Total)})
}

func withoutZeros(rows []Row) []Row {
	return slices.DeleteFunc(rows, func(r Row) bool { return r.Value == "0" || r.Value == "0 of 0" || r.Value == "0, 0" })
}

// CheckedRows counts what was checked, and decisions that were repeated with the same result.
func (r *Report) CheckedRows() []Row {
	c := r.Counts
	of := func(n, all uint64) string { return fmt.Sprintf("%d of %d", n, all) }
	rows := []Row{
		{"events with the right form, place, id and chain hash", of(c.Events-min(c.Events, c.Unchecked), c.Events)},
		{"attempts that pass the gate again, with identical signers", of(c.Claims, c.Attempts)},
		{"calls to the host that the policy at the time allows", of(c.LaunchDecisions, c.Launches)},
		{"refusals that the gate repeated", of(c.Refusals, c.Refused)},
		{"signed resolutions", fmt.Sprint(c.Resolutions)},
		{"valid signatures", fmt.Sprint(c.Signatures)},
		{"policies", fmt.Sprint(c.Policies)},
		{"starts and take-overs of the service", fmt.Sprint(c.TakeOvers)},
		{"heartbeats of leaders", fmt.Sprint(c.Alive)},
		{"adopted tasks", fmt.Sprint(c.Adoptions)},
		{"requests for approval", fmt.Sprint(c.Requests)},
		{"approvals that counted when they were given", of(c.ApprovalsConfirmed, c.Approvals)},
		{"seals on record that match the events before them", fmt.Sprint(c.Seals)},
		{"records of notifications", fmt.Sprint(c.Notices)},
		{"standing orders, and ops under them", fmt.Sprintf("%d, %d", c.StandingOrders, c.StandingUses)},
		{"sign-ins to the web page, and sign-outs", fmt.Sprint(c.SignIns)},
		{"resolutions that waited for more signatures", fmt.Sprint(c.Settlements)},
		{"records about clients of the gateway", fmt.Sprint(c.Clients)},
	}
	return withoutZeros(rows)
}

// OpenRows counts decisions that can't be repeated, by reason, and events in unknown streams.
func (r *Report) OpenRows() []Row {
	return append(countRows("", r.NotRerun), countRows("events in streams that writ doesn't write: ", r.Others)...)
}

func countRows(before string, counts map[string]int) []Row {
	var rows []Row
	for _, what := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, Row{before + what, fmt.Sprint(counts[what])})
	}
	return rows
}

// NoteRows lists what is worth knowing but no finding.
func (r *Report) NoteRows() []Row { return countRows("", r.Notes) }

// RollbackRows lists when people accepted an older copy of the ledger.
func (r *Report) RollbackRows() []Row {
	var rows []Row
	for _, b := range r.Rollbacks {
		rows = append(rows, Row{
			fmt.Sprintf("%s by %s, position %d", b.At.UTC().Format(time.RFC3339), b.By, b.Position),
			fmt.Sprintf("%s (the host knew %s that the copy lacked)", b.Reason, plural(uint64(b.Attempts), "attempt", "attempts")),
		})
	}
	return rows
}

// KindRows counts the findings by kind.
func (r *Report) KindRows() []Row {
	var rows []Row
	for _, k := range Kinds() {
		if n := r.FindingsByKind[k]; n > 0 {
			rows = append(rows, Row{fmt.Sprintf("%s: %s", k, k.Meaning()), fmt.Sprint(n)})
		}
	}
	return rows
}

// TodayRows counts the refusals by today's policy, by reason.
func (t *Today) TodayRows() []Row { return countRows("", t.ByReason) }

// Omitted is the number of findings that are not listed.
func (r *Report) Omitted() int { return r.findings() - len(r.Findings) }

// Where returns the place of a finding.
func (f Finding) Where() string {
	if f.Kind == ChangesAltered && f.Stream != "" {
		return fmt.Sprintf("%s, line %d", f.Stream, f.Position)
	}
	if f.Kind == ChangesAltered {
		return fmt.Sprintf("changes, line %d", f.Position)
	}
	if f.Stream == "" {
		return fmt.Sprintf("position %d", f.Position)
	}
	return fmt.Sprintf("%s@%d, position %d", f.Stream, f.Revision, f.Position)
}

// WriteText writes the report as plain text.
func (r *Report) WriteText(w io.Writer) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "Audit of ledger %s, read from the %s\n\n%s.\n%s\n", SafeLine(r.Ledger), r.Source, r.Verdict(), r.Completeness())
	if r.Stopped != "" {
		fmt.Fprintf(&b, "Reading stopped: %s\n", r.Stopped)
	}

	table(&b, "Findings", r.KindRows())
	textFindings(&b, r.Findings)
	if n := r.Omitted(); n > 0 {
		fmt.Fprintf(&b, "\n  and %d more\n", n)
	}
	if len(r.KnownFindings) > 0 {
		fmt.Fprint(&b, "\nKnown findings\n")
		textFindings(&b, r.KnownFindings)
	}

	table(&b, "Alarms on record", r.Alarms.Rows())
	table(&b, "Changes of the policy", r.PolicyChanges.Rows())
	table(&b, "Ops", r.OpRows())
	table(&b, "Checked", r.CheckedRows())
	table(&b, "Decisions that can't be repeated from the record", r.OpenRows())
	table(&b, "Noted", r.NoteRows())
	table(&b, "Changes that passed the gateway", r.ChangeRows(), r.ChangesOf.Sentences()...)
	table(&b, "People accepted an older copy of the ledger. Later events are missing", r.RollbackRows())
	r.textInFlight(&b)
	r.textToday(&b)
	return writeForPeople(w, &b)
}

// textFindings lists findings. No line may begin with an id, or it could pass for a line of an auditor's list.
func textFindings(b *bytes.Buffer, findings []Finding) {
	for i, f := range findings {
		fmt.Fprintf(b, "\n  %d. %s  %s\n     expected  %s\n     found     %s\n", i+1, f.Kind, f.Where(), f.Expected, f.Found)
		if f.ID != "" {
			fmt.Fprintf(b, "     id        %s\n", f.ID)
		}
		if f.Note != "" {
			fmt.Fprintf(b, "     note      %s\n", f.Note)
		}
	}
}

// writeForPeople writes a text with its times as people read them. The same sentences keep RFC 3339 in JSON.
func writeForPeople(w io.Writer, text *bytes.Buffer) error {
	_, err := io.WriteString(w, notice.ExactTimes(text.String()))
	return err
}

// table writes rows under a title, and a line for each remark.
func table(b *bytes.Buffer, title string, rows []Row, remarks ...string) {
	if len(rows) == 0 && len(remarks) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	for _, r := range rows {
		fmt.Fprintf(t, "  %s\t%s\n", notice.ExactTimes(r.Name), r.Value) // before the columns are measured
	}
	_ = t.Flush() // into memory
	for _, remark := range remarks {
		fmt.Fprintf(b, "  %s\n", remark)
	}
}

func (r *Report) textInFlight(b *bytes.Buffer) {
	if len(r.InFlight) == 0 {
		return
	}
	fmt.Fprint(b, "\nIn flight (a service may be running them; otherwise, see writ recovery)\n")
	t := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "  NONCE\tCLASS\tTARGET\tATTEMPT\tSTATE\tSINCE")
	for _, o := range r.InFlight {
		fmt.Fprintf(t, "  %s\t%s\t%s\t%d\t%s\t%s\n", o.NonceShort, o.Class, o.Target, o.Attempt, o.State, o.At.Format(time.RFC3339))
	}
	_ = t.Flush() // into memory
	if n := r.Counts.Ops.InFlight - uint64(len(r.InFlight)); n > 0 {
		fmt.Fprintf(b, "  and %d more\n", n)
	}
}

func (r *Report) textToday(b *bytes.Buffer) {
	if r.Today == nil {
		return
	}
	fmt.Fprintf(b, "\nToday's policy allows %d past claims and refuses %d\n", r.Today.Allowed, r.Today.Refused)
	for _, row := range r.Today.TodayRows() {
		fmt.Fprintf(b, "  %s  %s\n", row.Name, row.Value)
	}
	for _, o := range r.Today.Ops {
		fmt.Fprintf(b, "\n  %s  %s on %s, attempt %d at %s\n     %s: %s\n",
			o.NonceShort, o.Class, o.Target, o.Attempt, o.At.Format(time.RFC3339), o.Reason, o.Detail)
	}
	if n := r.Today.Refused - uint64(len(r.Today.Ops)); n > 0 {
		fmt.Fprintf(b, "\n  and %d more\n", n)
	}
}

// JSON returns the report for programs, in one line.
func (r *Report) JSON() ([]byte, error) { return op.Marshal(r) }

//go:embed report.html
var reportHTML string

var htmlReport = template.Must(template.New("report").Funcs(template.FuncMap{
	"time":    func(t time.Time) string { return t.UTC().Format(time.RFC3339) },
	"meaning": func(k Kind) string { return k.Meaning() },
}).Parse(reportHTML))

// WriteHTML writes the report as a single page for printing, without scripts or external resources.
func (r *Report) WriteHTML(w io.Writer) error {
	var b bytes.Buffer
	if err := htmlReport.Execute(&b, r); err != nil {
		return fmt.Errorf("write the report: %w", err)
	}
	return writeForPeople(w, &b)
}

// WriteText writes the story as plain text.
func (s *Story) WriteText(w io.Writer) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "Op %s of ledger %s\n%s.\n", s.NonceShort, SafeLine(s.Ledger), s.Headline)
	for _, step := range s.Steps {
		fmt.Fprintf(&b, "\n%s  %s (revision %d, position %d)\n  %s\n", step.At.UTC().Format("2006-01-02 15:04:05.000 UTC"), step.Event,
			step.Revision, step.Position, step.Text)
		for _, d := range step.Details {
			fmt.Fprintf(&b, "  - %s\n", d)
		}
	}

	for _, r := range s.Refusals {
		fmt.Fprintf(&b, "\nRefused %s (%s): a %s for a nonce that begins like this one\n",
			plural(uint64(r.Times), "time", "times"), r.Reason, r.Of)
		fmt.Fprintf(&b, "  - the last time at %s, submitted by %s: %s\n",
			r.Last.UTC().Format(time.RFC3339), orUnknown(r.SubmittedBy), r.Detail)
	}

	if len(s.Findings) == 0 && s.State != op.Absent {
		fmt.Fprint(&b, "\nAll ids, chain hashes, transitions, signatures and decisions were checked and hold.\n")
	}
	for i, f := range s.Findings {
		fmt.Fprintf(&b, "\nDOES NOT HOLD (%d): %s: %s\n  at        %s\n  expected  %s\n  found     %s\n", i+1, f.Kind, f.Kind.Meaning(),
			f.Where(), f.Expected, f.Found)
		if f.ID != "" {
			fmt.Fprintf(&b, "  id        %s\n", f.ID)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(s.NotRerun)) {
		fmt.Fprintf(&b, "\nA decision can't be repeated: %s (%d)\n", why, s.NotRerun[why])
	}
	return writeForPeople(w, &b)
}
