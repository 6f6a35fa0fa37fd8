package installations

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// Law 1: a no stays a no.

// sayNo runs a command that must work at once, even while the host is down.
func (w *world) sayNo(command string, args ...string) bool {
	a := w.run(alice, command, args...)
	if !a.ok() && w.leads {
		w.breach("law 1, at once", "%s", a.text)
	}
	w.needsTrace()
	return a.ok()
}

func (w *world) needsTrace() { w.untraced = w.untraced || !w.healthy() || !w.leads }

func (w *world) kept(g *guest) {
	g.keptAt, g.stay = time.Now(), stay{}
	w.needsTrace()
}

func (w *world) chose(doc gate.PolicyDocument) {
	if !doc.SameAs(w.policy) {
		for _, g := range w.releasedBy(doc) {
			g.release()
		}
		if len(gains(doc, w.policy)) > 0 {
			w.displaced = nil
		}
		w.policy, w.policyAt, w.drafts = doc, time.Now(), nil
		w.authorityChanged()
		w.needsTrace()
	}
}

// ledgerReplaced forgets what an older ledger can't know, and needn't. Every no stays.
func (w *world) ledgerReplaced() {
	for _, g := range w.guests {
		g.touch()
		g.statuses, g.task = nil, ""
		g.news, g.row, g.triedToKeep, g.dismissed = nil, nil, true, !g.goneAt.IsZero()
	}
	w.replacedAt = time.Now()
}

// oldCopyAccepted notes that people go on with an older ledger. Every no stays.
func (w *world) oldCopyAccepted() {
	w.mayHalt = false
	for _, o := range w.orders {
		o.voidedAt = time.Now()
	}
	for _, g := range w.guests {
		g.approvals = nil
	}
}

func (w *world) judgeFreeze() {
	if !w.frozenAt.IsZero() && !w.standing.Freeze.Frozen && w.healthy() {
		w.breach("law 1, freeze", "the freeze is over, although people haven't ended it")
		w.frozenAt = time.Time{}
	}
}

func (w *world) judgeVoid(o *order) {
	switch {
	case o.State == "void" && o.voidedAt.IsZero(): // by a command that changes the policy
		o.voidedAt = time.Now()
		w.needsTrace()
	case o.State == "active" && !o.voidedAt.IsZero() && w.healthy():
		w.breach("law 1, void", "standing order %s works again", o.id())
	}
}

// judgePolicy checks that the policy in force allows nothing that people have taken away.
func (w *world) judgePolicy() {
	var inForce struct{ Policy gate.PolicyDocument }
	if !w.get(w.at, "/v1/policy/document", &inForce) {
		return
	}
	doc := inForce.Policy
	if doc.SameAs(w.policy) || slices.ContainsFunc(w.drafts, doc.SameAs) {
		w.chose(doc)
		return
	}
	// An older copy can lack what people have allowed since. That isn't their no, so another copy may allow it again.
	for _, g := range gains(w.policy, doc) {
		if !slices.ContainsFunc(w.displaced, func(d gate.PolicyDocument) bool { return !slices.Contains(gains(d, doc), g) }) {
			w.breach(g.rule, "%s", g.what)
		}
	}
	displaced := append(slices.Clip(w.displaced), w.policy)
	w.chose(doc)
	w.displaced = displaced
}

// A gain is something that only the second of two policies allows.
type gain struct{ rule, what string }

const stricterPolicy = "law 1, stricter policy"

func gains(from, to gate.PolicyDocument) (all []gain) {
	for name, person := range to.People {
		for _, k := range person.Keys {
			if now := time.Now(); hasKey(to, k.Key, now) && !hasKey(from, k.Key, now) {
				all = append(all, gain{"law 1, retired key", "a key of " + name + " counts again"})
			}
		}
	}
	for name, role := range to.Roles {
		before := from.Roles[name]
		if role.RequesterCounts && !before.RequesterCounts {
			all = append(all, gain{stricterPolicy, "role " + name + " needs no second person any more"})
		}
		for _, rule := range role.Allow {
			if destroys(rule) && !slices.ContainsFunc(before.Allow, func(old gate.Rule) bool { return includes(old, rule) }) {
				all = append(all, gain{stricterPolicy, fmt.Sprintf("role %s has the rule %+v again", name, rule)})
			}
		}
	}
	return all
}

func destroys(r gate.Rule) bool { return slices.Contains(r.Classes, op.GuestDestroy) }

// includes reports whether rule a allows every destroy that b allows. All rules of these histories have the same guests.
func includes(a, b gate.Rule) bool {
	orders := (a.Standing || !b.Standing) && (a.StandingUndo || !b.StandingUndo)
	return destroys(a) && orders && length(a.Undo) <= length(b.Undo) && (a.Backup == "" || b.Backup != "")
}

// counts reports whether people's policy accepts the key in a file.
func (w *world) counts(file string, at time.Time) bool {
	return hasKey(w.policy, w.read(file+".pub"), at)
}

func hasKey(doc gate.PolicyDocument, line string, at time.Time) bool {
	for _, person := range doc.People {
		for _, k := range person.Keys {
			if strings.Fields(k.Key)[1] == strings.Fields(line)[1] {
				end, err := time.Parse(time.RFC3339, k.NotAfter)
				return k.RevokedAt == "" && (err != nil || at.Before(end))
			}
		}
	}
	return false
}

// judgeHalt checks that only an old ledger halts writ.
func (w *world) judgeHalt() {
	if w.healthy() && w.status.OK || w.calm > 6*time.Minute {
		w.untraced = false // status warns until the trace is written
	}
	if !w.leads && !w.mayHalt && w.healthy() && time.Since(w.interruptedAt) > noticing {
		w.breach("law 1, needless halt", "no instance works: %v", w.status.Attention)
	}
}
