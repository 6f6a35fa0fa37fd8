package people

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/policychange"
)

// lastHolder returns the only person who holds a role, apart from one who is leaving. It returns "" if there are several.
func (p policyDraft) lastHolder(leaving string, now time.Time) string {
	doc := p.Document()
	holders := slices.DeleteFunc(slices.Collect(maps.Keys(doc.People)), func(name string) bool {
		return name == leaving || !doc.HasPerson(name, now) || len(rolesOf(doc, name)) == 0
	})
	if len(holders) != 1 {
		return ""
	}
	return holders[0]
}

// rolesThatNeedOthers returns those of a person's roles in which they can't request and approve alone.
func (p policyDraft) rolesThatNeedOthers(person string) []string {
	doc := p.Document()
	return slices.DeleteFunc(rolesOf(doc, person), func(name string) bool {
		return doc.Roles[name].RequesterCounts && doc.Roles[name].Quorum == 1
	})
}

// workAlone lets one approval suffice in a person's roles, even the requester's.
func (p policyDraft) workAlone(person string) {
	for _, name := range p.rolesThatNeedOthers(person) {
		p.Set("true", "roles", name, "requester_counts")
		p.Set("1", "roles", name, "quorum")
		if p.Document().Roles[name].OffWeb > 1 {
			p.Set("1", "roles", name, "off_web")
		}
	}
}

// offerWorkingAlone asks whether the last person may approve their own requests. It reports whether they will. That weakens
// the policy, so it needs an explicit answer: --yes isn't enough.
func (c *personChange) offerWorkingAlone(ctx context.Context) (bool, error) {
	last := c.policy.lastHolder(c.result.Person, c.Now())
	if last == "" && c.f.secondPerson == policychange.No {
		return false, console.Usagef("--second-person no is for going back to one person, "+
			"but the roles wouldn't have exactly one holder. To keep the others and change a role, edit %s", c.policy.Path)
	}
	if len(c.policy.rolesThatNeedOthers(last)) == 0 {
		return false, nil
	}

	asks := c.CanAsk() && !c.f.yes
	if asks && c.f.secondPerson == "" {
		c.Say("Only %s is left. While a second person must approve, no request of %[1]s can be approved.", last)
	}
	second, err := c.YesOrNo(ctx, asks, "second-person", string(c.f.secondPerson), "Must a second person still approve", true)
	if err != nil {
		return false, err
	}

	if second {
		c.warn("only %s is left, and a second person must approve. Add a colleague with writ invite NAME. "+
			"To work alone, run: writ people remove %s --second-person no", last, c.result.Person)
		return false, nil
	}
	c.policy.workAlone(last)
	return true, nil
}
