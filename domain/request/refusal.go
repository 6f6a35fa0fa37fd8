package request

import (
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/refusal"
)

// Reasons of refusals, besides those of the gate.
const (
	reasonNotOpen      = "not-open"          // it has ended
	reasonRunning      = refusal.InFlight    // too late: the op is on record
	reasonTooMany      = "too-many-requests" // of the caller, or of all
	reasonTooLarge     = "too-large"         // for the record
	reasonNotThere     = refusal.NotFound    // the target
	reasonOther        = "another-target"    // not the target that is meant
	reasonNoIdentity   = "no-identity"       // the target has no unique identity
	reasonNoExecutor   = "no-executor"       // no executor for the class
	reasonPlan         = "plan-incomplete"   // some of what would be lost is unknown
	reasonNotNow       = "not-now"           // the guest must be changed first
	reasonKeyUsed      = "key-used"          // for another request
	reasonMalformed    = string(gate.Malformed)
	reasonLifetime     = string(gate.LifetimeTooLong)
	reasonScopeMissing = "scope-missing" // the caller may not do this
)

func refused(reason, field, format string, args ...any) *RefusedError {
	return refusal.Refused(reason, field, format, args...)
}

func unavailable(format string, args ...any) *UnavailableError {
	return refusal.Unavailable(format, args...)
}
