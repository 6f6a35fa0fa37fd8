package audit

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
)

// Changes counts the changes that passed the gateway. They are recorded apart from the ledger.
type Changes struct {
	Passed     uint64    `json:"passed"`
	Unanswered uint64    `json:"unanswered"`       // the host may have made them
	Missed     uint64    `json:"missed"`           // passed without being recorded
	Refused    uint64    `json:"refused,omitzero"` // attempts, including failed sign-ins
	From       time.Time `json:"from,omitzero"`
	Until      time.Time `json:"until,omitzero"`
	Shells     []Shell   `json:"shells,omitzero"`
}

// maxLine is more than any line of the record of changes.
const maxLine = 1 << 20

// AddChanges checks the record of changes, which write copies as lines, and adds the result. Older lines may have been
// deleted, so the first line can continue a chain.
func (r *Report) AddChanges(ctx context.Context, write func(context.Context, io.Writer) error) error {
	lines, out := io.Pipe()
	defer func() { _ = lines.Close() }() // never fails
	go func() { _ = out.CloseWithError(write(ctx, out)) }()
	c := &Changes{}
	open := make(map[string]bool) // calls without a result yet
	in := bufio.NewScanner(lines)
	in.Buffer(make([]byte, 64<<10), maxLine)
	line, prev := uint64(0), ""
	missing, instances := make(map[string]bool), make(map[string]bool)
	for _, s := range r.sealedChanges {
		missing[s.digest] = true
	}
	for in.Scan() {
		line++
		var e change.ChainedEntry
		err := op.Unmarshal(in.Bytes(), &e)
		switch {
		case err != nil:
			r.changed(line, "a line of JSON", err.Error())
		case line > 1 && e.Prev != prev:
			r.changed(line, "the digest of the line before, "+prev, e.Prev)
		}
		prev = change.Digest(in.Bytes())
		delete(missing, prev)
		instances[e.Instance] = true
		if c.From.IsZero() {
			c.From = e.At
		}
		c.Until = e.At
		switch {
		case e.Kind == change.Denied:
			c.Refused++
		case e.Kind == change.MoreDenied:
			c.Refused += uint64(e.Counted())
		case e.Gap != nil:
			c.Missed += uint64(e.Gap.Missed)
		case e.Result != nil:
			delete(open, e.ID)
			c.dropRefusedShell(e.Entry)
		case e.Call != nil:
			c.Passed++
			open[e.ID] = true
			c.addShell(e.Entry)
		}
	}
	c.Unanswered = uint64(len(open))
	if line > 0 {
		r.Changes = c
	}
	err := in.Err()
	if errors.Is(err, bufio.ErrTooLong) {
		r.changed(line+1, fmt.Sprintf("at most %d bytes", maxLine), "a longer line")
		return nil
	}
	if err != nil {
		err = fmt.Errorf("read the changes that passed the gateway: %w", err)
		r.Sound, r.Complete, r.Stopped = false, false, SafeLine(err.Error())
		return err
	}
	// Seals also name the lines of other instances, and lines that have expired.
	for _, s := range r.sealedChanges {
		if missing[s.digest] && instances[s.instance] && s.at.After(c.From) {
			r.Sound = false
			r.FindingsByKind[SealDiffers]++
			r.Findings = append(r.Findings, Finding{
				Kind: SealDiffers, Stream: string(s.event.Stream), Revision: uint64(s.event.Revision), Position: uint64(s.event.Position),
				Expected: "the changes that had passed the gateway by " + s.at.UTC().Format(time.RFC3339), Found: "their newest line is missing or was rewritten",
			})
			break
		}
	}
	return nil
}

func (r *Report) changed(line uint64, expected, found string) {
	r.Sound = false
	r.FindingsByKind[ChangesAltered]++
	if r.FindingsByKind[ChangesAltered] <= maxChangesAltered {
		r.Findings = append(r.Findings, Finding{Kind: ChangesAltered, Position: line, Expected: expected, Found: strings.ToValidUTF8(found, "?")})
	}
}

// maxChangesAltered is how many altered lines are listed; all are counted.
const maxChangesAltered = 100

// ChangeRows counts the changes that passed the gateway.
func (r *Report) ChangeRows() []Row {
	c := r.Changes
	if c == nil {
		return nil
	}
	rows := []Row{
		{"recorded", fmt.Sprintf("%d, from %s to %s", c.Passed, c.From.UTC().Format(time.RFC3339), c.Until.UTC().Format(time.RFC3339))},
		{"without the host's answer, which may have made them", fmt.Sprint(c.Unanswered)},
		{"passed without being recorded", fmt.Sprint(c.Missed)},
	}
	if len(c.Shells) > 0 {
		rows = append(rows, Row{"shells on nodes, without approval", fmt.Sprint(len(c.Shells))})
	}
	if c.Refused > 0 {
		rows = append(rows, Row{"attempts that were refused", fmt.Sprint(c.Refused)})
	}
	return rows
}
