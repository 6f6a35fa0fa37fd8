//go:build slow || long

package manual

import (
	"os"
	"strings"
	"testing"
)

// releasedLinks are the pages and headings that messages, templates, units and alerts name. Installations keep the last three
// after an upgrade.
var releasedLinks = []string{
	"agents.md",
	"audit.md",
	"classes.md",
	"configuration.md",
	"containers.md#upgrading-the-database",
	"examples/compose-secrets.sh",
	"incidents.md#a-copy-of-the-ledger-alone",
	"incidents.md#a-restored-eventstoredb",
	"incidents.md#alarms",
	"incidents.md#an-old-copy-of-the-ledger",
	"installing.md#another-disk",
	"installing.md#callers",
	"installing.md#in-an-lxc-container",
	"installing.md#remove-it",
	"operations.md#back-up",
	"policy.md",
	"security.md",
	"upgrade.md#going-back",
	"runbooks/WritAppendsUncertain.md",
	"runbooks/WritBypassed.md",
	"runbooks/WritDown.md",
	"runbooks/WritHostUnreachable.md",
	"runbooks/WritLateTask.md",
	"runbooks/WritLaunchingStopped.md",
	"runbooks/WritLedgerDiskFilling.md",
	"runbooks/WritNotReady.md",
	"runbooks/WritNoticesGivenUp.md",
	"runbooks/WritNoticesNotDelivered.md",
	"runbooks/WritOpUnreadable.md",
	"runbooks/WritOpWaitsForPerson.md",
	"runbooks/WritOtherCopy.md",
	"runbooks/WritQueueNearlyFull.md",
	"runbooks/WritUserConfigFilling.md",
	"runbooks/WritViewBehind.md",
}

func TestReleasedLinksStillWork(t *testing.T) {
	t.Chdir(docs)
	for _, link := range releasedLinks {
		page, anchor, hasAnchor := strings.Cut(link, "#")
		if _, err := os.Stat(page); err != nil {
			t.Errorf("a released version names docs/%s: %v", page, err)
			continue
		}
		if hasAnchor && !hasHeading(t, page, anchor) {
			t.Errorf("a released version names the heading #%s of docs/%s, which is gone", anchor, page)
		}
	}
}
