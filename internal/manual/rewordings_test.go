//go:build slow || long

package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/notice"
)

// quotesOldRecords reports whether a file may have a phrase of old records, because it must recognize them.
func quotesOldRecords(path, phrase string) bool {
	isTable := strings.HasSuffix(path, "/notice/plain.go") || strings.HasSuffix(path, "/static/rewordings.js")
	isOldDefaultReason := strings.HasSuffix(path, "/static/words.js") && phrase == "the request was withdrawn"
	return isTable || isOldDefaultReason
}

// Otherwise the terminal and the page would word one fact differently, and a search for a user's message would miss its source.
func TestSourceHasNoPhraseThatIsRewordedOnDisplay(t *testing.T) {
	t.Chdir(docs)
	files := 0
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && path != ".." && (name == "testdata" || strings.HasPrefix(name, ".")) {
			return fs.SkipDir
		}

		texts := textsIn(t, path)
		files += min(len(texts), 1)
		for pair := range slices.Chunk(notice.Rewordings(), 2) {
			hasPhrase := slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, pair[0]) })
			if hasPhrase && !quotesOldRecords(filepath.ToSlash(path), pair[0]) {
				t.Errorf("%s: write %q instead of %q", path, pair[1], pair[0])
			}
		}
		return nil
	})
	if err != nil || files < 500 {
		t.Errorf("searched %d files: %v", files, err)
	}
}

// textsIn returns the strings of a Go source file, or the whole of a script.
func textsIn(t *testing.T, path string) (texts []string) {
	t.Helper()
	switch {
	case strings.HasSuffix(path, ".js"):
		script, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return []string{string(script)}
	case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"):
		return nil
	}

	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		switch node.(type) {
		case *ast.BasicLit, *ast.BinaryExpr:
			texts = append(texts, joinedText(node))
		}
	}
	return texts
}

// joinedText returns the text of a string, or of a sum of strings. It replaces all else with a question mark.
func joinedText(node ast.Node) string {
	switch n := node.(type) {
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return joinedText(n.X) + joinedText(n.Y)
		}
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text
		}
	}
	return "?"
}
