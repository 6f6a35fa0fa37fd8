package bin

import (
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// The names under which the service voids the order of a guest. No caller has a name in parentheses.
const (
	ByBin   = "(recycle bin)"
	ByHand  = "(protection removed)" // by people, so writ leaves the protection to them
	ByNewer = "(newer request)"
	ByStop  = "(shutdown)"
)

// CallerOrNone returns a recorded name, or "" if it is one of the service's own.
func CallerOrNone(name string) string {
	if !IsCaller(name) {
		return ""
	}
	return name
}

// IsCaller reports whether a caller voided an order, not the service. The parentheses are part of the recorded format. A
// user of the host may begin with one, but ends with a realm.
func IsCaller(voidedBy string) bool {
	return !strings.HasPrefix(voidedBy, "(") || !strings.HasSuffix(voidedBy, ")")
}

// VoidedByKeep reports whether an order's void is the first step of a keep.
func VoidedByKeep(o *op.Op) bool { return o.State == op.StateVoided && keepInVoid(o.Voided) != nil }

// keepInVoid returns the event that completes such a keep; nil for any other void.
func keepInVoid(v *op.Voided) *Kept {
	cause := map[string]Cause{ByBin: KeptStarted, ByHand: KeptUnprotected, ByStop: KeptRunning}[v.VoidedBy]
	if IsCaller(v.VoidedBy) {
		cause = KeptByPerson
	}
	if cause == "" {
		return nil
	}
	return &Kept{By: v.VoidedBy, Cause: cause, Reason: v.Reason}
}
