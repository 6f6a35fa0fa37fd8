package manual

import (
	"path/filepath"
	"regexp"
	"testing"
)

var releaseHeading = regexp.MustCompile(`(?m)^### (\d{4}-\d\d-\d\d \d\d:\d\d), [0-9a-f]{7,}$`)

// Operators stop reading at their own release. If its heading is missing or out of order, they skip steps or repeat them.
func TestUpgradePageListsEveryReleaseNewestFirst(t *testing.T) {
	t.Chdir(docs)
	released, err := filepath.Glob("../cmd/writ/e2e/commands/testdata/released/[0-9]*")
	if err != nil || len(released) == 0 {
		t.Fatalf("found no data of releases: %v", err)
	}

	headings := releaseHeading.FindAllStringSubmatch(readText(t, "upgrade.md"), -1)
	if len(headings) != len(released) {
		t.Errorf("upgrade.md has headings for %d releases, want %d", len(headings), len(released))
	}
	for i := 1; i < len(headings); i++ {
		above, below := headings[i-1][1], headings[i][1]
		if above <= below {
			t.Errorf("upgrade.md lists the release of %s above that of %s, want the newest first", above, below)
		}
	}
}
