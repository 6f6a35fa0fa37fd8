package route

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

// SignIns stores the sessions of the web page. *signin.Book implements it.
type SignIns interface {
	SignIn(ctx context.Context, caller string, link, cookie op.Digest) (until time.Time, err error)
	CheckUnused(ctx context.Context, link op.Digest) error
	Find(ctx context.Context, link, cookie op.Digest) (signin.SignedIn, error)
	SignOut(ctx context.Context, caller string, link op.Digest) error
}

// signInTimeout limits each access to the sessions.
const signInTimeout = 15 * time.Second

// CookiePrefix is the prefix of the web page's cookie names. With https, __Host- comes before it.
const CookiePrefix = "writ-"

// cookieName returns the name of this ledger's cookie. Browsers send cookies to every port of a host, and two
// services may run there. With https, the prefix __Host- keeps other hosts from setting the cookie.
func (a *Authenticator) cookieName(r *http.Request) (name string, secure bool) {
	id := string(a.ledger)
	name = CookiePrefix + id[:min(8, len(id))]
	if r.TLS != nil || strings.HasPrefix(a.cfg.URL, "https:") {
		return "__Host-" + name, true
	}
	return name, false
}

// newCookie returns the header that sets the cookie, or deletes it if value is empty.
func (a *Authenticator) newCookie(r *http.Request, value string, until time.Time) string {
	name, secure := a.cookieName(r)
	c := http.Cookie{ //nolint:gosec // only http://localhost omits Secure
		Name: name, Value: value, Path: "/", MaxAge: int(until.Sub(a.now()).Seconds()),
		HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
	if value == "" {
		c.MaxAge = -1
	}
	return c.String()
}

// cookieOf returns the browser's cookie, or "".
func (a *Authenticator) cookieOf(r *http.Request) string {
	if a.cfg.SignIns == nil {
		return ""
	}
	name, _ := a.cookieName(r)
	if c, err := r.Cookie(name); err == nil {
		return c.Value
	}
	return ""
}

// signedIn returns the caller of a session. Its link must still belong to a token, so revoking the token also
// ends the session.
func (a *Authenticator) signedIn(r *http.Request, cookie string) (Caller, *Problem) {
	if rest, ok := strings.CutPrefix(cookie, passkeyMark); ok {
		return a.signedInWithPasskey(r, rest)
	}

	ended := sessionEnded()
	digest, secret, _ := strings.Cut(cookie, ".")
	var link op.Digest
	if link.UnmarshalText([]byte(digest)) != nil {
		return Caller{}, ended
	}

	t, _ := a.tokenOf(link)
	if t == nil || t.hasExpired(a.now) || a.isOfRemoved(t) {
		return Caller{}, ended
	}
	if p := requireOrigin(r); p != nil {
		return Caller{}, p
	}

	ctx, cancel := context.WithTimeout(r.Context(), signInTimeout)
	defer cancel()
	session, err := a.cfg.SignIns.Find(ctx, link, op.DigestOf([]byte(secret)))
	if err == nil {
		err = a.checkNoKeyLost(ctx, t, session.At)
	}
	switch {
	case errors.Is(err, signin.ErrNotSignedIn), err == nil && session.Caller != t.Name:
		return Caller{}, ended
	case err != nil:
		return Caller{}, faultProblem(ctx, a.log, "read the session", err)
	}
	return callerOfLink(t, link, session.ExpiresAt), nil
}

func sessionEnded() *Problem {
	return NewProblem(http.StatusUnauthorized, Unauthorized,
		"your session has ended; sign in with a passkey, or create a new sign-in link with: writ token create YOU --web")
}

// shownCallerHeader names the caller that a tab of the web page shows.
const shownCallerHeader = "Writ-Shown-Caller"

// checkShownCaller rejects a request from a tab that shows another person. All tabs share one cookie, and each can replace it.
func checkShownCaller(r *http.Request, c Caller) *Problem {
	shown := r.Header.Get(shownCallerHeader)
	if shown == "" || shown == c.Name {
		return nil
	}
	return NewProblem(http.StatusUnauthorized, Unauthorized,
		"this browser is now signed in as "+c.Name+", so nothing was done as "+Clip(shown))
}

// requireOrigin rejects a change that has a cookie, but doesn't say which page sent it.
func requireOrigin(r *http.Request) *Problem {
	if isChange(r) && r.Header.Get("Origin") == "" {
		return NewProblem(http.StatusForbidden, WrongOrigin,
			"a change that is authenticated by cookie needs the Origin header of the service's own page; programs must send a token")
	}
	return nil
}

func callerOfLink(t *Token, link op.Digest, until time.Time) Caller {
	if !t.Expires.IsZero() && t.Expires.Before(until) {
		until = t.Expires
	}
	return Caller{Name: t.Name, Owner: t.Owner, Scopes: t.Scopes, By: BySignIn, Until: until, Link: link}
}

// tokenOf looks up a link by its digest, and returns its token, or nil. The timing only depends on the digest, which
// doesn't reveal the secret.
func (a *Authenticator) tokenOf(link op.Digest) (*Token, Link) {
	tokens := *a.tokens.Load()
	for i := range tokens {
		if at := slices.IndexFunc(tokens[i].Links, func(l Link) bool { return l.SHA256 == link }); at >= 0 {
			return &tokens[i], tokens[i].Links[at]
		}
	}
	return nil, Link{}
}

// SignIn redeems a link, and returns the browser's cookie and its caller.
func (a *Authenticator) SignIn(r *http.Request, secret string) (cookie string, c Caller, p *Problem) {
	refused := func(status int, reason, why string) (string, Caller, *Problem) {
		return "", Caller{}, NewProblem(status, reason, why+". Create a new one with: writ token create YOU --web")
	}

	link := op.DigestOf([]byte(secret))
	t, l := a.tokenOf(link)
	if t == nil && a.cfg.ReadTokens != nil {
		a.cfg.ReadTokens()
		t, l = a.tokenOf(link)
	}
	if t == nil {
		return refused(http.StatusUnauthorized, Unauthorized, "the link is unknown or was revoked")
	}
	if a.isOfRemoved(t) {
		return refused(http.StatusUnauthorized, Unauthorized, removedText(t))
	}

	var otherUser string // set if a different person is signed in with this browser
	var isOwn bool       // the link's person is
	if existing := a.cookieOf(r); existing != "" {
		switch c, p := a.signedIn(r, existing); {
		case p != nil: // no valid session
		case c.Link == link: // the same browser opens the link again
			return a.newCookie(r, existing, c.Until), c, nil
		case c.Name != t.Name:
			otherUser = c.Name
		default:
			isOwn = true
		}
	}

	// Abs, because a clock that was set back must not extend the link's lifetime.
	age := a.now().Sub(l.Made)
	expired := age.Abs() > LinkLifetime || t.hasExpired(a.now)

	sessionSecret := rand.Text() + rand.Text() // 256 bits
	ctx, cancel := context.WithTimeout(r.Context(), signInTimeout)
	defer cancel()
	var until time.Time
	var err error
	if expired || otherUser != "" { // don't redeem the link, but report first if it was used already
		err = a.cfg.SignIns.CheckUnused(ctx, link)
	} else {
		until, err = a.cfg.SignIns.SignIn(ctx, t.Name, link, op.DigestOf([]byte(sessionSecret)))
	}
	switch {
	case errors.Is(err, signin.ErrUsed) && isOwn:
		return "", Caller{}, NewProblem(http.StatusGone, LinkUsed,
			"you don't need this link, which was used before. If you have never used it, tell the people who run writ")
	case errors.Is(err, signin.ErrUsed):
		return refused(http.StatusGone, LinkUsed,
			"the link works once and was used already. If that was not you, end that session at once: writ token revoke "+t.Name)
	case err != nil:
		return "", Caller{}, faultProblem(ctx, a.log, "sign in", err)
	case expired:
		return refused(http.StatusGone, LinkExpired, "the link expired after ten minutes")
	case otherUser != "":
		return "", Caller{}, NewProblem(http.StatusConflict, Conflict, "you are signed in as "+otherUser+", and the link is for "+
			t.Name+": to continue as "+t.Name+", sign out and open the link again")
	}

	a.log.Info("signed in to the web page", "caller", t.Name, "from", r.RemoteAddr)
	c = callerOfLink(t, link, until)
	return a.newCookie(r, link.String()+"."+sessionSecret, c.Until), c, nil
}

// SignOut ends a session, and returns the header that deletes its cookie.
func (a *Authenticator) SignOut(ctx context.Context, r *http.Request, c Caller) (cookie string, p *Problem) {
	if c.By != BySignIn {
		return "", NewProblem(http.StatusConflict, Conflict, "you didn't sign in with a link or a passkey, so there is no session to end")
	}
	ctx, cancel := context.WithTimeout(ctx, signInTimeout)
	defer cancel()
	signOut := a.cfg.SignIns.SignOut
	if c.byPasskey {
		signOut = a.cfg.Passkeys.SignOut
	}
	if err := signOut(ctx, c.Name, c.Link); err != nil {
		return "", faultProblem(ctx, a.log, "sign out", err)
	}
	a.log.Info("signed out of the web page", "caller", c.Name)
	return a.newCookie(r, "", a.now()), nil
}

// A rateLimiter limits the requests of each caller, with bursts of two seconds' worth.
//
// It only has buckets for configured names, so unauthenticated clients can't fill its memory.
type rateLimiter struct {
	perSecond float64

	mu      sync.Mutex // guards the fields below
	buckets map[string]*bucket
}

type bucket struct {
	left float64 // requests
	at   time.Time
}

func newRateLimiter(perSecond float64) *rateLimiter {
	return &rateLimiter{perSecond: perSecond, buckets: make(map[string]*bucket)}
}

// take counts a request, or returns how long to wait until the next is allowed.
func (l *rateLimiter) take(caller string, now time.Time) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	burst := max(1, 2*l.perSecond)
	b := l.buckets[caller]
	if b == nil {
		b = &bucket{left: burst, at: now}
		l.buckets[caller] = b
	}
	// A clock that was set back must not reduce the bucket.
	b.left = min(burst, b.left+max(0, now.Sub(b.at).Seconds())*l.perSecond)
	b.at = now
	if b.left < 1 {
		return time.Duration((1 - b.left) / l.perSecond * float64(time.Second))
	}
	b.left--
	return 0
}

// Limit rejects a caller who sends too many requests. Unauthenticated callers on this machine have no limit.
func (a *Authenticator) Limit(caller string) *Problem { return a.limitBy(a.limiter, caller) }

// limitRequest is Limit, but counts urgent requests separately.
func (a *Authenticator) limitRequest(r *http.Request, caller string) *Problem {
	if IsUrgent(r) {
		return a.limitBy(a.urgent, caller)
	}
	return a.Limit(caller)
}

func (a *Authenticator) limitBy(limiter *rateLimiter, caller string) *Problem {
	if !a.Identified() || a.cfg.RequestsPerSecond <= 0 {
		return nil
	}
	wait := limiter.take(caller, a.now())
	if wait == 0 {
		return nil
	}
	p := NewProblem(http.StatusTooManyRequests, RateLimited,
		fmt.Sprintf("%s exceeds the limit of %g requests a second; nothing was done, retry later", caller, limiter.perSecond))
	p.RetryAfter(max(1, int(math.Ceil(wait.Seconds()))))
	return p
}
