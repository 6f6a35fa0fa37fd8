package period

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/webpage"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

// crowded returns a report in which every list has n entries with a text, and which has so many operations.
func crowded(operations, n int, said string) *Report {
	row := &Operation{Action: "Destroy", Outcome: Done, Reason: said}
	r := &Report{
		Audit:      &audit.Report{},
		Operations: slices.Repeat([]*Operation{row}, operations),
		Orders:     slices.Repeat([]*StandingOrder{{Reason: said}}, n),
		Waiting:    slices.Repeat([]Note{{Text: said}}, n),
		Declined:   slices.Repeat([]Note{{Text: said}}, n),
		Freezes:    slices.Repeat([]Note{{Text: said}}, n),
		Changes:    slices.Repeat([]Change{{Sentences: []string{said}}}, n),
	}
	r.Policy.Policy.Roles = make(map[string]gate.Role)
	for i := range n {
		r.Policy.Policy.Roles[fmt.Sprint("role-", i)] = gate.Role{Holders: []string{said}}
	}
	for _, h := range headings {
		r.Exceptions = append(r.Exceptions, slices.Repeat([]Exception{{Kind: h.Kind, Text: said}}, n)...)
	}
	return r
}

// written returns a report's page, and how many rows of each kind its CSV has.
func written(t *testing.T, r *Report) (string, map[string]int) {
	t.Helper()
	style, err := webpage.BaseStyle()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]*bytes.Buffer{PageFile: {}, CSVFile: {}}
	if err := r.Write(Origin{Style: style}, func(name string) (io.Writer, error) { return files[name], nil }); err != nil {
		t.Fatal(err)
	}
	lines, err := csv.NewReader(files[CSVFile]).ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	kind, rows := slices.Index(lines[0], "kind"), make(map[string]int)
	for _, line := range lines[1:] {
		rows[line[kind]]++
	}
	return files[PageFile].String(), rows
}

func TestPageStaysBelow5MBWithTextsThatEscapingGrows(t *testing.T) {
	checkCrowdedPage(t, 500, 50, strings.Repeat("<'&", 500))
}

func TestPageStaysBelow5MBWith100000Operations(t *testing.T) {
	slowtest.OnlyInCI(t)
	checkCrowdedPage(t, 100_000, 3000, "no longer needed, see OPS-123")
}

// checkCrowdedPage fills every list beyond its room. The page must keep all counts, and the CSV must have every entry.
func checkCrowdedPage(t *testing.T, operations, n int, said string) {
	t.Helper()
	page, rows := written(t, crowded(operations, n, said))
	t.Logf("the page has %d bytes", len(page))
	if len(page) > 5_000_000 {
		t.Error("want at most 5 MB")
	}
	want := map[string]int{"operation": operations, declinedRow: n, waitingRow: n, freezeRow: n, policyRow: n}
	says := []string{
		fmt.Sprint(operations, " destructive operations"), fmt.Sprintf("of these %d.</b> The CSV has them all", operations),
		fmt.Sprintf("Declined requests and kept guests (%d)", n), fmt.Sprintf("Freezes (%d)", n), "more roles", "more standing orders",
	}
	for _, h := range headings {
		want[string(h.Kind)] = n
		says = append(says, fmt.Sprintf("%s (%d)", h.Title, n))
	}
	if !maps.Equal(rows, want) {
		t.Errorf("got the rows %v, want %v", rows, want)
	}
	for _, text := range says {
		if !strings.Contains(page, text) {
			t.Errorf("the page doesn't say %q", text)
		}
	}
}

func TestHugeEntryDoesNotHideTheOthers(t *testing.T) {
	r := crowded(1, 1, "short")
	huge := Change{Sentences: slices.Repeat([]string{strings.Repeat("x", 500)}, 500)}
	r.Changes = []Change{huge, {Sentences: []string{"The later change."}}}
	page, rows := written(t, r)
	if !strings.Contains(page, "The later change.") || !strings.Contains(page, "no room for 1 of these 2") {
		t.Error("the page lacks the later change, or doesn't say that it omits one")
	}
	if want := map[string]int{"operation": 1, policyRow: 2}; !maps.Equal(rows, want) {
		t.Errorf("got the rows %v, want %v", rows, want)
	}
}
