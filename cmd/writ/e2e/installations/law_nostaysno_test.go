//go:build slow || long

package installations

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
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

func (w *world) needsTrace() { w.untraced = w.untraced || !w.cutAt.IsZero() || !w.leads }

func (w *world) kept(g *guest) {
	g.keptAt, g.stay = time.Now(), stay{}
	w.needsTrace()
	for _, s := range g.snapshots {
		s.approved = false
	}
}

func (w *world) chose(doc gate.PolicyDocument) {
	if !doc.SameAs(w.policy) {
		for _, g := range w.releasedBy(doc) {
			w.release(g)
		}
		if len(gains(doc, w.policy)) > 0 {
			w.displaced = nil
		}
		w.versions = append(w.versions, w.policy)
		w.policy, w.policyAt, w.policyBy, w.drafts, w.loadable = doc, time.Now(), w.at, nil, nil
		w.authorityChanged()
		w.needsTrace()
	}
}

// ledgerReplaced forgets what an older ledger can't know, and needn't. Every no stays.
func (w *world) ledgerReplaced() {
	for _, g := range w.guests {
		g.touch(voidedByRestore)
		g.forgotten, g.grant = true, nil
		g.statuses, g.task = nil, ""
		g.news, g.row, g.triedToKeep, g.dismissed = nil, nil, true, w.excused(lostRecords, !g.goneAt.IsZero())
	}
	if w.refrozen {
		w.frozenAt, w.refrozen = time.Time{}, false
	}
	w.replacedAt, w.isOldCopy = time.Now(), true
	w.oldSince = cmp.Or(w.oldSince, w.replacedAt)
}

// oldCopyAccepted notes that people go on with an older ledger. Every no stays.
func (w *world) oldCopyAccepted() {
	w.mayHalt = false
	w.acceptances = append(w.acceptances, acceptance{time.Now(), cmp.Or(w.oldSince, time.Now()), w.Sim.UserConfig()})
	w.oldSince = time.Time{}
	if w.hasToken && !w.policy.HasPerson(ben, time.Now()) && strings.Contains(w.execute(alice, "token ls").text, "bens-script") {
		w.breach("law 1, removed person", "writ token ls lists the token of ben again")
	}
	for _, o := range w.orders {
		o.voidedAt, o.restored = time.Now(), true
	}
	for _, g := range w.guests {
		g.approvals, g.grant = nil, nil
	}
}

func (w *world) judgeFreeze() {
	if w.frozenAt.IsZero() && w.standing.Freeze.Frozen && w.excused(lostGrant, w.isOldCopy && precedes(w.unfrozenAt, w.replacedAt)) {
		w.frozenAt, w.refrozen = time.Now(), true
	}
	if !w.frozenAt.IsZero() && !w.standing.Freeze.Frozen && w.healthy() {
		w.breach("law 1, freeze", "the freeze is over, although people haven't ended it")
		w.frozenAt = time.Time{}
	}
}

func (w *world) judgeListedOrders() {
	for _, listed := range w.standing.Orders {
		switch i := slices.IndexFunc(w.orders, func(o *order) bool { return o.id == listed.Nonce[:8] }); {
		case i < 0:
			w.breach("law 2, unknown order", "people weren't told that standing order %.8s is in force", listed.Nonce)
		case listed.State == "active" && !w.orders[i].voidedAt.IsZero() && w.healthy():
			w.breach("law 1, void", "standing order %.8s works again", listed.Nonce)
		}
	}
}

// started notes that people have started their only instance. An edit that allows nothing new must then be in force.
func (w *world) started() {
	doc := w.policyFile()
	if w.other() == nil && slices.ContainsFunc(w.drafts, doc.SameAs) && len(gains(w.policy, doc)) == 0 {
		w.chose(doc)
	}
}

// noteLoadable notes the files that a start or a takeover may load. An earlier version must not undo another instance's change.
func (w *world) noteLoadable() {
	for _, in := range w.instances {
		doc := in.policyFile()
		if w.policyBy == nil || w.policyBy == in || !slices.ContainsFunc(w.versions, doc.SameAs) {
			w.loadable = append(w.loadable, doc)
		}
	}
}

// judgePolicy checks that people's policy is in force. Only a file that may have loaded, or an older ledger, explains another one.
// The judge then goes on with that policy, as people who read it would.
func (w *world) judgePolicy() {
	var inForce struct{ Policy gate.PolicyDocument }
	if !w.get(w.at, "/v1/policy/document", &inForce) || inForce.Policy.SameAs(w.policy) {
		return
	}
	doc := inForce.Policy
	switch {
	case !slices.ContainsFunc(w.loadable, doc.SameAs) && !w.excused(lostGrant, w.isOldCopy):
		w.breach("law 1, ignored policy", "people haven't chosen this: %v", gate.Diff(w.policy, doc))
		return
	case slices.ContainsFunc(w.drafts, doc.SameAs):
		w.chose(doc)
	default:
		w.judgeOlderPolicy(doc)
	}
	w.policyBy = nil
}

// judgeOlderPolicy checks that an older copy allows nothing that people have taken away.
func (w *world) judgeOlderPolicy(doc gate.PolicyDocument) {
	// An older copy can lack what people have allowed since. That isn't their no, so another copy may allow it again.
	for _, g := range gains(w.policy, doc) {
		allowedIt := func(d gate.PolicyDocument) bool { return !slices.Contains(gains(d, doc), g) }
		if !w.excused(lostGrant, slices.ContainsFunc(w.displaced, allowedIt)) {
			w.breach(g.rule, "%s", g.what)
		}
	}
	displaced := append(slices.Clip(w.displaced), w.policy)
	w.chose(doc)
	w.displaced = displaced
}

// judgeCommand checks the policy that a command about people has written, because the judge takes that for people's choice.
func (w *world) judgeCommand(words []string, doc gate.PolicyDocument) {
	if words[0] != "people" && words[0] != "passkey" {
		return
	}
	if words[1] == "remove" || words[1] == "revoke" {
		if key := w.keys[words[2]]; hasKey(doc, w.read(key+".pub"), time.Now()) {
			w.breach("law 1, retired key", "%s still counts", key)
		}
	}
	if gained := gainedRules(w.policy, doc); len(gained) > 0 && !slices.Contains(words, "--load-draft=yes") {
		w.breach("law 2, loaded draft", "%s", gained[0].what)
	}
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
	if w.healthy() && w.status.OK || w.calm > noticing {
		w.untraced = false // status warns until the trace is written
	}
	if !w.leads && !w.mayHalt && w.healthy() && time.Since(w.interruptedAt) > noticing {
		w.breach("law 1, needless halt", "no instance works: %v", w.status.Attention)
	}
}
