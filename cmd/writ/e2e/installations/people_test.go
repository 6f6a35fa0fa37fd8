//go:build slow || long

package installations

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/signedop"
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
	g.did("kept", alice, a.ok() && g.waits())
	w.judgeKeep(g, a)
	w.afterKeep(g, a)
	return true
}

func (w *world) afterKeep(g *guest, a answer) {
	g.grant, g.promise, g.news, g.triedToKeep = nil, nil, nil, true
	if a.ok() || a.saysSafe() { // a safe guest can still have its marks
		w.kept(g)
	}
}

func (w *world) request(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return !g.inBin() || g.state() == "stranded" || g.state() == "due" })
	if g == nil {
		return false
	}
	g.ordered()
	g.grant = nil // the new request replaces its order
	person := w.pickPerson(d)
	a := w.run(person, "request --reason unused", g.flag())
	g.did("requested", person, a.ok())
	var r row
	if m := regexp.MustCompile(`nonce +(\w+)`).FindStringSubmatch(a.text); m != nil && w.get(w.at, "/v1/requests/"+m[1], &r) {
		w.judgeHeir(g, r)
	}
	return true
}

func (w *world) destroyNow(d *dice) bool {
	g := w.pickGuest(d, (*guest).inBin)
	if g == nil {
		return false
	}
	person := w.pickPerson(d)
	g.did("requested", person, w.run(person, "bin destroy --reason full", g.flag()).ok())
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
	w.approveAs(w.pickPerson(d), r, g)
	return true
}

func (w *world) approveAs(person string, r row, g *guest) answer {
	w.say("%s reads the request for %s.", person, g)
	at := time.Now()
	a := w.run(person, "approve --yes --key", w.keys[person], r.Nonce[:8])
	g.did("approved", person, a.ok())
	// A signature may count even if the command then fails, for example because the op does.
	if r.Class != "guest-destroy" {
		for _, s := range g.snapshots {
			s.approved = s.approved || regexp.MustCompile(s.name+`\b`).MatchString(a.text)
		}
		return a
	}
	w.sawOrder(g, r.Nonce)
	atOnce := strings.Contains(a.text, "NO RECYCLE BIN")
	given := approval{key: w.keys[person], at: at, atOnce: atOnce, shown: a.text}
	if a.ok() {
		given.accepted = r.Nonce
	}
	g.approvals = append(g.approvals, given)
	if atOnce {
		g.grant = nil // the approved request replaces its order
	} else if a.ok() && g.namedIn(a.text) {
		g.grant, g.promise = &grant{key: w.keys[person], alone: r.RequestedBy == person, at: w.reading()}, nil
		if r.RequestedBy+"@pam" == clicker { // any one signer may be the person behind the shared login
			g.grant.alone, g.grant.secondKey = true, g.keyThatApproved(r.Nonce, colleague(person))
		}
		if _, day, ok := strings.Cut(a.text, "Not before "); ok {
			g.grant.notBefore, _ = time.Parse("2006-01-02 15:04", strings.TrimSpace(day)[:16])
		}
	}
	return a
}

// keyThatApproved returns the key with which a person has last approved a request, or "".
func (g *guest) keyThatApproved(nonce, person string) (key string) {
	for _, a := range g.approvals {
		if a.accepted == nonce && strings.HasPrefix(a.key, person) {
			key = a.key
		}
	}
	return key
}

func (w *world) decline(d *dice) bool {
	r, g := w.pickRequest(d)
	if g == nil {
		return false
	}
	w.say("alice reads the request for %s.", g)
	g.did("kept", alice, false)
	if a := w.run(alice, "decline", r.Nonce[:8]); g.inBin() && g.row.Nonce == r.Nonce && r.Role == operator {
		w.afterKeep(g, a)
	}
	return true
}

// refuse ends a request whose guest doesn't wait, in any way. The tool then repeats its call under a new standing order.
func (w *world) refuse(d *dice) bool {
	r, g := w.pickRequest(d)
	if g == nil || w.hasBin() || r.Class != "guest-destroy" {
		return false
	}
	command := oneOf(d, fmt.Sprint("keep ", g.VMID), "keep "+g.Name, "decline "+r.Nonce[:8], "void "+r.Nonce[:8])
	if w.sayNo(command+" --reason needed") && r.RequestedBy == tool {
		g.declinedAt, g.task = time.Now(), ""
		w.signAndAdd(w.pickPerson(d), terms{client: tool, limit: 20, validFor: year})
		w.removeAs(tool, g)
	}
	return true
}

func (w *world) signOrder(d *dice) bool {
	t := terms{client: w.pickClient(d), limit: oneOf(d, 20, 20, 2), undo: oneOf(d, shortUndo, shortUndo, shortUndo, longUndo, 0)}
	person := w.pickPerson(d)
	t.validFor = oneOf(d, year, year, 12*time.Minute)
	if !w.hasBin() {
		t.undo = 0
	}
	w.signAndAdd(person, t)
	return true
}

func (w *world) signAndAdd(person string, t terms) {
	what, file := "classes: [guest-destroy]", w.newFile("standing")
	if t.snapshots {
		what = "classes: [snapshot-delete]"
	} else if t.undo > 0 {
		what += ", undo: " + minutes(t.undo)
	}
	text := fmt.Sprintf("{client: %s, %s, on: {vmids: [100-9000]}, limits: [{ops: %d, per: 1h}]}", t.client, what, t.limit)
	w.write("terms.yaml", text)
	w.say("%s writes terms.yaml: %s", person, text)
	signed := w.sign(person, file, "--standing terms.yaml --valid-for "+minutes(t.validFor))
	if signed.ok() && w.run(person, "standing add", file).ok() {
		o, err := signedop.ParseStandingOrder([]byte(w.read(file)))
		w.must(err)
		w.added(string(o.Nonce())[:8], t, person, w.requester(person), signed.text)
	}
}

func minutes(d time.Duration) string { return fmt.Sprintf("%.0fm", d.Minutes()) }

func (w *world) sign(person, file, what string) answer {
	return w.run(person, "sign "+what+" --reason routine --yes", "--config", w.at.name+"/writ.yaml",
		"--requested-by", w.requester(person), "--key", w.keys[person], "--out", file)
}

func (w *world) pickOrder(d *dice) *order {
	open := slices.DeleteFunc(slices.Clone(w.orders), func(o *order) bool { return !o.voidedAt.IsZero() })
	if len(open) == 0 {
		return nil
	}
	return open[len(open)-1-oneOf(d, 0, 0, 1, 2)%len(open)]
}

func (w *world) renewOrder(d *dice) bool {
	o, person := w.pickOrder(d), w.pickPerson(d)
	if o == nil || o.undo == 0 {
		return false
	}
	a := w.run(w.requester(person), "standing renew --yes --key", w.keys[person], o.id)
	w.addedBy(a.text, o.terms, person, w.requester(person))
	return true
}

func (w *world) voidOrder(d *dice) bool {
	o := w.pickOrder(d)
	if o == nil {
		return false
	}
	w.authorityChanged()
	if w.sayNo("standing void --reason runaway", o.id) {
		w.voided(o)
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
		w.frozenAt, w.refrozen, w.unfrozenAt = time.Time{}, false, cmp.Or(w.unfrozenAt, time.Now())
		w.judgeRelease(shown.text)
		w.interrupted()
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
