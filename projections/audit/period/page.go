package period

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/projections/audit"
)

// The names of a report's files.
const (
	PageFile = "report.html"
	CSVFile  = "operations.csv"
)

// An Origin says how a report was made.
type Origin struct {
	Version, Command string
	At               time.Time
	// Style is trusted CSS: the web page's fonts, tokens and elements.
	Style string
}

// Write writes the CSV, and then the page, which has the CSV's digest. The page needs no scripts or other files.
func (r *Report) Write(o Origin, create func(name string) (io.Writer, error)) error {
	p, err := newPage(r, o)
	if err != nil {
		return fmt.Errorf("write %s: %w", PageFile, err)
	}
	w, err := create(CSVFile)
	if err != nil {
		return err
	}
	sum := sha256.New()
	if err := r.writeCSV(io.MultiWriter(w, sum), p.overflow); err != nil {
		return fmt.Errorf("write %s: %w", CSVFile, err)
	}
	if w, err = create(PageFile); err != nil {
		return err
	}
	out := bufio.NewWriterSize(w, 64<<10)
	p.CSV = fmt.Sprintf("%x", sum.Sum(nil))
	if err := pageTemplate.Execute(out, p); err != nil {
		return fmt.Errorf("write %s: %w", PageFile, err)
	}
	return out.Flush()
}

//go:embed report.html
var pageHTML string

var pageTemplate = template.Must(template.New(PageFile).Funcs(template.FuncMap{
	"text": text, "when": when, "count": count, "list": list[string], "plain": notice.PlainTimes, "exact": notice.ExactTimes,
	"day":   func(t time.Time) string { return t.UTC().Format("2 Jan 2006") },
	"clock": func(t time.Time) string { return t.UTC().Format(time.TimeOnly) },
}).Parse(pageHTML))

type page struct {
	*Report

	Origin Origin
	CSS    template.CSS
	CSV    string

	Groups []group // the kinds that have exceptions
	Lists  struct{ Changes, Powers, Operations, Orders, Waiting, Declined, Freezes, Standing, Stories, Starts, Backups listing }

	// overflow are the CSV's rows for the lists that the page can't show whole, unless other rows have their entries.
	overflow []*Operation
}

// maxFindings is how many findings the page lists.
const maxFindings = 10

// The kinds of rows in the CSV that are neither operations nor exceptions.
const (
	declinedRow = "declined"
	waitingRow  = "waiting"
	freezeRow   = "freeze"
	standingRow = "standing-order"
	startRow    = "start"
	policyRow   = "policy-change"
	backupRow   = "backup"
)

type group struct {
	heading
	listing
}

// newPage decides what the page lists.
func newPage(r *Report, o Origin) (*page, error) {
	p := &page{Report: r, Origin: o, CSS: template.CSS(o.Style)} //nolint:gosec // the style is the program's own
	var l layout
	for _, h := range headings {
		p.addGroup(&l, h)
	}
	p.Lists.Stories = fit(&l, "story", r.Stories, roomForKind)
	p.Lists.Changes = fit(&l, "change", r.Changes, roomForOthers)
	p.Lists.Powers = fit(&l, "power", r.Powers(), roomForOthers)
	p.Lists.Operations = fit(&l, "operation", p.listed(), roomForOperations)
	p.Lists.Orders = fit(&l, "order", p.summed(), roomForOthers)
	p.Lists.Backups = fit(&l, "backup", r.Backups, roomForOthers) // a page has either these or the orders
	p.Lists.Waiting = fit(&l, "note", r.Waiting, roomForOthers)
	p.Lists.Declined = fit(&l, "note", r.Declined, roomForOthers)
	p.Lists.Freezes = fit(&l, "note", r.Freezes, roomForOthers)
	p.Lists.Standing = fit(&l, "note", r.Standing, roomForKind)
	starts := fit(&l, "note", startNotes(notableStarts(r.starts)), roomForKind)
	p.Lists.Starts = listing{HTML: starts.HTML, Count: len(r.starts), Omitted: len(r.starts) - starts.Count + starts.Omitted}

	var changes []Note
	for _, c := range r.Changes {
		changes = append(changes, Note{At: c.At, Title: fmt.Sprint("Policy ", c.Policy), Text: strings.Join(c.Sentences, " ")})
	}
	var backups []Note
	for _, b := range r.Backups {
		backups = append(backups, Note{At: cmp.Or(b.DeletedAt, b.SeenAt), Title: b.Name, Text: b.Fate()})
	}
	p.addOverflow(p.Lists.Changes, policyRow, changes)
	p.addOverflow(p.Lists.Backups, backupRow, backups)
	p.addOverflow(p.Lists.Waiting, waitingRow, r.Waiting)
	p.addOverflow(p.Lists.Declined, declinedRow, r.Declined)
	p.addOverflow(p.Lists.Freezes, freezeRow, r.Freezes)
	p.addOverflow(p.Lists.Standing, standingRow, r.Standing)
	p.addOverflow(p.Lists.Starts, startRow, startNotes(r.starts))
	return p, l.err
}

func (p *page) addGroup(l *layout, h heading) {
	var all []Exception
	var unmarked []Note
	for _, x := range p.Exceptions {
		if x.Kind != h.Kind {
			continue
		}
		all = append(all, x)
		if !x.marked {
			unmarked = append(unmarked, Note{At: x.At, Title: x.Title, Text: x.Text})
		}
	}
	if len(all) == 0 {
		return
	}

	first := all[:min(len(all), maxPerKind)]
	part := fit(l, "exception", cardsOf(first), roomForKind)
	for part.Omitted > 0 && len(first) > 0 && l.err == nil { // it counts cards, but the page must say how many exceptions it omits
		first = first[:len(first)-part.Omitted]
		part = fit(l, "exception", cardsOf(first), roomForKind)
	}

	part.Count, part.Omitted = len(all), len(all)-len(first)
	p.Groups = append(p.Groups, group{h, part})
	p.addOverflow(part, h.Kind, unmarked)
}

// A card explains an exception, and lists the others with the same cause.
type card struct {
	Exception

	Others []Exception
}

func cardsOf(all []Exception) (cards []card) {
	for _, x := range all {
		if i := slices.IndexFunc(cards, func(c card) bool { return x.topic != "" && c.topic == x.topic }); i >= 0 {
			cards[i].Others = append(cards[i].Others, x)
		} else {
			cards = append(cards, card{Exception: x})
		}
	}
	return cards
}

// addOverflow puts a whole list into the CSV if the page omits some of it.
func (p *page) addOverflow(part listing, kind Kind, all []Note) {
	if part.Omitted == 0 {
		return
	}
	for _, n := range all {
		p.overflow = append(p.overflow, noteRow(kind, n))
	}
}

// Absent names the kinds of exception that don't occur in the report.
func (p *page) Absent() string {
	var titles []string
	for _, h := range headings {
		if !slices.ContainsFunc(p.Exceptions, func(x Exception) bool { return x.Kind == h.Kind || (h.Kind == Alarm && x.isAlarm) }) {
			titles = append(titles, strings.ToLower(h.Title))
		}
	}
	return strings.Join(titles, "; ")
}

// Findings returns the first findings. They can name other guests, so a page about one guest only counts them.
func (p *page) Findings() []audit.Finding {
	if p.VMID != 0 {
		return nil
	}
	return p.Audit.Findings[:min(len(p.Audit.Findings), maxFindings)]
}

// KnownFindings returns all findings that the auditor has reviewed. A page about one guest only counts them, too.
func (p *page) KnownFindings() []audit.Finding {
	if p.VMID != 0 {
		return nil
	}
	return p.Audit.KnownFindings
}

// summed returns the standing orders whose operations are summed up. A page about one guest lists each one.
func (p *page) summed() []*StandingOrder {
	if p.VMID != 0 {
		return nil
	}
	return p.Orders
}

// listed returns the other operations.
func (p *page) listed() []*Operation {
	return slices.DeleteFunc(slices.Clone(p.Operations), func(row *Operation) bool { return row.Order != nil && p.VMID == 0 })
}
