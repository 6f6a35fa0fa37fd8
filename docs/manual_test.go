package docs_test

import (
	"strings"
	"testing"
)

func TestIndexListsEveryPageOnce(t *testing.T) {
	index := readText(t, "README.md")
	_, tables, _ := strings.Cut(index, "\n## ") // the introduction may link to pages, too
	for _, page := range manualPages(t) {
		if n := strings.Count(tables, "]("+page+")"); n != 1 && page != "README.md" {
			t.Errorf("docs/README.md lists %s %d times, want once", page, n)
		}
	}
}

// Readers compare these words of the guides with their screen.
func TestGuidesQuoteMessages(t *testing.T) {
	source := sourceText(t)
	for page, messages := range map[string][]string{
		"start.md": {"All is set up.", "and click Remove on the test guest", "read the warnings above", "All is well."},
		"daily-work.md": {
			"(writ approve ID):", "in the recycle bin (writ keep GUEST):", "at once, no recycle bin", "HELD BY THE BIN",
			"To free space now: writ bin destroy GUEST", "waiting for approval", "waits for approval",
		},
		"a-year-with-writ.md":      {"All is well.", "NO RECYCLE BIN", "off for good"},
		"terraform-and-ansible.md": {"at the gateway. It doesn't work at the host.", "nothing is destroyed without approval"},
		"auditors.md": {
			"Completeness was not checked", "sha256 of all lines but the last", "approved by a second person",
			"All ids, chain hashes, transitions, signatures and decisions were checked and hold.",
		},
		"something-went-wrong.md": {
			"The service can't reach Proxmox VE", "The service isn't ready", "No operation starts", "See writ recovery show",
			"is stuck in the recycle bin", "stays protected after a lost request", "destroyed without approval", "Look at:",
		},
	} {
		text := readText(t, "guides/"+page)
		for _, message := range messages {
			if quoted, printed := strings.Contains(text, message), strings.Contains(source, message); !quoted || !printed {
				t.Errorf("%q: quoted in %s: %t, in the source: %t; want both", message, page, quoted, printed)
			}
		}
	}
}

func TestAuditorsGuideAsksForAReviewOfKeptPolicies(t *testing.T) {
	const want = "only count once someone other than the administrator has reviewed them"
	if !strings.Contains(readText(t, "guides/auditors.md"), want) {
		t.Errorf("the guide doesn't say that copies of the policy %s", want)
	}
}

func TestFirstLimitationPointsToRehearsal(t *testing.T) {
	_, limitations, _ := strings.Cut(readText(t, "../README.md"), "## Limitations of this version\n\n* ")
	first, _, _ := strings.Cut(limitations, "\n* ")
	for _, want := range []string{"has run on", "writ rehearse"} {
		if !strings.Contains(first, want) {
			t.Errorf("the README's first limitation lacks %q: %s", want, first)
		}
	}
}
