package docs_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var rowForm = regexp.MustCompile("(?m)^\\| .* \\| `([\\w./]+)` \\| (.*) \\|$")

func TestWhereToLook(t *testing.T) {
	_, table, _ := strings.Cut(readText(t, "architecture.md"), "### Where to look\n")
	table, _, _ = strings.Cut(table, "\n### ")
	rows := rowForm.FindAllStringSubmatch(table, -1)
	if len(rows) == 0 {
		t.Fatal("architecture.md has no table under Where to look")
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

func TestCoreIsOnFirstScreen(t *testing.T) {
	const screen = 24 // lines
	top := strings.Join(strings.Split(readText(t, "architecture.md"), "\n")[:screen], "\n")
	for _, part := range []string{"RunSignedJob", "domain/op/machine.go", "domain/bin/machine.go", "projections/appliedkeys", "projections/recoveryqueue"} {
		if !strings.Contains(top, "`"+part+"`") {
			t.Errorf("the first %d lines of architecture.md don't name %s", screen, part)
		}
	}
}
