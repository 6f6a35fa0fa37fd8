package gate

import (
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// A ResolutionDecision is the gate's answer about a resolution. The zero value
// allows nothing.
type ResolutionDecision struct {
	Reason Reason
	Detail string // as in a Decision
	// Verified is set only if the resolution is allowed. Its keys are exactly
	// those of Signers.
	Verified *signedop.VerifiedResolution
	// Signers are the signatures that counted: one for each person.
	Signers []op.Signer
	Role    string // of the resolution
	// PolicySerial is the policy that decided.
	PolicySerial uint64

	permitted bool // only Resolve sets it, so no other package can make an allowed one
}

// Allowed reports whether enough people with the right to resolve have signed. Only
// Resolve can make an allowed ResolutionDecision.
func (d ResolutionDecision) Allowed() bool {
	return d.permitted && d.Reason == Signed && d.Verified != nil
}

// Resolve decides whether a resolution is valid: well formed, for this agent and
// ledger, within its validity, and signed by the quorum of a role that may resolve. The
// checks and reasons are in the order of Authenticate. It is pure and may be called
// concurrently.
//
// It does not check the op. The caller may carry out an allowed resolution only if the
// op is launching or task-running in the attempt that the resolution names, and has had
// no events but fences since the revision that it names. The caller must append the event
// right after those it has read. The signers vouch only for the verdict: before the
// caller records the effect none, a fence must ensure that no request of the attempt can
// still take effect.
func Resolve(now time.Time, p *Policy, site Site, raw []byte) ResolutionDecision {
	if p == nil {
		p = &Policy{}
	}
	refuse := func(r Reason, why string) ResolutionDecision {
		d := p.refuse(r, why)
		return ResolutionDecision{Reason: d.Reason, Detail: d.Detail, PolicySerial: d.PolicySerial}
	}

	if len(raw) == 0 {
		return refuse(Unsigned, "envelope: missing, an op is settled only by a signed resolution")
	}
	u, err := signedop.ParseResolution(raw)
	if err != nil {
		return refuse(Malformed, err.Error())
	}

	signed, outcomes := u.Verify(p.trusted)
	sigs := p.judge(now, outcomes)
	if r, why := unusable("resolution", sigs); r != "" {
		return refuse(r, why)
	}

	res := signed.Resolution()
	signers, r, why := p.agree(now, site, termsOfResolution(res), sigs)
	if r != "" {
		return refuse(r, why)
	}

	// Verified must contain only the keys that counted. The results are cached.
	verified, _ := u.Verify(p.keysOf(signers))
	if verified == nil {
		panic("gate: internal error: signatures that counted do not verify")
	}

	detail := fmt.Sprintf("roles.%s may resolve; signed by %s", res.Role, people(signers))
	return ResolutionDecision{
		Reason: Signed, Detail: text.Shorten(detail, MaxDetailBytes), Verified: verified, Signers: signers,
		Role: res.Role, PolicySerial: p.Serial(), permitted: true,
	}
}

// CheckResolution returns a reason if no signatures could make a resolution valid now. It runs the checks of Resolve that
// don't depend on signatures.
func CheckResolution(now time.Time, p *Policy, site Site, r signedop.Resolution) (Reason, string) {
	if p == nil {
		p = &Policy{}
	}
	t := termsOfResolution(r)
	role, ok := p.roles[t.role]
	if !ok {
		return RoleNotPermitted, fmt.Sprintf("role: the policy has no role %s", quote(t.role))
	}
	if why := t.mayNot(role); why.Exists() {
		return RoleNotPermitted, why.String()
	}
	return p.checkPlaceAndTime(now, site, t)
}
