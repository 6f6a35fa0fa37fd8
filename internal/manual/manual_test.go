//go:build slow || long

package manual

import (
	"strings"
	"testing"
)

func TestIndexListsEveryPageOnce(t *testing.T) {
	t.Chdir(docs)
	index := readText(t, "README.md")
	_, tables, _ := strings.Cut(index, "\n## ") // the introduction may link to pages, too
	for _, page := range manualPages(t) {
		if n := strings.Count(tables, "]("+page+")"); n != 1 && page != "README.md" {
			t.Errorf("docs/README.md lists %s %d times, want once", page, n)
		}
	}
}
