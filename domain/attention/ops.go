package attention

import (
	"cmp"
	"fmt"

	"github.com/writ-pve/writ/domain/leftover"
)

// An Op is an operation that recovery couldn't finish.
type Op struct {
	Nonce, ID, Class string
	Target           string // as people name it
	Why              string // its outcome is unknown; may be empty
}

// OfUnknownOutcome is the entry of an op that people must settle.
func OfUnknownOutcome(o Op) Entry {
	e := Entry{
		Kind: Outcome, Subject: cmp.Or(o.ID, o.Nonce), View: "settle/" + o.Nonce, Notify: Elsewhere,
		Text:   fmt.Sprintf("The outcome of %s of %s is unknown", o.Class, o.Target),
		Remedy: fmt.Sprintf("See writ recovery show %.8s", o.Nonce),
	}
	if o.Why != "" {
		e.Text += ": " + o.Why
	}
	return e
}

// OfUnchecked counts the ops that a crash or restart has left in flight, and whose state recovery doesn't know yet.
func OfUnchecked(ops int) []Entry {
	if ops == 0 {
		return nil
	}
	return []Entry{{
		Kind: Unknown, Subject: "interrupted operations", View: "ops", Notify: Elsewhere, NeedsHost: true,
		Text:   "Recovery is still checking " + count(ops, "interrupted operation", "interrupted operations"),
		Remedy: "Wait a moment, or see writ recovery ls",
	}}
}

// OfCorruptOp is the entry of an op in flight whose record can't be read.
func OfCorruptOp(o Op) Entry {
	e := OfUnknownOutcome(o)
	e.View, e.Notify = "record", WhenFirstSeen
	e.Text, e.Remedy = fmt.Sprintf("Operation %.8s has an unreadable record", cmp.Or(o.Nonce, "(no id)")), runAudit
	if o.Class != "" {
		e.Text += fmt.Sprintf(", so the outcome of %s of %s is unknown", o.Class, o.Target)
	}
	return e
}

// OfProtected is the entry of an op whose fence people must lift.
func OfProtected(o Op) Entry {
	return Entry{
		Kind: Protected, Subject: o.ID, View: "op/" + o.Nonce,
		Text: o.Target + " stays protected after a lost call", Remedy: "See writ recovery ls",
	}
}

// OfBypassed counts what was destroyed without an op in the last week.
func OfBypassed(destroyed int) []Entry {
	if destroyed == 0 {
		return nil
	}
	return []Entry{{
		Kind: Bypassed, View: "ops", Notify: Elsewhere,
		Text:   count(destroyed, "thing was", "things were") + " destroyed without approval in the last week",
		Remedy: "See writ changes",
	}}
}

// OfFailedBypasses counts the destroys without an op that failed in the last week.
func OfFailedBypasses(failed int) []Entry {
	if failed == 0 {
		return nil
	}
	return []Entry{{
		Kind: Bypassed, Subject: "failed", View: "ops", Notify: Elsewhere,
		Text:   count(failed, "attempt", "attempts") + " to destroy something without approval failed in the last week, perhaps half-way",
		Remedy: "See writ changes",
	}}
}

// OfLeftovers lists the disks that destroys have left behind.
func OfLeftovers(disks []leftover.Disk) (all []Entry) {
	for _, d := range disks {
		all = append(all, Entry{
			Kind: Leftover, Subject: d.Volume + " " + d.Node + " " + d.OpID, View: "ops",
			Text: fmt.Sprintf("The destroy of guest %d left %s behind on node %s", d.VMID, d.Volume, d.Node),
			Remedy: fmt.Sprintf("Delete it: writ request --class volume-delete --node %s --volume %s --reason leftover. "+
				"Or leave it there: writ bin dismiss %[2]s", d.Node, d.Volume),
		})
	}
	return all
}
