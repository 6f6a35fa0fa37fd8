package route

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Scope is what a caller may do.
type Scope string

// The scopes.
const (
	ScopeSubmit  Scope = "submit"  // submit writs
	ScopeRead    Scope = "read"    // read ops, events, metrics and audit reports
	ScopeResolve Scope = "resolve" // submit signed resolutions
	ScopeVoid    Scope = "void"    // void writs, which needs no signature
	ScopeRequest Scope = "request" // request ops, and see and withdraw one's own requests
	ScopeAgent   Scope = "agent"   // for AI agents: request ops, and see only their own requests
	ScopeBackup  Scope = "backup"  // back up and export the ledger, including envelopes that can still be submitted
)

// Scopes lists all scopes.
func Scopes() []Scope {
	return []Scope{ScopeSubmit, ScopeRead, ScopeResolve, ScopeVoid, ScopeRequest, ScopeAgent, ScopeBackup}
}

// scopeNames lists them for people.
func scopeNames() string { return joinScopes(Scopes(), ", ") }

func joinScopes(scopes []Scope, between string) string {
	names := make([]string, len(scopes))
	for i, s := range scopes {
		names[i] = string(s)
	}
	return strings.Join(names, between)
}

// A Token authenticates one caller. The service only knows its hash.
//
// A plain SHA-256 is enough, because a token is 256 random bits. A slow hash would let clients overload the
// service.
type Token struct {
	Name   string    // of the caller; recorded as submitted_by
	SHA256 op.Digest // of the token's bytes
	Scopes []Scope
	// Owner is the person who owns the caller, by the name in the policy; optional. Requests of the caller
	// count as the owner's.
	Owner string
	// Expires is when the token expires; zero means never.
	Expires time.Time
	// Created is when the token was made. Passkeys that the policy had before then can't sign in.
	Created time.Time
	// Links let the caller sign in to the web page. A token with links may have no SHA256.
	Links []Link
}

// A Link lets one browser sign in, once.
type Link struct {
	SHA256 op.Digest // of its secret, which is as random as a token
	Made   time.Time
}

// LinkLifetime is how long a link works.
const LinkLifetime = 10 * time.Minute

// hasExpired reports whether the token has expired. It only reads the clock for a token that can expire.
func (t Token) hasExpired(now func() time.Time) bool {
	return !t.Expires.IsZero() && !now().Before(t.Expires)
}

// Check validates a token. Errors name the field.
func (t Token) Check() error {
	if err := signedop.CheckName(t.Name); err != nil {
		return fmt.Errorf("name: %w", err)
	}
	hasNoSecret := t.SHA256 == (op.Digest{}) && len(t.Links) == 0
	if hasNoSecret || t.SHA256 == op.DigestOf(nil) {
		return fmt.Errorf("sha256: missing, or the hash of an empty token; create a token with: writ token create")
	}
	return checkRights(t.Scopes, t.Owner)
}

// digests returns the hashes of the token and its links.
func (t Token) digests() []op.Digest {
	var all []op.Digest
	if t.SHA256 != (op.Digest{}) {
		all = append(all, t.SHA256)
	}
	for _, l := range t.Links {
		all = append(all, l.SHA256)
	}
	return all
}

// A CertificateClient authenticates the holder of a certificate from one of the server's client authorities.
type CertificateClient struct {
	Name string // of the caller; recorded as submitted_by
	// Subject is the certificate's whole subject in the form of RFC 2253, such
	// as CN=controller,O=Lab. It is compared exactly.
	Subject string
	Scopes  []Scope
	Owner   string // see Token.Owner
}

// Check validates a client. Errors name the field.
func (c CertificateClient) Check() error {
	if err := signedop.CheckName(c.Name); err != nil {
		return fmt.Errorf("name: %w", err)
	}
	if !strings.Contains(c.Subject, "=") {
		return fmt.Errorf("subject: %q is not a subject such as CN=controller,O=Lab", c.Subject)
	}
	return checkRights(c.Scopes, c.Owner)
}

func checkRights(scopes []Scope, owner string) error {
	if owner != "" {
		if err := signedop.CheckName(owner); err != nil {
			return fmt.Errorf("owner: %w", err)
		}
	}
	return CheckScopes(scopes)
}

// CheckScopes validates a caller's scopes.
func CheckScopes(scopes []Scope) error {
	if len(scopes) == 0 {
		return fmt.Errorf("scopes: empty; choose from %s", scopeNames())
	}
	for i, s := range scopes {
		if !slices.Contains(Scopes(), s) {
			return fmt.Errorf("scopes[%d]: unknown scope %q; choose from %s", i, s, scopeNames())
		}
	}
	return nil
}

// CheckCallers validates all callers together. No two may share a name, token or subject.
func CheckCallers(tokens []Token, clients []CertificateClient) error {
	names, taken := map[string]bool{}, errors.New("name: already used by another caller")
	digests, subjects := map[op.Digest]bool{}, map[string]bool{}

	for _, t := range tokens {
		err := t.Check()
		if err == nil && names[t.Name] {
			err = taken
		}
		for _, d := range t.digests() {
			if err == nil && digests[d] {
				err = errors.New("sha256: already used by another token or link")
			}
			digests[d] = true
		}
		if err != nil {
			return fmt.Errorf("token of %q: %w", Clip(t.Name), err)
		}
		names[t.Name] = true
	}

	for _, c := range clients {
		err := c.Check()
		switch {
		case err != nil:
		case names[c.Name]:
			err = taken
		case subjects[c.Subject]:
			err = errors.New("subject: already used by another caller")
		}
		if err != nil {
			return fmt.Errorf("client %q: %w", Clip(c.Name), err)
		}
		names[c.Name], subjects[c.Subject] = true, true
	}
	return nil
}

// SetTokens replaces all tokens, for new requests at once and for open streams at their next heartbeat. After
// an error the old ones stay.
func (a *Authenticator) SetTokens(tokens []Token) error {
	if err := CheckCallers(tokens, a.cfg.Clients); err != nil {
		return err
	}
	own := slices.Clone(tokens)
	a.tokens.Store(&own)
	return nil
}
