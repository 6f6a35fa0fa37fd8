package writtest

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A Screen collects output as a terminal of 80 columns.
type Screen struct{ strings.Builder }

var _ console.Screen = (*Screen)(nil)

// Columns tells tables how wide they may be.
func (*Screen) Columns() int { return 80 }

// CheckWidth fails the test for each line that doesn't fit.
func (s *Screen) CheckWidth(t testing.TB, what string) {
	t.Helper()
	for line := range strings.Lines(s.String()) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > s.Columns() {
			t.Errorf("%s has a line of %d columns: %s", what, n, line)
		}
	}
}

// RawTime matches a time in RFC 3339, which people shouldn't have to read. It doesn't match the name of a backup, or a quoted value.
var RawTime = regexp.MustCompile(`(^|[\s(])\d{4}-\d\d-\d\dT\d\d:\d\d\S*`)
