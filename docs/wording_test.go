package docs_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// forEachText calls check with each string in the program. It skips the simulator, which speaks as Proxmox VE does.
func forEachText(t *testing.T, check func(file, text string)) {
	t.Helper()
	for _, dir := range []string{"../cmd", "../domain", "../adapters", "../internal/text"} {
		err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (entry.Name() == "pvesim" || entry.Name() == "e2e" || strings.HasSuffix(path, "test")):
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				if text, ok := node.(*ast.BasicLit); ok && text.Kind == token.STRING {
					check(filepath.ToSlash(path), text.Value)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestProgramFollowsGlossaryAndNamesZones(t *testing.T) {
	rules := map[string]*regexp.Regexp{
		"say stranded":                 regexp.MustCompile(`\b(is|are) stuck\b`),
		"say outside writ":             regexp.MustCompile(`without\s+an\s+order`),
		"say request, writ or call":    regexp.MustCompile(`\b(first|earlier|another|unsigned) order\b`),
		"count with text.Count":        regexp.MustCompile(`(requires|of|of the) %d people`),
		"end the layout with its zone": regexp.MustCompile(`15:04(:05(\.\d+)?)?"$`),
	}
	const logLine = `"something was destroyed without an order"` // operators' alerts match it
	forEachText(t, func(file, text string) {
		for advice, wrong := range rules {
			if wrong.MatchString(text) && text != logLine {
				t.Errorf("%s: %s: %s", file, advice, text)
			}
		}
	})
}
