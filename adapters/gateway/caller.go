package gateway

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// A Caller is an authenticated client.
type Caller struct {
	// Client is the name of the credential, or AuthID if it has none. Names contain no @, so they never equal
	// an AuthID.
	Client string
	AuthID string // user@realm, or user@realm!token
}

// CallersConfig configures Callers.
type CallersConfig struct {
	Host      *url.URL // of a node: https://pve1.example:8006
	Transport http.RoundTripper
	// Front can replace Host with a fallback node. Optional.
	Front Front
	// Clients returns the current named credentials. Optional.
	Clients func() Clients
	// Accepted is called with Identify's context once the host has accepted the sender. Optional.
	Accepted func(ctx context.Context)
	// ReadInLane calls read once it may list a storage without overloading the node. Read returns the host's status, or 0 without an
	// answer. After an error, read may still be running. Optional.
	ReadInLane func(ctx context.Context, node, storage string, read func(context.Context) (status int)) error
	Now        func() time.Time
}

// Callers authenticates and authorizes clients. Its methods may be called concurrently.
type Callers struct {
	host      *url.URL
	front     Front
	transport http.RoundTripper
	clients   func() Clients
	accept    func(ctx context.Context)
	inLane    func(ctx context.Context, node, storage string, read func(context.Context) int) error
	now       func() time.Time

	mu      sync.Mutex // guards the fields below
	readers map[[sha256.Size]byte]time.Time
	audits  map[audit]auditAnswer
}

// NewCallers returns Callers for a host.
func NewCallers(c CallersConfig) *Callers {
	if c.Clients == nil {
		c.Clients = func() Clients { return nil }
	}
	if c.Accepted == nil {
		c.Accepted = func(context.Context) {}
	}
	return &Callers{
		host: c.Host, front: c.Front, transport: c.Transport, clients: c.Clients, accept: c.Accepted, inLane: c.ReadInLane, now: c.Now,
		readers: make(map[[sha256.Size]byte]time.Time),
	}
}

// readerFor is how long a reader stays authenticated without asking the host again: tools poll their tasks
// every second. Writes are always checked.
const readerFor = 10 * time.Second

// mostReaders limits the size of the cache.
const mostReaders = 4096

// Identify authenticates the sender of a request. The error is a *Refusal if the host rejects the credential.
// Any other error means that the host couldn't be asked.
func (c *Callers) Identify(ctx context.Context, r *http.Request) (Caller, error) {
	// The host asks for no CSRF token with an upload, and its page sends none (pve-manager HTTPServer.pm#auth_handler).
	return c.identify(ctx, r, r.Method != http.MethodGet && !call.Uploads(r))
}

// Recognize is like Identify, but asks the host less often. Use it for a write that the host is about to check itself.
func (c *Callers) Recognize(ctx context.Context, r *http.Request) (Caller, error) {
	return c.identify(ctx, r, false)
}

func (c *Callers) identify(ctx context.Context, r *http.Request, write bool) (Caller, error) {
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return Caller{}, err
	}
	if write || !c.knownReader(who) {
		if err := c.checkCredential(ctx, who, write); err != nil {
			return Caller{}, err
		}
		c.rememberReader(who)
	}
	c.accept(ctx)
	return Caller{Client: c.NameOf(who.AuthID), AuthID: who.AuthID}, nil
}

// May checks with the host that the sender of a request may make the call. If not, the error is a *Refusal
// with the host's own text.
func (c *Callers) May(ctx context.Context, r *http.Request, asked call.Call, in op.Intent) error {
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return err
	}
	needs, err := needsOf(asked, in)
	if err != nil {
		return err
	}
	return c.holdsAll(ctx, who, needs)
}

func (c *Callers) holdsAll(ctx context.Context, who credential, needs []need) error {
	held := make(map[string]map[string]bool)
	for _, n := range needs {
		if n.onlyRoot {
			if who.AuthID != root {
				return &Refusal{Status: http.StatusForbidden, Text: "Permission check failed (user != " + root + ")"}
			}
			continue
		}
		if n.waysBefore9 != nil {
			switch old, err := c.isBefore9(ctx, who); {
			case err != nil:
				return err
			case old:
				n.ways = n.waysBefore9
			}
		}
		if err := c.holdsAny(ctx, who, n, held); err != nil {
			return err
		}
	}
	return nil
}

// holdsAny returns an error unless the caller has all rights of at least one way. It caches privileges in
// held, by object.
func (c *Callers) holdsAny(ctx context.Context, who credential, n need, held map[string]map[string]bool) error {
	for _, way := range n.ways {
		open := true
		for _, r := range way {
			if held[r.object] == nil {
				privileges, err := c.privilegesOf(ctx, who, r.object)
				if err != nil {
					return err
				}
				held[r.object] = privileges
			}
			open = open && slices.ContainsFunc(r.privileges, func(p string) bool { return held[r.object][p] })
		}
		if open {
			return nil
		}
	}
	return &Refusal{Status: http.StatusForbidden, Text: fmt.Sprintf("Permission check failed (%s)", n)}
}

func (c *Callers) credentialOf(h http.Header) (credential, error) {
	who, err := readCredential(h)
	if err != nil {
		return credential{}, err
	}
	return c.clients().hostCredential(who), nil
}

func (c credential) digest() [sha256.Size]byte {
	return sha256.Sum256([]byte(c.AuthID + "\n" + c.ticket + "\n" + c.secret))
}

func (c *Callers) knownReader(who credential) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, known := c.readers[who.digest()]
	return known && c.now().Before(until)
}

func (c *Callers) rememberReader(who credential) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.readers) >= mostReaders {
		clear(c.readers) // the host authenticates them again
	}
	c.readers[who.digest()] = c.now().Add(readerFor)
}

// Answered returns the sender of a read that the host has answered, and thus authenticated. It sends nothing.
func (c *Callers) Answered(r *http.Request) (Caller, error) {
	who, err := c.credentialOf(r.Header)
	if err != nil {
		return Caller{}, err
	}
	c.rememberReader(who)
	return Caller{Client: c.NameOf(who.AuthID), AuthID: who.AuthID}, nil
}

// NameOf returns the name of the client that uses a credential, or authID if the credential has no name.
func (c *Callers) NameOf(authID string) string { return c.clients().Names().Of(authID) }

// claimedUser returns the user that a request's credential names, without checking it; "" if it names none.
func claimedUser(r *http.Request) string {
	who, _ := readCredential(r.Header) // empty after an error
	user, _, _ := strings.Cut(who.AuthID, "!")
	return user
}
