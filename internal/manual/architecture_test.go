//go:build slow || long

package manual

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var rowForm = regexp.MustCompile("(?m)^\\| .* \\| `([\\w./]+)` \\| (.*) \\|$")

// The files and functions in this table of architecture.md must exist.
func TestWhereToLook(t *testing.T) {
	const heading = "Where to look"
	t.Chdir(docs)
	_, table, _ := strings.Cut(readText(t, "architecture.md"), "### "+heading+"\n")
	table, _, _ = strings.Cut(table, "\n#")
	rows := rowForm.FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Fatalf("architecture.md has no table under %s", heading)
	}

	for _, row := range rows {
		code := readText(t, filepath.Join("..", row[1]))
		for name := range strings.SplitSeq(row[2], ", ") {
			name = strings.Trim(name, "`")
			if !regexp.MustCompile(`(?m)^func (?:\([^)]*\) )?` + regexp.QuoteMeta(name) + `\(`).MatchString(code) {
				t.Errorf("architecture.md: %s has no function %s", row[1], name)
			}
		}
	}
}
