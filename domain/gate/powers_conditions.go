package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// targetsInWords returns the object of a power's sentence, with a space before it, and the conditions that follow.
func (p power) targetsInWords() (object string, conditions []string) {
	if len(p.on) == 0 {
		return "", nil
	}

	p = p.simplified()
	first, they := p.on[0], "they are "
	ifs := first.onlyInWords()
	switch {
	case p.guest != 0:
		object, they, ifs = fmt.Sprintf("guest %d", p.guest), "it is ", first.inWords(p.class, p.guest)
	case isGrantedByTopic(p.class):
		object = "with the topic " + orList(first.topics)
	case !p.class.ActsOnGuest():
		object = "on " + first.storagesInWords() + forEveryGuest
	default:
		object = first.noun()
	}

	for _, t := range p.on[1:] {
		ifs = append(ifs, t.inWords(p.class, p.guest)...)
	}
	if len(ifs) > 0 {
		conditions = append(conditions, "if "+they+strings.Join(ifs, ", and "))
	}

	if p.order != nil && p.class == op.SnapshotRollback {
		conditions = append(conditions, prefixed("only to snapshot ", orList(p.order.Only.Snapshots))...)
		if p.order.ResetsPools() {
			conditions = append(conditions, "even if a guest is new under its number")
		}
	}

	var exceptions []string
	for _, t := range p.except {
		var all []string
		if words := t.inWords(p.class, p.guest); len(words) > 0 {
			all = append(all, they+strings.Join(words, " and "))
		}
		if !t.from.IsZero() {
			all = append(all, "the removal is after "+stamp(t.from))
		}
		if p.route == byDelegation && t.undo > p.undo {
			all = append(all, "the order's undo is long enough for a rule that demands more of the backup")
		}
		exceptions = append(exceptions, strings.Join(all, " and "))
	}

	if p.order != nil && p.class == op.GuestDestroy {
		if lifted := vmidsOf(p.order.Kept, p.guest); lifted != "" {
			conditions = append(conditions, "even if people kept guest "+lifted+" before "+stamp(p.order.SignedAt))
		} else if p.guest != 0 {
			exceptions = append(exceptions, "people have kept it")
		}
	}

	if len(exceptions) > 0 {
		conditions = append(conditions, "unless "+strings.Join(exceptions, ", or "))
	}
	return " " + object, conditions
}

// simplified drops the conditions that make no difference.
func (p power) simplified() power {
	whole := p.region()
	for i := len(p.except) - 1; i >= 0; i-- {
		shorter := p
		shorter.except = slices.Delete(slices.Clone(p.except), i, i+1)
		if whole.Contains(shorter.region()) {
			p = shorter
		}
	}
	shorter := p
	shorter.on = p.on[:1]
	if len(p.on) > 1 && whole.Contains(shorter.region()) {
		return shorter
	}
	return p
}

// noun names the guests without the conditions of only.
func (t targets) noun() string {
	on := t.onInWords()
	switch {
	case t.isOwn() && t.order.Terms.Guests != nil:
		return strings.TrimSpace("its own guests (including the listed guest " + vmidsOf(t.order.Terms.Guests, 0) + ") " + on)
	case t.isOwn():
		return strings.TrimSpace("its own guests " + on)
	case on == "":
		return "all guests"
	}
	return "guests " + on
}

func (t targets) guestsInWords() string {
	if words := t.inWords(op.GuestDestroy, 0); len(words) > 0 {
		return "guests that are " + strings.Join(words, " and ")
	}
	return "all guests"
}

// inWords returns all conditions. Each completes "they are ...". vmid is 0 unless only one guest matters.
func (t targets) inWords(c op.Class, vmid int) (all []string) {
	if t.isOwn() {
		own := t.order.Terms.Client + "'s own"
		if listed := vmidsOf(t.order.Terms.Guests, vmid); listed != "" {
			own += " or the listed guest " + listed
		}
		all = append(all, own)
	}
	if !c.ActsOnGuest() {
		t.vmids, t.pools = nil, nil
	}
	return slices.Concat(all, prefixed("", t.onInWords()), t.onlyInWords())
}

// onInWords is empty for all guests.
func (t targets) onInWords() string {
	if slices.Contains(t.vmids, allGuests) {
		return ""
	}
	return strings.Join(slices.Concat(
		prefixed("numbered ", orList(t.vmids)), prefixed("in pool ", orList(t.pools)), prefixed("entirely on ", t.storagesInWords()),
	), " or ")
}

func (t targets) storagesInWords() string {
	if slices.Contains(t.stores, AllStorages) {
		return "any storage"
	}
	return strings.Join(prefixed("storage ", orList(t.stores)), "")
}

func (t targets) onlyInWords() []string {
	return slices.Concat(
		prefixed("named ", orList(t.names)), prefixed("tagged ", strings.Join(t.tags, " and ")), prefixed("on node ", orList(t.nodes)))
}

func (n namePattern) String() string {
	if n.prefix {
		return n.text + "*"
	}
	return n.text
}

// vmidsOf lists the VMIDs of guests. If only isn't 0, it leaves out all others.
func vmidsOf(guests []signedop.GuestIdentity, only int) string {
	var vmids []int
	for _, g := range guests {
		if only == 0 || g.VMID == only {
			vmids = append(vmids, g.VMID)
		}
	}
	return orList(vmids)
}

// prefixed returns one phrase, or none if words is empty.
func prefixed(prefix, words string) []string {
	if words == "" {
		return nil
	}
	return []string{prefix + words}
}
