//go:build slow || long

package approvals

import (
	"strings"
	"testing"
)

func TestDeletionsKeepHeadingsAndSectionsOfDifferences(t *testing.T) {
	first := deletionText{headline: "first"}
	first.sections[sectionWarnings] = paragraphs("\n  WARNING:\n    - protected\n")
	first.sections[sectionSigned] = paragraphs("  common\n  moved\n")
	second := deletionText{headline: "second"}
	second.sections[sectionWarnings] = paragraphs("\n  WARNING:\n    - missing\n")
	second.sections[sectionSigned] = paragraphs("  common\n")
	second.sections[sectionUnsigned] = paragraphs("  moved\n")

	var out strings.Builder
	printDeletions(&out, []deletionText{first, second})

	got := strings.Join(strings.Fields(out.String()), " ")
	const want = "first WARNING: - protected signed: moved second WARNING: - missing not signed: moved"
	if !strings.Contains(got, want) || strings.Count(got, "common") != 1 {
		t.Errorf("got\n%s\nwant the common line once, and then %q", &out, want)
	}
}
