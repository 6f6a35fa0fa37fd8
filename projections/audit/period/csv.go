package period

import (
	"cmp"
	"encoding/csv"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

type column struct {
	name string
	of   func(*Operation) string
}

// columns are a released format: add new ones at the end.
var columns = []column{
	{"began", func(o *Operation) string { return stamp(o.Began) }},
	{"ended", func(o *Operation) string { return stamp(o.Ended) }},
	{"op", func(o *Operation) string { return o.ID }},
	{"nonce", func(o *Operation) string { return o.Nonce }},
	{"class", func(o *Operation) string { return o.Class }},
	{"what", (*Operation).What},
	{"vmid", func(o *Operation) string { return number(uint64(o.VMID)) }},
	{"name", func(o *Operation) string { return o.Name }},
	{"identity", func(o *Operation) string { return o.Identity }},
	{"reason", func(o *Operation) string { return o.Reason }},
	{"requester", func(o *Operation) string { return o.Requester }},
	{"via", func(o *Operation) string { return o.Via }},
	{"approvers", func(o *Operation) string { return list(o.Approvers) }},
	{"keys", func(o *Operation) string { return list(o.Keys) }},
	{"second_person", func(o *Operation) string { return strconv.FormatBool(o.Second()) }},
	{"role", func(o *Operation) string { return o.Role }},
	{"policy", func(o *Operation) string { return number(o.Policy) }},
	{"standing_order", func(o *Operation) string {
		if o.Order == nil {
			return ""
		}
		return o.Order.Nonce
	}},
	{"outcome", func(o *Operation) string { return string(o.Outcome) }},
	{"evidence", func(o *Operation) string { return o.Evidence }},
	{"volumes", func(o *Operation) string { return list(o.Volumes) }},
	{"left_behind", func(o *Operation) string { return list(o.LeftBehind) }},
	{"backups", func(o *Operation) string {
		if o.Backups == nil {
			return ""
		}
		return o.Backups.cell()
	}},
	{"sealed", func(o *Operation) string { return strconv.FormatBool(o.Sealed) }},
	{"exceptions", func(o *Operation) string { return list(o.Exceptions) }},
	{"kind", func(o *Operation) string { return cmp.Or(string(o.kind), "operation") }},
	{"second_person_proof", func(o *Operation) string { return string(o.Proof) }},
	{"values", func(o *Operation) string { return strings.Join(o.Values, "; ") }},
	{"attempts", func(o *Operation) string { return number(uint64(o.Attempts)) }},
	{"last_attempt", func(o *Operation) string { return stamp(o.Attempted) }},
	{"requested", func(o *Operation) string { return stamp(o.Requested) }},
	{"approved", func(o *Operation) string { return stamp(o.Approved) }},
	{"late_no", (*Operation).lateNoText},
}

// noteRow returns the row for an entry of a list that is too long for the page.
func noteRow(kind Kind, n Note) *Operation {
	return &Operation{kind: kind, Began: n.At, Action: n.Title, Evidence: n.Text}
}

func stamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

func number(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

func list[S ~string](all []S) string {
	var b strings.Builder
	for i, s := range all {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(string(s))
	}
	return b.String()
}

// formula matches what a spreadsheet would evaluate. In many locales, spreadsheets begin a new cell after a semicolon.
var formula = regexp.MustCompile(`(^|;)([\pZ"]*[=+\-@])`)

func neutral(cell string) string {
	rest := strings.TrimLeft(cell, ` "`)
	if rest == "" {
		return cell
	}
	harmlessStart := rest[0] > '@' && rest[0] < 0x80
	if harmlessStart && !strings.Contains(rest, ";") {
		return cell // most begin with a letter, and the pattern is slow
	}
	return formula.ReplaceAllString(cell, "$1'$2")
}

// writeCSV writes the operations, what was destroyed outside writ, and further rows.
func (r *Report) writeCSV(w io.Writer, further []*Operation) error {
	if _, err := io.WriteString(w, "\ufeff"); err != nil { // without it, Excel doesn't read UTF-8
		return err
	}
	out, cells := csv.NewWriter(w), make([]string, len(columns))
	for i, c := range columns {
		cells[i] = c.name
	}
	_ = out.Write(cells) // Error reports it
	for _, row := range slices.Concat(r.Operations, r.outside, further) {
		for i, c := range columns {
			cells[i] = neutral(c.of(row))
		}
		_ = out.Write(cells)
	}
	out.Flush()
	return out.Error()
}
