package route

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signin"
)

// This file authenticates callers by token, certificate or cookie, and checks their scopes.

// localCaller is the recorded name of callers on this machine, who need no token.
const localCaller = "local"

// AuthConfig says who may call. Without tokens, clients and Identified, anyone who can reach a loopback address
// may do everything.
type AuthConfig struct {
	Tokens  []Token // SetTokens changes them later
	Clients []CertificateClient
	// Identified requires authentication even if there are no tokens yet.
	Identified bool

	// SignIns keeps sessions of the web page; nil disables sign-in.
	SignIns SignIns
	// Passkeys keeps the sessions that begin with a passkey; optional. It needs SignIns.
	Passkeys *signin.Passkeys
	// ReadTokens calls SetTokens if the tokens have changed; optional. Callers may use a link or a token before
	// the service has noticed it.
	ReadTokens func()
	// URL is the address that people use, an origin such as https://writ.example.org. Without it, the page
	// only works at a loopback address.
	URL string

	// People returns the names of the policy's people, sorted. A service with a socket needs it.
	People func(ctx context.Context) ([]string, error)

	// Removed reports whether a person's removal from the policy ends a credential that was made at a time; optional.
	Removed func(person string, made time.Time) bool

	// RequestsPerSecond is the rate limit of each authenticated caller; 0 means none. Bursts may be twice as large.
	RequestsPerSecond float64
}

// An Authenticator identifies callers. Its methods may be called concurrently.
type Authenticator struct {
	cfg     AuthConfig
	ledger  eventstore.LedgerID
	log     *slog.Logger
	now     func() time.Time
	tokens  atomic.Pointer[[]Token]
	limiter *rateLimiter
	urgent  *rateLimiter // see IsUrgent
}

// NewAuthenticator makes an authenticator for the service of a ledger.
func NewAuthenticator(cfg AuthConfig, ledger eventstore.LedgerID, log *slog.Logger, now func() time.Time) (*Authenticator, error) {
	a := &Authenticator{cfg: cfg, ledger: ledger, log: log, now: now, limiter: newRateLimiter(cfg.RequestsPerSecond)}
	a.urgent = newRateLimiter(max(cfg.RequestsPerSecond, MinUrgentRate))
	a.cfg.Clients = slices.Clone(cfg.Clients)
	return a, a.SetTokens(cfg.Tokens)
}

// A Caller is the sender of a request.
type Caller struct {
	Name   string
	Owner  string // the person who owns it; empty if there is none
	Scopes []Scope
	By     string    // how it was authenticated, such as ByToken
	Until  time.Time // when the session or token expires; zero if unknown
	Link   op.Digest // of a browser's session

	byPasskey bool     // the session began with a passkey, and Link is the digest of its challenge
	nameless  *Problem // see CheckRequester
	login     string   // see KeeperName and RequesterName
	claims    bool     // the caller acts in another person's name
}

// Methods of authentication.
const (
	ByToken        = "token"
	ByCertificate  = "certificate"
	BySignIn       = "sign-in" // by a browser's cookie
	BySocket       = "socket"  // by the permissions of the socket's file
	ByNoCredential = "local"
)

// Person returns the name under which the policy would know the caller: that of its owner, or else its own.
func (c Caller) Person() string { return cmp.Or(c.Owner, c.Name) }

// May reports whether the caller has a scope.
func (c Caller) May(s Scope) bool { return slices.Contains(c.Scopes, s) }

// IsAgent reports whether the caller is an AI agent. People and scripts have the scope request, which allows more.
func (c Caller) IsAgent() bool { return c.May(ScopeAgent) && !c.May(ScopeRequest) }

type callerKey struct{}

// withCaller stores the caller in a request's context.
func withCaller(ctx huma.Context, c Caller) huma.Context { return huma.WithValue(ctx, callerKey{}, c) }

// CallerFrom returns the caller of a request.
func CallerFrom(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}

// Identified reports whether callers must authenticate. It never changes: revoking the last token does not
// open the interface.
func (a *Authenticator) Identified() bool {
	return a.cfg.Identified || len(a.cfg.Tokens) > 0 || len(a.cfg.Clients) > 0
}

// Authorize returns the caller of a request if they hold one of the scopes. It may be called again while a
// response is still being sent.
func (a *Authenticator) Authorize(r *http.Request, scopes ...Scope) (Caller, *Problem) {
	if isOnSocket(r.Context()) && (!a.Identified() || len(r.Header.Values("Authorization")) == 0) {
		return a.socketCaller(r)
	}

	// Browsers attach cookies and certificates automatically, whichever page triggers the request.
	if !a.Identified() || len(r.Header.Values("Authorization")) == 0 {
		if p := a.CheckPage(r); p != nil {
			return Caller{}, p
		}
	}
	if !a.Identified() {
		return Caller{Name: localCaller, Scopes: Scopes(), By: ByNoCredential}, nil
	}

	c, p := a.identify(r)
	if p != nil {
		return Caller{}, p
	}
	if !slices.ContainsFunc(scopes, c.May) {
		// People and scripts need a scope other than agent, so don't suggest it.
		scopes = slices.DeleteFunc(slices.Clone(scopes), func(s Scope) bool { return s == ScopeAgent })
		return Caller{}, NewProblem(
			http.StatusForbidden, ScopeMissing,
			fmt.Sprintf("the caller %s lacks the scope %s", c.Name, joinScopes(scopes, " or ")),
		)
	}
	return c, nil
}

// identify returns the caller of a request. A token takes precedence over a cookie, and a valid cookie over a
// certificate.
func (a *Authenticator) identify(r *http.Request) (Caller, *Problem) {
	unknown := func(detail string) (Caller, *Problem) {
		return Caller{}, NewProblem(http.StatusUnauthorized, Unauthorized, detail)
	}

	given := r.Header.Values("Authorization")
	certified := r.TLS != nil && len(r.TLS.VerifiedChains) > 0
	if cookie := a.cookieOf(r); cookie != "" && len(given) == 0 {
		if c, p := a.signedIn(r, cookie); p == nil || p.Status != http.StatusUnauthorized || !certified {
			return c, p
		}
	}

	if len(given) == 0 && certified {
		subject := r.TLS.VerifiedChains[0][0].Subject.String()
		for _, c := range a.cfg.Clients {
			switch {
			case c.Subject != subject:
			case a.isOfRemoved(&Token{Name: c.Name, Owner: c.Owner}):
				return unknown("the certificate of " + c.Name + " belongs to a person who was removed from the policy")
			default:
				return Caller{Name: c.Name, Owner: c.Owner, Scopes: c.Scopes, By: ByCertificate}, nil
			}
		}
		return unknown(fmt.Sprintf("the client certificate has an unknown subject: %s", Clip(subject)))
	}

	if len(given) != 1 {
		return unknown("send exactly one header Authorization: Bearer <token>")
	}
	scheme, token, _ := strings.Cut(given[0], " ")
	if !strings.EqualFold(scheme, "bearer") || token == "" {
		return unknown("the Authorization header must be: Bearer <token>")
	}

	found := a.findToken(token)
	if found == nil && a.cfg.ReadTokens != nil {
		a.cfg.ReadTokens()
		found = a.findToken(token)
	}
	switch {
	case found == nil:
		return unknown("unknown token")
	case found.hasExpired(a.now):
		return unknown("the token of " + found.Name + " has expired; create a new one with: writ token create")
	case a.isOfRemoved(found):
		return unknown(removedText(found) + ". Create a new one with: writ token create")
	}
	return Caller{Name: found.Name, Owner: found.Owner, Scopes: found.Scopes, By: ByToken, Until: found.Expires}, nil
}

// isOfRemoved reports whether a token's person was removed. Each instance has its own tokens, so only the ledger can say that.
func (a *Authenticator) isOfRemoved(t *Token) bool {
	return a.cfg.Removed != nil && a.cfg.Removed(cmp.Or(t.Owner, t.Name), t.Created)
}

// EndedTokens names the tokens whose people were removed.
func (a *Authenticator) EndedTokens() (names []string) {
	if a.cfg.ReadTokens != nil {
		a.cfg.ReadTokens()
	}
	for _, t := range *a.tokens.Load() {
		if a.isOfRemoved(&t) {
			names = append(names, t.Name)
		}
	}
	return names
}

func removedText(t *Token) string {
	return fmt.Sprintf("the token of %s ended when %s was removed from the policy; revoke it with: writ token revoke %[1]s",
		t.Name, cmp.Or(t.Owner, t.Name))
}

// findToken returns the token with a secret, or nil.
func (a *Authenticator) findToken(secret string) (found *Token) {
	sum := sha256.Sum256([]byte(secret))
	tokens := *a.tokens.Load()
	for i := range tokens {
		// Compare all tokens, each in constant time, so that timing leaks nothing.
		if subtle.ConstantTimeCompare(sum[:], tokens[i].SHA256[:]) == 1 {
			found = &tokens[i]
		}
	}
	return found
}

// CheckListen rejects an invalid address. Without authentication, only loopback addresses are allowed.
func CheckListen(addr string, identified bool) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%q is not an address and port", addr)
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return fmt.Errorf("%q is not a port", port)
	}
	if !identified && !loopbackHost(host) {
		return fmt.Errorf(
			"%s is not a loopback address, and without tokens any client could submit: "+
				"configure tokens, or listen on 127.0.0.1",
			addr,
		)
	}
	return nil
}

func loopbackHost(host string) bool {
	ip := net.ParseIP(strings.Trim(host, "[]"))
	isLoopback := ip != nil && ip.IsLoopback()
	return isLoopback || strings.EqualFold(host, "localhost")
}

// AddressedHere reports whether a request may be answered without authentication. A web page can make a
// browser send requests to loopback addresses, but the Host header then has another name (DNS rebinding).
func (a *Authenticator) AddressedHere(r *http.Request) bool {
	if a.Identified() {
		return true
	}
	return loopbackHost(hostOf(r))
}

// hostOf returns the Host header without its port.
func hostOf(r *http.Request) string {
	if h, _, err := net.SplitHostPort(r.Host); err == nil {
		return h
	}
	return r.Host
}

// ownOrigin returns the origin of the service's own web page, or nothing if it is unknown. Without a
// configured URL only loopback addresses count: any other name can belong to another page (DNS rebinding).
func (a *Authenticator) ownOrigin(r *http.Request) string {
	switch {
	case a.cfg.URL != "":
		return a.cfg.URL
	case !loopbackHost(hostOf(r)):
		return ""
	case r.TLS != nil:
		return "https://" + strings.ToLower(r.Host)
	}
	return "http://" + strings.ToLower(r.Host)
}

// CheckPage rejects requests that a browser sends for another page. Other programs send no origin.
func (a *Authenticator) CheckPage(r *http.Request) *Problem {
	given, own := r.Header.Values("Origin"), a.ownOrigin(r)
	site := r.Header.Get("Sec-Fetch-Site")
	isForeignOrigin := len(given) > 0 && !slices.Equal(given, []string{own})
	isForeignSite := site != "" && site != "same-origin" && site != "none"
	// People may open a response by a link from elsewhere. No page can read it.
	isNavigation := !isChange(r) && r.Header.Get("Sec-Fetch-Dest") == "document"
	isForeignFetch := isForeignSite && !isNavigation
	if !isForeignOrigin && !isForeignFetch {
		return nil
	}
	if own == "" {
		return NewProblem(http.StatusForbidden, WrongOrigin,
			"this request came from a web page, and the service doesn't know its own URL: set serve.url in the configuration")
	}
	return NewProblem(http.StatusForbidden, WrongOrigin,
		fmt.Sprintf("this request came from a foreign web page: open the service's page at %s, or send a token", own))
}

// isChange reports whether a request may change something.
func isChange(r *http.Request) bool {
	return r.Method != http.MethodGet && r.Method != http.MethodHead
}
