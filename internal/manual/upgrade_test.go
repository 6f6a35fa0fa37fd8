//go:build slow || long

package manual

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var releaseHeading = regexp.MustCompile(`(?m)^### (\d{4}-\d\d-\d\d \d\d:\d\d), [0-9a-f]{7,}$`)

// Operators stop reading at their own release. If its heading is missing or out of order, they skip steps or repeat them.
func TestEveryReleaseIsListedNewestFirst(t *testing.T) {
	t.Chdir(docs)
	released, err := filepath.Glob("../cmd/writ/e2e/commands/testdata/released/[0-9]*")
	if err != nil || len(released) == 0 {
		t.Fatalf("found no data of releases: %v", err)
	}

	// The changelog ends with the release with which the other page begins.
	pages := readText(t, "../CHANGELOG.md") + readText(t, "untagged-releases.md")
	headings := slices.CompactFunc(releaseHeading.FindAllStringSubmatch(pages, -1), slices.Equal)
	if len(headings) != len(released) {
		t.Errorf("CHANGELOG.md and untagged-releases.md have headings for %d releases, want %d", len(headings), len(released))
	}
	for i := 1; i < len(headings); i++ {
		above, below := headings[i-1][1], headings[i][1]
		if above <= below {
			t.Errorf("the release of %s is listed above that of %s, want the newest first", above, below)
		}
	}
}

// Every operator reads this page at every upgrade.
func TestUpgradePageStaysShort(t *testing.T) {
	t.Chdir(docs)
	if words := len(strings.Fields(readText(t, "upgrade.md"))); words > 700 {
		t.Errorf("upgrade.md has %d words, want at most 700: a release's own steps go into CHANGELOG.md", words)
	}
}
