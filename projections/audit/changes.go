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

// A ChangeFile is the record of changes of another instance.
type ChangeFile struct {
	Name  string // for findings
	Write func(context.Context, io.Writer) error
}

// A changeRecord is what one record of changes says about itself.
type changeRecord struct {
	instances instanceSet
	from      time.Time
}

// A changeAudit reads records of changes.
type changeAudit struct {
	*Report

	counts  Changes
	records []changeRecord    // those that have lines
	open    map[string]bool   // calls without the host's answer
	sealed  map[string]string // the instance of each line that a seal names, by digest
	found   map[string]bool   // those lines that were read
	counted map[string]bool   // all lines that were read, as records can overlap; nil if there is only one record
}

// AddChanges checks the record of changes, which write copies as lines, and those of other instances. It adds the result.
func (r *Report) AddChanges(ctx context.Context, write func(context.Context, io.Writer) error, others ...ChangeFile) error {
	a := &changeAudit{Report: r, open: map[string]bool{}, sealed: map[string]string{}, found: map[string]bool{}}
	if len(others) > 0 {
		a.counted = map[string]bool{}
	}
	for _, s := range r.sealedChanges {
		a.sealed[s.digest] = s.instance
	}

	var err error
	for _, file := range append([]ChangeFile{{Write: write}}, others...) {
		if err = a.read(ctx, file); err != nil {
			break
		}
	}

	a.counts.Unanswered = uint64(len(a.open))
	if len(a.records) > 0 {
		r.Changes = &a.counts
	}
	r.ChangesOf = changesOf(a.records, r.instances)
	if signOfGateway := len(a.records) > 0 || len(r.sealedChanges) > 0 || r.Counts.Clients > 0; !signOfGateway && len(r.instances) == 1 {
		r.ChangesOf.Missing = []string{} // the report still says that no changes are included
	}

	if err != nil {
		err = fmt.Errorf("read the changes that passed the gateway: %w", err)
		r.Sound = false
		r.Complete = false
		r.Stopped = SafeLine(err.Error())
		return err
	}

	a.checkSealed()
	return nil
}

// read checks one record. Older lines may have been deleted, so the first line can continue a chain.
func (a *changeAudit) read(ctx context.Context, file ChangeFile) error {
	lines, out := io.Pipe()
	defer func() { _ = lines.Close() }() // never fails
	go func() { _ = out.CloseWithError(file.Write(ctx, out)) }()
	in := bufio.NewScanner(lines)
	in.Buffer(make([]byte, 64<<10), maxLine)

	record := changeRecord{instances: instanceSet{}}
	line, readable, prev := uint64(0), uint64(0), ""
	for in.Scan() && in.Err() == nil { // after an error, the last line may be cut off
		line++
		var e change.ChainedEntry
		err := op.Unmarshal(in.Bytes(), &e)
		if err == nil {
			readable = line
		}
		switch {
		case line-readable == maxBadLines: // stop here, because each bad line adds a finding
			a.Complete = false
			return nil
		case err != nil:
			a.changed(file.Name, line, "a line of JSON", err.Error())
		case line > 1 && e.Prev != prev:
			a.changed(file.Name, line, "the digest of the line before, "+prev, e.Prev)
		}

		prev = change.Digest(in.Bytes())
		if instance, isSealed := a.sealed[prev]; isSealed {
			a.found[prev] = true
			record.instances[instance] = true // the line with its name may have expired
		}
		if e.Instance != "" {
			record.instances[e.Instance] = true
		}
		if record.from.IsZero() {
			record.from = e.At
		}
		a.count(e.Entry, prev)
	}

	if line > 0 {
		a.records = append(a.records, record)
	}
	if errors.Is(in.Err(), bufio.ErrTooLong) {
		a.changed(file.Name, line+1, fmt.Sprintf("at most %d bytes", maxLine), "a longer line")
		return nil
	}
	return in.Err()
}

// count adds a line to the counts, unless another record had it too.
func (a *changeAudit) count(e change.Entry, digest string) {
	c := &a.counts
	if e.Kind == change.Answered && e.Result != nil { // includes repeated answers, as the call may be in this record only
		if e.Result.Outcome() != change.Unknown {
			delete(a.open, e.ID)
		}
		c.dropRefusedShell(e)
	}

	if a.counted[digest] {
		return
	}
	if a.counted != nil {
		a.counted[digest] = true
	}

	c.extendTo(e.At)
	switch {
	case e.Kind == change.Denied:
		c.Refused++
	case e.Kind == change.MoreDenied:
		c.Refused += uint64(e.Counted())
	case e.Gap != nil:
		c.Missed += uint64(e.Gap.Missed)
	case e.Call != nil:
		c.Passed++
		a.open[e.ID] = true
		c.addShell(e)
	}
}

func (c *Changes) extendTo(at time.Time) {
	if at.IsZero() { // of an unreadable line
		return
	}
	if c.From.IsZero() || at.Before(c.From) {
		c.From = at
	}
	if at.After(c.Until) {
		c.Until = at
	}
}

// checkSealed reports the first missing line of each instance that a seal names. Seals also name lines that have expired,
// and those of instances whose records weren't given.
func (a *changeAudit) checkSealed() {
	keptSince := make(map[string]time.Time) // the beginning of each instance's newest record
	for _, record := range a.records {
		for instance := range record.instances {
			if since, ok := keptSince[instance]; !ok || record.from.After(since) {
				keptSince[instance] = record.from
			}
		}
	}

	for _, s := range a.sealedChanges {
		since, included := keptSince[s.instance]
		if !included || a.found[s.digest] || !s.at.After(since) {
			continue
		}

		delete(keptSince, s.instance)
		a.Sound = false
		a.FindingsByKind[SealDiffers]++
		a.Findings = append(a.Findings, Finding{
			Kind: SealDiffers, Stream: string(s.event.stream.Value()), Revision: uint64(s.event.revision), Position: uint64(s.event.position),
			Expected: fmt.Sprintf("the changes that had passed the gateway of instance %s by %s",
				SafeLine(s.instance), s.at.UTC().Format(time.RFC3339)),
			Found: "their newest line is missing or was rewritten",
		})
	}
}

// changed reports an altered line. file is empty for the record that came with the ledger.
func (r *Report) changed(file string, line uint64, expected, found string) {
	r.Sound = false
	r.FindingsByKind[ChangesAltered]++
	if r.FindingsByKind[ChangesAltered] <= maxChangesAltered {
		r.Findings = append(r.Findings, Finding{
			Kind: ChangesAltered, Stream: SafeLine(file), Position: line, Expected: expected, Found: strings.ToValidUTF8(found, "?"),
		})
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
