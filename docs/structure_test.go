package docs_test

import (
	"path/filepath"
	"slices"
	"strings"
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

// sectionOf returns the text below a second-level heading.
func sectionOf(t *testing.T, page, heading string) string {
	t.Helper()
	_, section, found := strings.Cut(readText(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

func TestGuidesHaveTheirOwnFolder(t *testing.T) {
	var listed []string
	for _, link := range linkForm.FindAllStringSubmatch(sectionOf(t, "README.md", "Guides"), -1) {
		listed = append(listed, link[1])
	}
	slices.Sort(listed)
	if guides := pagesIn(t, "guides"); !slices.Equal(listed, guides) {
		t.Errorf("the index lists the guides %q, want those in docs/guides: %q", listed, guides)
	}
}
