package attention

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// DamageShown limits an entry that people can't dismiss: writ doesn't see every repair.
const DamageShown = 24 * time.Hour

// An EndedOp is an operation whose effect is on record.
type EndedOp struct {
	Nonce  op.Nonce
	Class  op.Class
	Target op.Target
	Name   string // of the guest
	Effect op.Effect
	At     time.Time
}

// OfDamage lists each target on which an op that destroys data has failed half-way, unless a later op has repaired it.
func OfDamage(ops []EndedOp, now time.Time) (all []Entry) {
	listed := make(map[string]bool)
	for _, o := range ops {
		losesData := o.Effect == op.EffectPartial && o.Class.On(o.Target).Takes != class.TakesNothing
		if !losesData || now.Sub(o.At) >= DamageShown || listed[o.place()] || slices.ContainsFunc(ops, o.isRepairedBy) {
			continue
		}
		listed[o.place()] = true
		e := Entry{
			Kind: Damaged, Subject: o.place(), View: "op/" + string(o.Nonce), Notify: Elsewhere,
			Text:   fmt.Sprintf("The %s of %s failed half-way, and data may be lost", o.Class, TargetName(o.Target, o.Name)),
			Remedy: fmt.Sprintf("See writ ops show %.8s. This entry ends after a day, or once the target is repaired", string(o.Nonce)),
		}
		if g := o.Target.Guest; g != nil {
			e.damagedGuest = g.VMID
		}
		all = append(all, e)
	}
	return all
}

func (o EndedOp) isRepairedBy(later EndedOp) bool {
	repairs := later.Class == o.Class || later.Class == op.RestoreOverwrite
	return repairs && later.Effect == op.EffectDone && later.At.After(o.At) && later.place() == o.place()
}

func (o EndedOp) place() string { return TargetName(o.Target, "") }

// TargetName names a target as people do, such as web-1 (100).
func TargetName(t op.Target, name string) string {
	if t.Guest != nil {
		return GuestName(name, t.Guest.VMID)
	}
	return t.String()
}

// withoutRepeatedDamage leaves out the damage that a guest's entry from the recycle bin already reports.
func withoutRepeatedDamage(all []Entry) []Entry {
	stranded := make(map[int]bool)
	for _, e := range all {
		if e.Kind == Stuck && e.damagedGuest != 0 {
			stranded[e.damagedGuest] = true
		}
	}
	return slices.DeleteFunc(all, func(e Entry) bool { return e.Kind == Damaged && stranded[e.damagedGuest] })
}
