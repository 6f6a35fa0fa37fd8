package route

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

// passkeyMark begins the cookie of a session that began with a passkey.
const passkeyMark = "passkey."

// IsPersonal reports whether a token belongs to the person with its name. A program's token can have a person's name too,
// but it has no links, or acts for another person.
func (t Token) IsPersonal() bool {
	ownedByAnother := t.Owner != "" && !strings.EqualFold(t.Owner, t.Name)
	return len(t.Links) > 0 && !ownedByAnother && !slices.Contains(t.Scopes, ScopeAgent)
}

// tokenOfKey returns the token with whose scopes a passkey signs in, or nil.
func (a *Authenticator) tokenOfKey(k signin.Key) *Token {
	tokens := *a.tokens.Load()
	i := slices.IndexFunc(tokens, func(t Token) bool { return t.Name == k.Person && t.IsPersonal() })
	if i < 0 {
		return nil
	}
	t := &tokens[i]
	// People make a passkey after they have used a link. So a passkey that is older than the token was made under an
	// earlier token, which was revoked. A new link must not readmit the device that the revocation locked out.
	if t.hasExpired(a.now) || a.isOfRemoved(t) || !k.Since.After(t.Created) {
		return nil
	}
	return t
}

// MaySignIn reports whether a key can sign in to the web page now.
func (a *Authenticator) MaySignIn(k signin.Key) bool {
	return len(k.Origins) > 0 && k.ValidAt(a.now()) && a.tokenOfKey(k) != nil
}

// SignInWithPasskey checks a passkey's proof, and returns the browser's cookie and its caller.
func (a *Authenticator) SignInWithPasskey(r *http.Request, proof signin.Proof) (cookie string, c Caller, p *Problem) {
	ctx, cancel := context.WithTimeout(r.Context(), signInTimeout)
	defer cancel()
	key, err := a.cfg.Passkeys.Verify(ctx, proof)
	if err != nil {
		return "", Caller{}, a.passkeyProblem(ctx, err)
	}

	if a.cfg.ReadTokens != nil {
		a.cfg.ReadTokens() // the token may have been revoked a moment ago
	}
	t := a.tokenOfKey(key)
	if t == nil {
		return "", Caller{}, NewProblem(http.StatusUnauthorized, Unauthorized,
			"this passkey can't sign in, because the access of "+key.Person+" was revoked or has expired. "+
				"Make a new one with: writ invite "+key.Person)
	}

	own := rand.Text() + rand.Text() // 256 bits
	id, until, err := a.cfg.Passkeys.SignIn(ctx, key, proof.Challenge, op.DigestOf([]byte(own)))
	if err != nil {
		return "", Caller{}, a.passkeyProblem(ctx, err)
	}

	a.log.Info("signed in to the web page with a passkey", "caller", t.Name, "from", r.RemoteAddr)
	c = callerOfPasskey(t, id, until)
	return a.newCookie(r, passkeyMark+id.String()+"."+own, c.Until), c, nil
}

func (a *Authenticator) passkeyProblem(ctx context.Context, err error) *Problem {
	switch {
	case errors.Is(err, signin.ErrChallenge), errors.Is(err, signin.ErrUsed):
		return NewProblem(http.StatusGone, ChallengeGone, "this attempt to sign in has expired or was already used: try again")
	case errors.Is(err, signin.ErrPasskey):
		return NewProblem(http.StatusUnauthorized, Unauthorized,
			"this passkey can't sign in: it was retired, or isn't confirmed yet. Choose another one, or ask for a link")
	}
	return faultProblem(ctx, a.log, "sign in", err)
}

// signedInWithPasskey returns the caller of a session. Each request checks key and token again.
func (a *Authenticator) signedInWithPasskey(r *http.Request, cookie string) (Caller, *Problem) {
	digest, secret, _ := strings.Cut(cookie, ".")
	var id op.Digest
	if a.cfg.Passkeys == nil || id.UnmarshalText([]byte(digest)) != nil {
		return Caller{}, sessionEnded()
	}
	if p := requireOrigin(r); p != nil {
		return Caller{}, p
	}
	ctx, cancel := context.WithTimeout(r.Context(), signInTimeout)
	defer cancel()
	key, until, err := a.cfg.Passkeys.Find(ctx, id, op.DigestOf([]byte(secret)))
	if errors.Is(err, signin.ErrNotSignedIn) {
		return Caller{}, sessionEnded()
	}
	if err != nil {
		return Caller{}, faultProblem(ctx, a.log, "read the session", err)
	}
	t := a.tokenOfKey(key)
	if t == nil {
		return Caller{}, sessionEnded()
	}
	return callerOfPasskey(t, id, until), nil
}

func callerOfPasskey(t *Token, id op.Digest, until time.Time) Caller {
	c := callerOfLink(t, id, until)
	c.byPasskey = true
	return c
}

// checkNoKeyLost returns signin.ErrNotSignedIn if the token's person has lost a key since a session began.
func (a *Authenticator) checkNoKeyLost(ctx context.Context, t *Token, since time.Time) error {
	if a.cfg.Passkeys == nil {
		return nil
	}
	person := cmp.Or(t.Owner, t.Name)
	keys, err := a.cfg.Passkeys.Keys(ctx)
	if err == nil && keys.LostBetween(person, since, a.now()) {
		return signin.ErrNotSignedIn
	}
	return err
}
