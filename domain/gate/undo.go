package gate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// MaxUndo bounds the undo of a rule.
const MaxUndo = signedop.MaxUndo

// HasUndo reports whether a rule puts guests into the recycle bin.
func (d PolicyDocument) HasUndo() bool {
	for _, r := range d.Roles {
		if slices.ContainsFunc(r.Allow, func(rule Rule) bool { return rule.Undo != "" }) {
			return true
		}
	}
	return false
}

// undo returns how long a guest must have been in the recycle bin before the role may have it destroyed: the shortest
// time of the rules that grant the target. It is 0 if one of them has no undo. With inBin, only rules with undo count.
func (r *role) undo(c op.Class, t op.Target, facts op.Facts, inBin bool) (shortest time.Duration, granted bool) {
	for _, s := range r.rules {
		lacksUndo := inBin && s.undo == 0
		if lacksUndo || !slices.Contains(s.classes, c) {
			continue
		}
		if by, _ := s.grants(c, t, facts); by != "" && (!granted || s.undo < shortest) {
			shortest, granted = s.undo, true
		}
	}
	return shortest, granted
}

// Undo returns how long the guest of a document must have been in the recycle bin, by the present facts.
func (p *Policy) Undo(doc signedop.Document, facts op.Facts) time.Duration {
	r := p.waitsBy(doc, facts)
	if r == nil {
		return 0
	}
	undo, _ := r.undo(doc.Class, doc.Target, facts, doc.SetAside != "" && !doc.AtOnce)
	return undo
}

// checkUndo returns a reason if a guest must not be destroyed yet. It is for documents that people sign: see checkStay for
// those under a standing order.
func (p *Policy) checkUndo(now time.Time, doc signedop.Document, facts op.Facts, record *op.SetAside) (Reason, string) {
	if doc.Class != op.GuestDestroy {
		return "", ""
	}

	r := p.roles[doc.Role]
	// Even if the policy no longer demands an undo, the guest waits until the day in the signed document.
	undo, _ := r.undo(doc.Class, doc.Target, facts, doc.SetAside != "" && !doc.AtOnce)
	switch {
	case doc.SetAside == "" && undo == 0:
		return "", ""
	case doc.SetAside == "":
		return OutOfScope, fmt.Sprintf(
			"set_aside: role %s may only destroy this guest after %s in the recycle bin (undo): "+
				"request it (writ request), which puts it there, or %s",
			r.name, text.DurationInWords(undo), p.howToSkipBin(doc, facts))
	case doc.AtOnce && undo > 0:
		return OutOfScope, fmt.Sprintf("at_once: role %s may only destroy this guest after %s in the recycle bin (undo)",
			r.name, text.DurationInWords(undo))
	case record == nil || record.SetAside != doc.SetAside || record.Guest != *doc.Target.Guest:
		return NotYetValid, "set_aside: the record doesn't say that this guest was put into the recycle bin"
	case doc.AtOnce:
		return "", ""
	case now.Before(record.At.Add(undo)):
		return NotYetValid, fmt.Sprintf("set_aside: the guest was put into the recycle bin at %s, "+
			"and role %s may only destroy it %s after that (undo)",
			stamp(record.At), r.name, text.DurationInWords(undo))
	}

	if _, why := r.lacksBackup(now, doc, facts, record); why.Exists() {
		return NotYetValid, "backup: " + why.String()
	}
	return "", ""
}

// howToSkipBin says how people can destroy the guest of a document at once.
func (p *Policy) howToSkipBin(doc signedop.Document, facts op.Facts) string {
	var flags []string
	for name, r := range p.roles {
		if undo, granted := r.undo(doc.Class, doc.Target, facts, false); granted && undo == 0 {
			flags = append(flags, "--role "+name)
		}
	}
	if len(flags) == 0 {
		return "add a role without undo to the policy"
	}
	slices.Sort(flags)
	return "sign it with " + strings.Join(flags, " or ") + ", which destroys it at once"
}
