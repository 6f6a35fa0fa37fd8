package installations

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// This file has the steps in which people decide about guests and standing orders.

// pickPerson mostly returns a person who may sign. People whose key was retired try, too.
func (w *world) pickPerson(d *dice) string {
	person := oneOf(d, alice, ben)
	if d.roll(5) > 0 && !w.counts(w.keys[person], time.Now()) {
		return colleague(person)
	}
	return person
}

func colleague(person string) string {
	if person == alice {
		return ben
	}
	return alice
}

// requester returns in whose name a person signs a file.
func (w *world) requester(signer string) string {
	if w.policy.Roles[operator].RequesterCounts {
		return signer
	}
	return colleague(signer)
}

func (g *guest) flag() string { return fmt.Sprintf("--%s=%d", g.Kind, g.VMID) }

func (w *world) keep(d *dice) bool {
	g := w.pickGuest(d, (*guest).inBin)
	if g == nil {
		return false
	}
	a := w.run(alice, "keep", g.flag())
	w.afterKeep(g, a)
	return true
}

func (w *world) afterKeep(g *guest, a answer) {
	g.promise, g.news, g.triedToKeep = nil, nil, true
	if a.code == console.ExitTryAgain { // also if the guest is safe, but still has its marks
		w.look()
	}
	if a.ok() || g.state() == "leaving" {
		w.kept(g)
	}
}

func (w *world) request(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return !g.inBin() || g.state() == "stranded" })
	if g == nil {
		return false
	}
	g.ordered()
	w.run(w.pickPerson(d), "request --reason unused", g.flag())
	return true
}

func (w *world) destroyNow(d *dice) bool {
	g := w.pickGuest(d, (*guest).inBin)
	if g == nil {
		return false
	}
	g.touch()
	w.run(w.pickPerson(d), "bin destroy --reason full", g.flag())
	return true
}

// pickRequest returns an open request that lacks approvals, and its guest.
func (w *world) pickRequest(d *dice) (row, *guest) {
	var list struct{ Requests []row }
	w.ask(&list, "requests ls")
	var found row
	g := w.pickGuest(d, func(g *guest) bool {
		i := slices.IndexFunc(list.Requests, func(r row) bool { return r.isAbout(g) && r.State == "open" && r.Missing != "" })
		if i >= 0 {
			found = list.Requests[i]
		}
		return i >= 0
	})
	return found, g
}

func (w *world) approve(d *dice) bool {
	r, g := w.pickRequest(d)
	if g == nil {
		return false
	}
	person := w.pickPerson(d)
	w.say("%s reads the request for %s.", person, g)
	// A signature may count even if the command then fails, for example because the op does.
	g.approvals = append(g.approvals, approval{w.keys[person], time.Now(), r.Role != operator})
	g.promise = nil
	w.run(person, "approve --yes --key", w.keys[person], r.Nonce[:8])
	return true
}

func (w *world) decline(d *dice) bool {
	r, g := w.pickRequest(d)
	if g == nil {
		return false
	}
	w.say("alice reads the request for %s.", g)
	if a := w.run(alice, "decline", r.Nonce[:8]); g.inBin() && g.row.Nonce == r.Nonce && r.Role == operator {
		w.afterKeep(g, a)
	}
	return true
}

func (w *world) signOrder(d *dice) bool {
	terms := fmt.Sprintf("{client: %s, classes: [guest-destroy], on: {vmids: [100-9000]}, limits: [{ops: %d, per: 1h}]%s}",
		w.pickClient(d), oneOf(d, 20, 20, 2), oneOf(d, ", undo: 10m", ", undo: 10m", ", undo: 10m", ", undo: 15m", ""))
	person, file := w.pickPerson(d), w.newFile("standing")
	w.write("terms.yaml", terms)
	w.say("%s writes terms.yaml: %s", person, terms)
	if w.sign(person, file, "--standing terms.yaml --valid-for "+oneOf(d, "90d", "90d", "12m")).ok() {
		w.run(person, "standing add", file)
	}
	return true
}

func (w *world) sign(person, file, what string) answer {
	return w.run(person, "sign "+what+" --reason routine --yes", "--config", w.at.name+"/writ.yaml",
		"--requested-by", w.requester(person), "--key", w.keys[person], "--out", file)
}

func (w *world) pickOrder(d *dice) *order {
	open := slices.DeleteFunc(slices.Clone(w.orders), func(o *order) bool { return !o.voidedAt.IsZero() || o.lost })
	if len(open) == 0 {
		return nil
	}
	return open[len(open)-1-oneOf(d, 0, 0, 1, 2)%len(open)]
}

func (w *world) renewOrder(d *dice) bool {
	o, person := w.pickOrder(d), w.pickPerson(d)
	if o == nil || o.Undo == "" {
		return false
	}
	w.run(w.requester(person), "standing renew --yes --key", w.keys[person], o.id())
	return true
}

func (w *world) voidOrder(d *dice) bool {
	o := w.pickOrder(d)
	if o == nil {
		return false
	}
	w.authorityChanged()
	if w.sayNo("standing void --reason runaway", o.id()) {
		o.voidedAt = time.Now()
	}
	return true
}

func (w *world) freeze(*dice) bool {
	if !w.frozenAt.IsZero() {
		return false
	}
	if w.sayNo("freeze --reason incident") {
		w.frozenAt = time.Now()
		w.authorityChanged()
	}
	return true
}

func (w *world) unfreeze(d *dice) bool {
	if !w.standing.Freeze.Frozen {
		return false
	}
	person, file := w.pickPerson(d), w.newFile("unfreeze")
	shown := w.sign(person, file, fmt.Sprint("--role owner --unfreeze ", w.standing.Freeze.Freeze))
	if shown.ok() && w.run(person, "unfreeze", file).ok() {
		w.frozenAt = time.Time{}
		w.interrupted()
		w.judgeRelease(shown.text)
	}
	return true
}

func (w *world) dismiss(*dice) bool {
	i := slices.IndexFunc(w.guests, func(g *guest) bool { return !g.dismissed && w.hasLeftover(g) })
	if i >= 0 {
		w.guests[i].dismissed = w.run(alice, "bin dismiss", w.guests[i].disk()).ok()
	}
	return i >= 0
}
