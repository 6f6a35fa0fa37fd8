//go:build slow || long

package manual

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

// A reader in another zone would misread a deadline.
func TestTimeLayoutsNameTheirZone(t *testing.T) {
	t.Chdir(docs)
	withoutZone := regexp.MustCompile(`15:04(:05(\.\d+)?)?"$`)
	forEachText(t, func(file, text string) {
		if withoutZone.MatchString(text) {
			t.Errorf("%s: end the layout %s with its zone", file, text)
		}
	})
}
