package period

import (
	"bufio"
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
	w, err := create(CSVFile)
	if err != nil {
		return err
	}
	sum := sha256.New()
	if err := r.writeCSV(io.MultiWriter(w, sum)); err != nil {
		return fmt.Errorf("write %s: %w", CSVFile, err)
	}
	if w, err = create(PageFile); err != nil {
		return err
	}
	out := bufio.NewWriterSize(w, 64<<10)
	//nolint:gosec // the style is the program's own
	if err := pageTemplate.Execute(out, page{Report: r, Origin: o, CSS: template.CSS(o.Style), CSV: fmt.Sprintf("%x", sum.Sum(nil))}); err != nil {
		return fmt.Errorf("write %s: %w", PageFile, err)
	}
	return out.Flush()
}

//go:embed report.html
var pageHTML string

var pageTemplate = template.Must(template.New(PageFile).Funcs(template.FuncMap{
	"when": when, "count": count, "list": list[string], "plain": notice.PlainTimes, "exact": notice.ExactTimes,
	"day":   func(t time.Time) string { return t.UTC().Format("2 Jan 2006") },
	"clock": func(t time.Time) string { return t.UTC().Format(time.TimeOnly) },
}).Parse(pageHTML))

type page struct {
	*Report

	Origin Origin
	CSS    template.CSS
	CSV    string
}

// How many items the page lists, so that one kind can't bury the others.
const (
	maxPerKind  = 100 // the CSV marks all operations with exceptions
	maxFindings = 10
)

type group struct {
	heading

	Listed        []Exception
	Count, Others int
}

// Groups returns the kinds that have exceptions.
func (p page) Groups() (all []group) {
	for _, h := range headings {
		g := group{heading: h}
		for _, x := range p.Exceptions {
			switch {
			case x.Kind != h.Kind:
				continue
			case x.Op != "" && len(g.Listed) >= maxPerKind:
				g.Others++
			default:
				g.Listed = append(g.Listed, x)
			}
			g.Count++
		}
		if g.Count > 0 {
			all = append(all, g)
		}
	}
	return all
}

// Absent names the kinds that have none.
func (p page) Absent() string {
	var titles []string
	for _, h := range headings {
		if !slices.ContainsFunc(p.Exceptions, func(x Exception) bool { return x.Kind == h.Kind }) {
			titles = append(titles, strings.ToLower(h.Title))
		}
	}
	return strings.Join(titles, "; ")
}

// Findings returns the first ones. They can name other guests, so a page about one guest only counts them.
func (p page) Findings() []audit.Finding {
	if p.VMID != 0 {
		return nil
	}
	return p.Audit.Findings[:min(len(p.Audit.Findings), maxFindings)]
}

// Summed returns the standing orders whose operations are summed up. A page about one guest lists them singly.
func (p page) Summed() []*StandingOrder {
	if p.VMID != 0 {
		return nil
	}
	return p.Orders
}

// Listed returns the other operations.
func (p page) Listed() []*Operation {
	return slices.DeleteFunc(slices.Clone(p.Operations), func(row *Operation) bool { return row.Order != nil && p.VMID == 0 })
}
