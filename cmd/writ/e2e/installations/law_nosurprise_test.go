//go:build slow || long

package installations

import (
	"time"

	"github.com/writ-pve/writ/domain/gate"
)

// Law 3: no destroy is a surprise.

// news is something about a guest that must reach the recipient.
type news struct {
	what   string
	since  time.Time
	worked time.Duration
}

// judgeNews checks that removals, strandings and keeps that no person chose reach the manual's recipient.
func (w *world) judgeNews(g *guest, before string) {
	wasOut, isOut := before == "" || before == "leaving", !g.inBin() || g.state() == "leaving"
	switch {
	case g.state() == before:
	case before == "" && w.excused(lostRecords, g.orderedAt.Before(w.replacedAt)):
	case g.waits() && (wasOut || before == "entering"):
		g.news, g.triedToKeep = &news{"removal", g.orderedAt, w.worked}, false
	case g.state() == "stranded":
		g.news = &news{"stranding", w.lookedAt, w.worked}
	case isOut && !wasOut && !g.triedToKeep:
		g.news = &news{"keep", w.lookedAt, w.worked}
	}
	switch n := g.news; {
	case n == nil:
	case w.notified(n.since, g.namedIn), n.what == "stranding" && g.state() != "stranded":
		g.news = nil
	case min(w.calm, w.worked-n.worked) > noticeWithin:
		w.breach("law 3, unheard "+n.what, "no notice has named %s", g)
	}
}

// judgeRelease checks what people read before they signed the end of a freeze.
func (w *world) judgeRelease(shown string) {
	for _, g := range w.guests {
		if w.mayGo(g) {
			if !g.namedIn(shown) {
				w.breach("law 3, unnamed release", "the signer wasn't told that this releases %s", g)
			}
			w.release(g)
		}
	}
}

// releasedBy returns the guests that a new policy releases if only its demand for a backup held them.
func (w *world) releasedBy(doc gate.PolicyDocument) (all []*guest) {
	if w.policy.Roles[operator].Allow[0].Backup == "" || doc.Roles[operator].Allow[0].Backup != "" {
		return nil
	}
	for _, g := range w.guests {
		if w.isOverdue(g) && !g.backedUp && g.grant.order == nil {
			all = append(all, g)
		}
	}
	return all
}

// release notes that people have stopped holding a guest back. Its notice period begins again.
func (w *world) release(g *guest) {
	if w.isOverdue(g) {
		g.releasedAt = time.Now()
	}
	g.grant.since = nil
}

// againstSurprise judges the destroy of a guest that has waited.
func (w *world) againstSurprise(g *guest) *objection {
	agreedAt := g.orderedAt
	for _, a := range g.approvals {
		agreedAt = a.at
	}
	switch {
	case g.goneAt.Sub(g.releasedAt) < shortUndo-time.Minute:
		return &objection{"law 3, notice period", "it was overdue when people released it at " + g.releasedAt.Format(time.TimeOnly)}
	case g.unnamedAt.After(agreedAt) && !g.backedUp:
		return &objection{"law 3, unnamed release", "writ policy check didn't name it before people dropped the demand for its backup"}
	case g.isOn(storage) && precedes(w.disabledAt, g.goneAt) && w.disabledAt.After(agreedAt):
		return &objection{"law 3, disabled storage", "people haven't agreed to leave its disk behind"}
	case !w.notified(g.orderedAt, g.namedIn):
		w.breach("law 3, unheard removal", "no notice has named %s", g)
	}
	return w.againstShortNotice(g)
}
