package docs_test

import (
	"path"
	"path/filepath"
	"regexp"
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

func TestRecipesAreInContributing(t *testing.T) {
	recipes := sectionOf(t, "../CONTRIBUTING.md", "Recipes")
	for _, heading := range []string{
		"Adding a class", "Another call that people can approve", "A new version of Proxmox VE", "A new event, or a new member",
	} {
		if !strings.Contains(recipes, "### "+heading+"\n") {
			t.Errorf("CONTRIBUTING.md lacks the recipe %q", heading)
		}
	}
	if step := regexp.MustCompile(`(?m)^1\. .*`).FindString(readText(t, "architecture.md")); step != "" {
		t.Errorf("architecture.md has steps, which belong in CONTRIBUTING.md: %s", step)
	}
}

func TestArchitectureShowsFoldersBeforeDetails(t *testing.T) {
	_, after, _ := strings.Cut(readText(t, "architecture.md"), "| folder | holds |")
	if !strings.Contains(after, "| the survey is for |") {
		t.Error("architecture.md must show the folders before the survey's timings")
	}
}

func TestDecisionsExplainTheModelOfTheHost(t *testing.T) {
	if !strings.Contains(readText(t, "decisions.md"), "`domain` models Proxmox VE on purpose") {
		t.Error("decisions.md doesn't say that domain models Proxmox VE on purpose")
	}
}

func TestReadmeHasFewLimitations(t *testing.T) {
	section := sectionOf(t, "../README.md", "Limitations of this version")
	if n := strings.Count(section, "\n* "); n < 5 || n > 7 {
		t.Errorf("the README has %d limitations, want about six. The others belong in docs/limitations.md", n)
	}
	if !strings.Contains(section, "](docs/limitations.md)") {
		t.Error("the README's limitations don't link to the others")
	}
}

func TestOnePageListsLimitations(t *testing.T) {
	list := regexp.MustCompile(`(?mi)^#+ (limits|(known )?limitations.*|not covered)$`)
	exempt := []string{"limitations.md", "configuration.md"} // the configuration has a section named limits
	for _, page := range manualPages(t) {
		heading := list.FindString(readText(t, page))
		if heading != "" && !slices.Contains(exempt, path.Base(page)) {
			t.Errorf("%s has the section %q, which belongs in limitations.md", page, heading)
		}
	}
}

func TestUpgradePageStaysShort(t *testing.T) {
	const limit = 2500 // includes the marks of tables and lists
	if n := len(strings.Fields(readText(t, "upgrade.md"))); n > limit {
		t.Errorf("upgrade.md has %d words, want at most %d: keep only what people must do, and what ends the way back", n, limit)
	}
}
