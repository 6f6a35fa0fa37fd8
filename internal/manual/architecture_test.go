package manual

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var rowForm = regexp.MustCompile("(?m)^\\| .* \\| `([\\w./]+)` \\| (.*) \\|$")

func TestWhereToLook(t *testing.T) { checkFunctionsExist(t, "Where to look") }

func TestOnePlainDestroy(t *testing.T) { checkFunctionsExist(t, "One plain destroy") }

// checkFunctionsExist checks the files and functions in the table under a heading of architecture.md.
func checkFunctionsExist(t *testing.T, heading string) {
	t.Helper()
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
