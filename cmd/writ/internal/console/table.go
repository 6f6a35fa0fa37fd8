package console

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/writ-pve/writ/internal/text"
)

// A Table lays out text in columns. Write cells with a tab between them and a line end after each row,
// then call Flush. On a terminal, each line fits: long cells are wrapped, and a last column without room goes
// below its row. Elsewhere each row is one line, for grep.
type Table struct {
	w     io.Writer
	width int // of the terminal; 0 if there is none
	text  strings.Builder
}

// NewTable returns a table that is printed to w.
func NewTable(w io.Writer) *Table { return &Table{w: w, width: terminalWidth(w)} }

// A Screen is a writer that stands for a terminal.
type Screen interface{ Columns() int }

// terminalWidth returns 0 if w is neither a terminal nor a [Screen].
func terminalWidth(w io.Writer) int {
	if safe, ok := w.(SafeWriter); ok {
		w = safe.W
	}
	if screen, ok := w.(Screen); ok {
		return screen.Columns()
	}
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// Write implements io.Writer.
func (t *Table) Write(text []byte) (int, error) { return t.text.Write(text) }

const (
	columnGap   = 2
	minColumn   = 10 // narrower columns aren't wrapped
	minLast     = 24 // with less room, a long last column goes below its row
	belowIndent = "    "
)

// Flush prints the table.
func (t *Table) Flush() error {
	var rows [][]string
	var widths, words []int // of each column: its widest cell, and its longest word
	for line := range strings.Lines(ExactTimes(t.text.String())) {
		row := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		for i, cell := range row {
			if i == len(widths) {
				widths, words = append(widths, 0), append(words, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
			for word := range strings.FieldsSeq(cell) {
				words[i] = max(words[i], utf8.RuneCountInString(word))
			}
		}
		rows = append(rows, row)
	}
	t.text.Reset()

	if t.width > 0 && len(widths) > 0 {
		if t.lastColumnGoesBelow(widths) {
			widths = widths[:len(widths)-1]
		}
		t.narrow(widths, func(i int) int { return max(minColumn, min(words[i], minLast)) })
		t.narrow(widths, func(int) int { return minColumn / 2 }) // this breaks words
	}

	for _, row := range rows {
		beside := min(len(row), len(widths))
		if err := t.print(row[:beside], widths); err != nil {
			return err
		}
		if below := strings.Join(row[beside:], " "); below != "" {
			Paragraph(t.w, belowIndent+below)
		}
	}
	return nil
}

// lastColumnGoesBelow reports whether a long last column has too little room beside the others.
func (t *Table) lastColumnGoesBelow(widths []int) bool {
	last := len(widths) - 1
	if last <= 1 || widths[last] <= minColumn {
		return false
	}
	return lineWidth(widths[:last])+columnGap+min(widths[last], minLast) > t.width
}

func lineWidth(widths []int) int {
	total := columnGap * (len(widths) - 1)
	for _, width := range widths {
		total += width
	}
	return total
}

// narrow shrinks the widest columns until a line fits. Each column keeps its minimum width.
func (t *Table) narrow(widths []int, least func(column int) int) {
	for lineWidth(widths) > t.width {
		widest := -1
		for i, width := range widths {
			if width > least(i) && (widest < 0 || width > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return
		}
		widths[widest]--
	}
}

// Paragraph prints a text and a line end. On a terminal it wraps the text at spaces.
func Paragraph(w io.Writer, text string) {
	for _, line := range wrap(ExactTimes(text), terminalWidth(w)) {
		fmt.Fprintln(w, line)
	}
}

// PrintMore says how to get the next page of a list, if there is one. On a terminal the cursor gets its own line, unwrapped,
// so that it can be copied.
func PrintMore(w io.Writer, cursor string) {
	const more = "There is more: the same with"
	switch flag, width := "--cursor "+cursor, terminalWidth(w); {
	case cursor == "":
	case width > 0 && len(more)+1+len(flag) > width:
		fmt.Fprintf(w, "%s\n%s\n", more, flag)
	default:
		fmt.Fprintln(w, more, flag)
	}
}

func (t *Table) print(row []string, widths []int) error {
	cells, height := make([][]string, len(row)), 1
	for i, cell := range row {
		cells[i] = wrap(cell, widths[i])
		height = max(height, len(cells[i]))
	}
	for n := range height {
		var line strings.Builder
		for i, lines := range cells {
			text := ""
			if n < len(lines) {
				text = lines[n]
			}
			fmt.Fprintf(&line, "%-*s", widths[i]+columnGap, text)
		}
		if _, err := fmt.Fprintln(t.w, strings.TrimRight(line.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}

// wrap breaks a text at spaces, and longer words anywhere, into lines of at most width runes. All
// lines are indented as the first.
func wrap(text string, width int) []string {
	words := strings.TrimLeft(text, " ")
	indent := text[:len(text)-len(words)]
	width -= len(indent)
	if width < 1 || utf8.RuneCountInString(words) <= width {
		return []string{text}
	}
	var lines []string
	for rest := []rune(words); len(rest) > 0; {
		end := min(width, len(rest))
		if end < len(rest) && rest[end] != ' ' {
			for i := end; i > 0; i-- {
				if rest[i-1] == ' ' {
					end = i
					break
				}
			}
		}
		lines = append(lines, indent+strings.TrimRight(string(rest[:end]), " "))
		rest = []rune(strings.TrimLeft(string(rest[end:]), " "))
	}
	return lines
}

// OneLine keeps untrusted text on its line. Reasons and the host's task logs must not be able to
// fake lines of output.
func OneLine(s string) string {
	return strings.NewReplacer("\r\n", " ", "\n", " ", "\t", " ", "\u2028", " ", "\u2029", " ").Replace(s)
}

// Safe replaces control characters, which untrusted text could use to manipulate the terminal.
func Safe(s string) string {
	return text.MapKeepingJoiners(func(r rune) rune {
		isLayout := r == '\n' || r == '\t'
		isControl := unicode.IsControl(r) || unicode.Is(unicode.Cf, r)
		if isControl && !isLayout {
			return '·'
		}
		return r
	}, strings.ToValidUTF8(s, "·"))
}

// A SafeWriter prints text for people: it is [Safe], and has its times as people read them.
type SafeWriter struct{ W io.Writer }

// Write implements io.Writer.
func (p SafeWriter) Write(b []byte) (int, error) {
	if _, err := io.WriteString(p.W, ExactTimes(Safe(string(b)))); err != nil {
		return 0, err
	}
	return len(b), nil
}

// PrintWarnings prints one warning per line.
func PrintWarnings(w io.Writer, warnings []string) {
	for _, text := range warnings {
		fmt.Fprintf(w, "Warning: %s\n", ExactTimes(text))
	}
}

// TotalBytes formats the sum of the known sizes of some disks. Incomplete means that others have an unknown size.
func TotalBytes(known int64, incomplete bool) string {
	switch {
	case known == 0:
		return "unknown"
	case incomplete:
		return "at least " + HumanBytes(known)
	}
	return HumanBytes(known)
}

// HumanBytes formats a size, rounded to a tenth of its unit.
func HumanBytes(n int64) string { return text.Bytes(n) }

// OrDash replaces an empty cell with a dash.
func OrDash(s string) string { return cmp.Or(s, "-") }

// List joins words with commas.
func List[S ~string](words []S) string {
	plain := make([]string, len(words))
	for i, word := range words {
		plain[i] = string(word)
	}
	return strings.Join(plain, ", ")
}

// Count formats a number with its noun.
func Count(n int, one, many string) string { return text.Count(n, one, many) }

// PrintGaps prints what the service says that a list lacks.
func PrintGaps(w io.Writer, gaps []string) {
	for _, gap := range gaps {
		Paragraph(w, gap)
	}
}
