package signedop

import (
	"cmp"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// Version is the supported version of the op document.
const Version = 1

// A Document orders a single operation. All members are always written, even when empty, except pointers, slices,
// those in Expect, and those marked omitzero.
type Document struct {
	Version int      `json:"version"` // 1
	Nonce   op.Nonce `json:"nonce"`   // identifies the operation
	// Audience names the agent and ledger that may run it: the agent's name, a slash, and the ledger id in 16
	// lower-case hex digits.
	Audience string    `json:"audience"`
	Class    op.Class  `json:"class"`
	Target   op.Target `json:"target"`
	Params   op.Params `json:"params"`
	Expect   Expect    `json:"expect"`
	Role     string    `json:"role"` // the signers' role
	// RequestedBy is the person who requested it, and who may also sign.
	RequestedBy string `json:"requested_by"`
	// NotBefore and ExpiresAt limit when it may start, in UTC and whole seconds.
	NotBefore time.Time `json:"not_before"`
	ExpiresAt time.Time `json:"expires_at"`
	Reason    string    `json:"reason"` // for people; one line

	// StandingOrder is the nonce of the standing order under which a program orders this. Such a document has no
	// signatures, and RequestedBy is the program.
	StandingOrder op.Nonce `json:"standing_order,omitzero"`

	// After is the nonce of the operation that stops the guest. This one may only run once that has succeeded.
	After op.Nonce `json:"after,omitzero"`

	// SetAside names the record of the guest's way into the recycle bin, where it waits to be destroyed. Such a
	// document doesn't expect a plan, because backups and snapshots go on meanwhile.
	SetAside op.Nonce `json:"set_aside,omitzero"`

	// AtOnce means that the guest in the recycle bin is destroyed as soon as people have approved, before its day.
	AtOnce bool `json:"at_once,omitzero"`

	// SignedAt is when a post-dated writ was made, in UTC and whole seconds. It is before NotBefore.
	SignedAt time.Time `json:"signed_at,omitzero"`
}

// OrderedAt returns the time from which a writ's age counts: SignedAt if it is set, otherwise NotBefore.
func (d Document) OrderedAt() time.Time {
	if d.SignedAt.IsZero() {
		return d.NotBefore
	}
	return d.SignedAt
}

// documentMembers returns the required members of a document.
func documentMembers() []string {
	return []string{
		"version", "nonce", "audience", "class", "target", "params", "expect", "role", "requested_by", "not_before",
		"expires_at", "reason",
	}
}

// Intent returns what the document orders, to compare it with a caller's request.
func (d Document) Intent() op.Intent {
	return op.Intent{Class: d.Class, Target: d.Target, Params: d.Params}
}

func (d Document) frame() frame {
	return frame{
		nonce: d.Nonce, audience: d.Audience, role: d.Role, requestedBy: d.RequestedBy,
		notBefore: d.NotBefore, expiresAt: d.ExpiresAt, reason: d.Reason, ofProgram: d.StandingOrder != "",
	}
}

// Check validates a document without clock, policy or host. Its errors are *MalformedError.
func (d Document) Check() error {
	if d.Version != Version {
		return malformed("version", "%d, this program knows only %d", d.Version, Version)
	}
	if err := d.frame().check(); err != nil {
		return err
	}
	if err := d.Intent().Check(); err != nil {
		return inField("document", err)
	}
	if d.StandingOrder != "" {
		if _, err := op.ParseNonce(string(d.StandingOrder)); err != nil {
			return malformed("standing_order", "%s", op.WithoutField(err))
		}
	}
	if err := cmp.Or(d.checkAfter(), d.checkSetAside(), d.checkSignedAt()); err != nil {
		return err
	}
	return d.Expect.check(d.Intent(), d.SetAside != "")
}

func (d Document) checkSignedAt() error {
	if d.SignedAt.IsZero() {
		return nil
	}
	if err := checkWholeSeconds("signed_at", d.SignedAt); err != nil {
		return err
	}
	if !d.SignedAt.Before(d.NotBefore) {
		return malformed("signed_at", "%s is not before not_before, %s: only a post-dated writ has it",
			d.SignedAt.Format(timeLayout), d.NotBefore.Format(timeLayout))
	}
	return nil
}

func (d Document) checkSetAside() error {
	if d.SetAside == "" && d.AtOnce {
		return malformed("at_once", "only a guest in the recycle bin has it: add set_aside, or leave it out")
	}
	if d.SetAside == "" {
		return nil
	}
	switch _, err := op.ParseNonce(string(d.SetAside)); {
	case err != nil:
		return malformed("set_aside", "%s", op.WithoutField(err))
	case len(d.SetAside) != writIDDigits:
		return malformed("set_aside", "%d digits, want %d: it can mark a guest", len(d.SetAside), writIDDigits)
	case d.SetAside == d.Nonce:
		return malformed("set_aside", "it is the document's own nonce")
	case d.Class != op.GuestDestroy:
		return malformed("set_aside", "only %s has it, this is %s", op.GuestDestroy, quote(string(d.Class)))
	case d.StandingOrder != "" && d.AtOnce:
		return malformed("at_once", "a standing order never destroys a guest in the recycle bin before its day")
	case d.Expect.Plan != "":
		return malformed("expect.plan", "not allowed with set_aside: the plan changes while the guest waits")
	}
	return nil
}

func (d Document) checkAfter() error {
	if d.After == "" {
		return nil
	}
	_, err := op.ParseNonce(string(d.After))
	switch {
	case err != nil:
		return malformed("after", "%s", op.WithoutField(err))
	case d.After == d.Nonce:
		return malformed("after", "an operation can't follow itself")
	case d.StandingOrder != "":
		return malformed("after", "an operation under a standing order follows no other")
	case !d.Intent().About().Requires(class.Stopped):
		return malformed("after", "%s needs no guest that was stopped", d.Class)
	}
	return nil
}

// inField returns a *MalformedError for an error about a field. An *op.FieldError knows its field more exactly.
func inField(field string, err error) error {
	exact, cause := op.FieldOf(err)
	return &MalformedError{Field: cmp.Or(exact, field), Why: cause.Error()}
}

// ledgerIDDigits is the length of a ledger id in hex digits.
const ledgerIDDigits = 16

func checkAudience(s string) error {
	agent, ledger, ok := strings.Cut(s, "/")
	if !ok || checkHex(ledger, ledgerIDDigits) != nil || CheckName(agent) != nil {
		return malformed("audience", "%s is not an agent's name, a slash and a ledger id of %d lower-case hex digits",
			quote(s), ledgerIDDigits)
	}
	return nil
}

// Encode returns the document's canonical bytes, or the *MalformedError of Check.
func (d Document) Encode() ([]byte, error) {
	if err := d.Check(); err != nil {
		return nil, err
	}
	d.NotBefore = d.NotBefore.UTC()
	d.ExpiresAt = d.ExpiresAt.UTC()
	d.SignedAt = d.SignedAt.UTC()
	data, err := json.Marshal(d)
	if err != nil {
		return nil, malformed("document", "%v", err)
	}
	return canonicalize(data)
}

// parseDocument parses the exact signed bytes.
func parseDocument(payload []byte) (Document, error) {
	return parsePayload[Document]("document", payload, documentMembers())
}

// clone returns a deep copy.
func (d Document) clone() Document {
	d.Target = d.Target.Clone()
	d.Params = d.Params.Clone()
	d.Expect = d.Expect.clone()
	return d
}
