package signedop

import (
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/op"
)

const (
	// ResolutionPayloadType is the DSSE payload type of a resolution, version 1.
	ResolutionPayloadType = "application/vnd.writ.resolution.v1+json"

	// ResolutionSSHNamespace is the SSHSIG namespace for resolutions. It differs from SSHNamespace, so that people who
	// sign with ssh-keygen must state what they sign.
	ResolutionSSHNamespace = "writ-resolution@v1"

	// ResolutionVersion is the supported version of the resolution.
	ResolutionVersion = 1
)

// A Verdict is the outcome that a resolution records for an attempt.
type Verdict string

// The verdicts.
const (
	VerdictSucceeded Verdict = "succeeded"
	VerdictFailed    Verdict = "failed"
)

// A Resolution settles an attempt whose outcome the host's state doesn't prove. The signers have checked it themselves, and
// are responsible for the verdict. The resolution only applies to the state that they saw: before applying it, compare
// Nonce, Attempt and Revision with the operation's stream, and reject it if there is a newer event other
// than a fence.
//
// All members are always written.
type Resolution struct {
	Version int      `json:"version"` // 1
	Nonce   op.Nonce `json:"nonce"`   // the operation's
	// Audience is as in a Document.
	Audience string `json:"audience"`
	Attempt  int    `json:"attempt"` // number of the attempt, from 1
	// Revision is the newest event in the operation's stream that the signers saw. It is at least 1, because an
	// operation that was only claimed has sent nothing, and needs no resolution.
	Revision uint64  `json:"revision"`
	Verdict  Verdict `json:"verdict"`
	// Effect is what the attempt did to the host: done if it succeeded, and none, partial or unknown if it failed. None
	// allows the same writ to run again, so it also asserts that no request of this attempt can still take effect. All
	// other effects spend the nonce.
	Effect op.Effect `json:"effect"`
	Role   string    `json:"role"` // the signers' role
	// RequestedBy, NotBefore, ExpiresAt and Reason are as in a Document. The times limit when the resolution may be
	// submitted.
	RequestedBy string    `json:"requested_by"`
	NotBefore   time.Time `json:"not_before"`
	ExpiresAt   time.Time `json:"expires_at"`
	Reason      string    `json:"reason"`
}

// resolutionMembers returns the required members of a resolution.
func resolutionMembers() []string {
	return []string{
		"version", "nonce", "audience", "attempt", "revision", "verdict", "effect", "role", "requested_by", "not_before",
		"expires_at", "reason",
	}
}

func (r Resolution) frame() frame {
	return frame{
		nonce: r.Nonce, audience: r.Audience, role: r.Role, requestedBy: r.RequestedBy,
		notBefore: r.NotBefore, expiresAt: r.ExpiresAt, reason: r.Reason,
	}
}

// Check validates a resolution without clock, policy or stream. Its errors are *MalformedError.
func (r Resolution) Check() error {
	if r.Version != ResolutionVersion {
		return malformed("version", "%d, this program knows only %d", r.Version, ResolutionVersion)
	}
	if err := r.frame().check(); err != nil {
		return err
	}
	if r.Attempt < 1 || r.Attempt > maxInteger {
		return malformed("attempt", "%d is not the number of an attempt: they count from 1", r.Attempt)
	}
	if r.Revision < 1 || r.Revision > maxInteger {
		return malformed("revision", "%d is not the revision of an event after the claim: 1 to %d is required",
			r.Revision, int64(maxInteger))
	}
	return r.checkVerdict()
}

// checkVerdict rejects contradictory verdicts and effects.
func (r Resolution) checkVerdict() error {
	if !r.Effect.Known() {
		return malformed("effect", "%s is not one of none, done, partial and unknown", quote(string(r.Effect)))
	}
	switch r.Verdict {
	case VerdictSucceeded:
		if r.Effect != op.EffectDone {
			return malformed("effect", "%s: an attempt succeeded only if its effect is done", r.Effect)
		}
		return nil
	case VerdictFailed:
		// If others caused the effect, the attempt's own effect is none, or unknown if that is uncertain.
		if r.Effect == op.EffectDone {
			return malformed("effect", "done: an attempt whose effect is done has succeeded; if others did it, "+
				"say none, or unknown if that is not certain")
		}
		return nil
	}
	return malformed("verdict", "%s is neither succeeded nor failed", quote(string(r.Verdict)))
}

// Encode returns the resolution's canonical bytes, or the *MalformedError of Check.
func (r Resolution) Encode() ([]byte, error) {
	if err := r.Check(); err != nil {
		return nil, err
	}
	r.NotBefore, r.ExpiresAt = r.NotBefore.UTC(), r.ExpiresAt.UTC()
	data, err := json.Marshal(r)
	if err != nil {
		return nil, malformed("resolution", "%v", err)
	}
	return canonicalize(data)
}

// parseResolution parses the exact signed bytes.
func parseResolution(payload []byte) (Resolution, error) {
	return parsePayload[Resolution]("resolution", payload, resolutionMembers())
}

// An UnverifiedResolution is a valid resolution whose signatures are not verified: anyone may have written it. It is
// immutable.
type UnverifiedResolution struct {
	received

	resolution Resolution
}

// ParseResolution parses an envelope with a resolution, and rejects other kinds of documents. It copies the bytes. Its errors
// are *MalformedError.
func ParseResolution(raw []byte) (*UnverifiedResolution, error) {
	env, err := parseEnvelope(raw, kindResolution)
	if err != nil {
		return nil, err
	}
	res, err := parseResolution(env.payload)
	if err != nil {
		return nil, err
	}
	return &UnverifiedResolution{received: receivedFrom(raw, env), resolution: res}, nil
}

// Nonce returns the unverified nonce of the operation. Use it only to look up the operation.
func (u *UnverifiedResolution) Nonce() op.Nonce { return u.resolution.Nonce }

// String shortens the nonce.
func (u *UnverifiedResolution) String() string {
	return "unverified resolution of " + u.Nonce().Short()
}

// UnverifiedResolution returns the unverified resolution, to show it to people. For decisions use
// [UnverifiedResolution.Verify].
func (u *UnverifiedResolution) UnverifiedResolution() Resolution { return u.resolution }

// Verify checks each signature as [Unverified.Verify] does.
func (u *UnverifiedResolution) Verify(trusted []Key) (*VerifiedResolution, []Outcome) {
	keys, outcomes := u.verify(trusted)
	if len(keys) == 0 {
		return nil, outcomes
	}
	return &VerifiedResolution{proven: u.proven(keys), resolution: u.resolution}, outcomes
}

// A VerifiedResolution is a resolution with at least one valid signature of a trusted key. Only
// [UnverifiedResolution.Verify] returns it. It is immutable.
type VerifiedResolution struct {
	proven

	resolution Resolution
}

// String shortens the nonce.
func (v *VerifiedResolution) String() string {
	return "verified resolution of " + v.resolution.Nonce.Short()
}

// Resolution returns the signed resolution.
func (v *VerifiedResolution) Resolution() Resolution { return v.resolution }

// SealResolution returns the envelope of a resolution, signed by all signers.
func SealResolution(res Resolution, signers ...Signer) ([]byte, error) {
	payload, err := res.Encode()
	return seal(kindResolution, payload, err, signers)
}
