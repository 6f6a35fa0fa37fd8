//go:build slow || long

package manual

import (
	"path/filepath"
	"slices"
	"testing"
)

// pagesIn returns the pages of a folder, as links name them.
func pagesIn(t *testing.T, dir string) []string {
	t.Helper()
	pages, err := filepath.Glob(filepath.Join(dir, "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("%s has no pages (error %v)", dir, err)
	}
	for i, page := range pages {
		pages[i] = filepath.ToSlash(page)
	}
	return pages
}

// manualPages returns the guides, the reference and the design.
func manualPages(t *testing.T) []string {
	t.Helper()
	return slices.Concat(pagesIn(t, "."), pagesIn(t, "guides"))
}
