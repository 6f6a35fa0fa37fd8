package gate

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// A Reason says why the gate decided as it did. Programs may rely on the set of
// reasons; the Detail is for people.
type Reason string

// The reasons. Benign, Signed and Standing allow; all others refuse.
const (
	Benign           Reason = "benign"
	Signed           Reason = "signed"
	UnknownClass     Reason = "unknown-class"
	Unsigned         Reason = "unsigned"
	Malformed        Reason = "malformed"
	BadSignature     Reason = "bad-signature"
	UnknownKey       Reason = "unknown-key"
	KeyRevoked       Reason = "key-revoked"
	KeyExpired       Reason = "key-expired" // or not yet valid
	QuorumNotMet     Reason = "quorum-not-met"
	RoleNotPermitted Reason = "role-not-permitted"
	OutOfScope       Reason = "out-of-scope"
	WrongAudience    Reason = "wrong-audience"
	Expired          Reason = "expired"
	NotYetValid      Reason = "not-yet-valid"
	LifetimeTooLong  Reason = "lifetime-too-long"
	IntentMismatch   Reason = "intent-mismatch"
	NotPermitted     Reason = "not-permitted" // benign without a rule
	NonceReused      Reason = "nonce-reused"  // given by the engine, which knows the stream
	NonceSpent       Reason = "nonce-spent"   // given by the engine, which knows the stream
	TooEarly         Reason = "too-early"     // given by the engine: an op that must come first has not succeeded
	Self             Reason = "self"

	// Reasons for ops that programs order under standing orders. Standing allows the op.
	Standing       Reason = "standing"
	StandingVoid   Reason = "standing-void"
	StandingFrozen Reason = "standing-frozen"
	NotCovered     Reason = "not-covered"
	LimitReached   Reason = "limit-reached"
)

// Reasons returns every reason, in the order of the documentation.
func Reasons() []Reason {
	return []Reason{
		Benign, Signed, UnknownClass, Unsigned, Malformed, BadSignature, UnknownKey, KeyRevoked, KeyExpired,
		QuorumNotMet, RoleNotPermitted, OutOfScope, WrongAudience, Expired, NotYetValid, LifetimeTooLong,
		IntentMismatch, NotPermitted, NonceReused, NonceSpent, TooEarly, Self, Standing, StandingVoid, StandingFrozen,
		NotCovered, LimitReached,
	}
}

// Known reports whether the reason is one of the set.
func (r Reason) Known() bool { return slices.Contains(Reasons(), r) }

// A Decision is the gate's answer. The zero value allows nothing.
type Decision struct {
	Reason Reason
	// Detail names the field, its value and the remedy. It has at most MaxDetailBytes,
	// quotes untrusted text escaped and shortened, and contains no whole nonce.
	Detail string
	// Verified is set only if the op is allowed by its signatures (Signed). Its
	// keys are exactly those of Signers.
	Verified *signedop.Verified
	// Signers are the signatures that counted: one for each person; none if
	// the op is benign.
	Signers []op.Signer
	Role    string // of the document; empty if the op is benign
	// StandingOrder is the nonce of the standing order under which the op is allowed. Signers are
	// then those who signed that.
	StandingOrder op.Nonce
	// Use is the op's number among those that were counted against it, from 1.
	Use int
	// PolicySerial is the policy that decided; 0 if none was asked.
	PolicySerial uint64

	permitted bool // only Permit sets it, so no other package can make an allowed Decision
}

// Allowed reports whether the op may run. Only Permit can make an allowed Decision.
func (d Decision) Allowed() bool {
	switch {
	case !d.permitted:
		return false
	case d.Reason == Signed:
		return d.Verified != nil
	case d.Reason == Benign:
		return d.Verified == nil
	case d.Reason == Standing:
		return d.Verified == nil && d.StandingOrder != ""
	}
	return false
}

// MaxDetailBytes bounds a Decision's detail.
const MaxDetailBytes = 1024

// Refuse returns a refusal that does not come from the policy, such as the engine's
// for a reused nonce. It panics if the reason allows.
func Refuse(reason Reason, detail string) Decision {
	allows := reason == Benign || reason == Signed || reason == Standing
	if allows || !reason.Known() {
		panic("gate: internal error: refusal for the reason " + string(reason))
	}
	return Decision{Reason: reason, Detail: text.Shorten(detail, MaxDetailBytes)}
}

func (p *Policy) refuse(reason Reason, detail string) Decision {
	d := Refuse(reason, detail)
	d.PolicySerial = p.Serial()
	return d
}

// people lists the names of signers.
func people(signers []op.Signer) string {
	names := make([]string, len(signers))
	for i, s := range signers {
		names[i] = s.Person
	}
	return strings.Join(names, ", ")
}
