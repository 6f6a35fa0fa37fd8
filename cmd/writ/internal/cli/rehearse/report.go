package rehearse

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// A step is a column of the table.
type step string

const (
	stepMake     step = "make"
	stepBin      step = "bin"
	stepKeep     step = "keep"
	stepSnapshot step = "snapshot"
	stepRollback step = "rollback"
	stepDestroy  step = "destroy"
	stepBackup   step = "backup"
	stepRestore  step = "restore"
	stepDelete   step = "deletion" // of the backups
	// stepRetention is the service's backup at a full retention.
	stepRetention step = "retention"
)

var (
	steps = []step{stepMake, stepBin, stepKeep, stepSnapshot, stepRollback, stepDestroy}
	// restoreSteps are those of the machine for --backups.
	restoreSteps = []step{stepMake, stepBackup, stepRestore, stepDelete, stepDestroy}
	// retentionSteps are those of the container for --backups.
	retentionSteps = []step{stepMake, stepRetention, stepDelete, stepDestroy}
)

func stepsOf(hasBackups bool, retention int) []step {
	switch {
	case retention > 0:
		return retentionSteps
	case hasBackups:
		return restoreSteps
	}
	return steps
}

type result string

const (
	passed  result = "passed"
	failed  result = "failed"
	skipped result = "skipped"
)

// A verdict is the result of a step. As an error, it ends the step.
type verdict struct {
	Result result `json:"result"`
	// Why only has fixed texts and the service's codes. People paste it into bug reports.
	Why string `json:"why,omitempty"`

	detail     string // may hold names and addresses
	unapproved bool
	rejected   bool // the host has refused the op's call, and started nothing
}

func (v *verdict) Error() string {
	if v.detail == "" {
		return v.Why
	}
	return v.Why + ": " + v.detail
}

func failure(why, detail string) *verdict { return &verdict{Result: failed, Why: why, detail: detail} }

func skip(why, detail string) *verdict { return &verdict{Result: skipped, Why: why, detail: detail} }

func unapproved(why string) *verdict { return &verdict{Result: skipped, Why: why, unapproved: true} }

// A report is the output of the command. It has no names, numbers of guests, or addresses.
type report struct {
	Writ    string `json:"writ"`
	Proxmox string `json:"proxmox_ve"`
	// Passed means that steps were rehearsed, none has failed, and people have approved all that they were asked to.
	Passed    bool     `json:"passed"`
	Seconds   int      `json:"seconds"` // including the waits for approvals
	Guests    []row    `json:"guests"`
	Remaining int      `json:"remaining"` // test guests that are still on the host
	Notes     []string `json:"notes,omitempty"`
}

// A row has the results of one guest.
type row struct {
	Type        op.GuestType     `json:"type"`
	StorageType string           `json:"storage_type"`
	BackupsType string           `json:"backups_type,omitempty"` // only for the guests of --backups
	Retention   int              `json:"retention,omitempty"`    // only for the container that fills it
	Earlier     bool             `json:"earlier,omitempty"`      // an earlier run made it, so it is only removed
	Steps       map[step]verdict `json:"steps"`
}

func (d *drill) report(writ, proxmox string, took time.Duration) *report {
	r := &report{Writ: writ, Proxmox: proxmox, Seconds: int(took.Round(time.Second).Seconds()), Notes: d.notes}
	rehearsed, approved := false, true
	for _, g := range d.guests {
		r.Guests = append(r.Guests, row{
			Type: g.Guest.Type, StorageType: g.StorageType, BackupsType: g.BackupsType, Retention: g.Retention,
			Earlier: g.earlier, Steps: g.results,
		})
		if g.notStarted {
			r.Notes = addOnce(r.Notes, "A test machine didn't start, so it was rolled back while stopped.")
		}
		if len(g.backups) > 0 {
			r.Notes = addOnce(r.Notes, "A test backup remains.")
		}
		if g.exists {
			r.Remaining++
		}
		for s, v := range g.results {
			byService := s != stepMake && s != stepSnapshot && s != stepBackup
			rehearsed = rehearsed || (byService && v.Result == passed)
			approved = approved && !v.unapproved
		}
	}
	r.Passed = rehearsed && approved && r.count(failed) == 0
	return r
}

func (r *report) count(of result) (n int) {
	for _, g := range r.Guests {
		for _, v := range g.Steps {
			if v.Result == of {
				n++
			}
		}
	}
	return n
}

func (r *report) text(w io.Writer) {
	w = console.SafeWriter{W: w}
	fmt.Fprintf(w, "%s\nProxmox VE %s\n\n", r.Writ, r.Proxmox)

	r.table(w, "STORAGE", steps)
	r.table(w, "STORAGE\tBACKUPS", restoreSteps)
	r.table(w, "STORAGE\tBACKUPS", retentionSteps)

	for _, line := range slices.Concat(r.reasons(), r.Notes, []string{r.summary()}) {
		console.Paragraph(w, line)
	}
}

// table prints the guests that have the given steps, if there are any.
func (r *report) table(w io.Writer, storageHeadings string, columns []step) {
	var lines []string
	for i, g := range r.Guests {
		if slices.Equal(g.columns(), columns) {
			lines = append(lines, strconv.Itoa(i+1)+"\t"+strings.Join(g.cells(), "\t"))
		}
	}
	if len(lines) == 0 {
		return
	}

	headings := []string{"#", "GUEST", storageHeadings}
	for _, s := range columns {
		headings = append(headings, strings.ToUpper(string(s)))
	}

	t := console.NewTable(w)
	fmt.Fprintln(t, strings.Join(headings, "\t"))
	for _, line := range lines {
		fmt.Fprintln(t, line)
	}
	_ = t.Flush()
	fmt.Fprintln(w)
}

func (g row) columns() []step { return stepsOf(g.BackupsType != "", g.Retention) }

func (g row) cells() []string {
	cells := []string{g.label(), g.StorageType}
	if g.BackupsType != "" {
		cells = append(cells, g.BackupsType)
	}

	for _, s := range g.columns() {
		cell := console.OrDash(string(g.Steps[s].Result))
		if g.Steps[s].Result == failed {
			cell = strings.ToUpper(cell)
		}
		cells = append(cells, cell)
	}

	return cells
}

func (g row) label() string {
	label := "VM"
	if g.Type == op.LXC {
		label = "CT"
	}
	if g.Earlier {
		return "old " + label
	}
	return label
}

// reasons explains the steps that didn't pass. Rows and steps that share a reason share a line.
func (r *report) reasons() []string {
	type reason struct {
		verdict

		rows, steps []string
	}
	var all []*reason
	for i, g := range r.Guests {
		for _, s := range g.columns() {
			v := verdict{Result: g.Steps[s].Result, Why: g.Steps[s].Why}
			if v.Why == "" {
				continue
			}
			at := slices.IndexFunc(all, func(known *reason) bool { return known.verdict == v })
			if at < 0 {
				at = len(all)
				all = append(all, &reason{verdict: v})
			}
			all[at].rows = addOnce(all[at].rows, "#"+strconv.Itoa(i+1))
			all[at].steps = addOnce(all[at].steps, string(s))
		}
	}
	lines := make([]string, len(all))
	for i, x := range all {
		lines[i] = fmt.Sprintf("%s, %s %s: %s.", strings.Join(x.rows, " "), strings.Join(x.steps, ", "), x.Result, x.Why)
	}
	return lines
}

func addOnce(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

func (r *report) summary() string {
	outcome := "The rehearsal is incomplete"
	if r.Passed {
		outcome = "The rehearsal has passed"
	} else if r.count(failed) > 0 {
		outcome = "The rehearsal has FAILED"
	}
	text := fmt.Sprintf("%s: %d passed, %d failed, %d skipped, in %d s.",
		outcome, r.count(passed), r.count(failed), r.count(skipped), r.Seconds)
	if r.Remaining > 0 {
		text += " " + console.Count(r.Remaining, "test guest remains.", "test guests remain.")
	}
	return text
}
