package access

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/internal/wait"
)

// ticketAge is the age at which a ticket is replaced. The host's tickets are valid for two hours.
const ticketAge = 90 * time.Minute

// ServiceUser is the user that owns the attempts' tokens. It logs in with a password, as an API token can't make
// another token of its user. Its ticket never carries a destructive request; the attempt's token does.
type ServiceUser struct {
	*inventory.Cluster

	User     string
	password api.Secret
	Role     string
	Lease    time.Duration

	// writeLock is held while writing to user.cfg, the file with all users, tokens and rights. Every destroy in the
	// cluster needs that file's lock near its end, polls for it, and leaves a half-destroyed guest if it doesn't get
	// it within 10 seconds. So we make only one write at a time, each of about 50 ms. In a test with one writer that
	// never paused, no destroy waited much longer than a second. Waiting for our own destroys would be safer, but they
	// can take an hour, and ops on different guests couldn't run in parallel.
	writeLock chan struct{}

	// UserConfig is the file's length when it was last read, or 0.
	UserConfig atomic.Int64

	mu     sync.Mutex
	held   *api.Credential          // guarded by mu: the newest ticket; nil if there is none
	got    time.Time                // guarded by mu: when it was requested
	logins map[string]chan struct{} // guarded by mu: a lock for each endpoint
}

// NewServiceUser makes a service user.
func NewServiceUser(c *inventory.Cluster, user string, password api.Secret, role string, lease time.Duration) *ServiceUser {
	return &ServiceUser{
		Cluster: c, User: user, password: password, Role: role, Lease: lease,
		writeLock: make(chan struct{}, 1), logins: make(map[string]chan struct{}),
	}
}

// Format implements fmt.Formatter, for every verb.
func (*ServiceUser) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, api.Redacted) }

// Name implements api.UserReader.
func (s *ServiceUser) Name() string { return s.User }

// Ticket returns the service user's ticket, which is valid at every node. It replaces an old one.
func (s *ServiceUser) Ticket(ctx context.Context, at api.Endpoint) (*api.Credential, error) {
	if held := s.validTicket(); held != nil {
		return held, nil
	}

	// Concurrent reads share one login. A node that hangs doesn't hold up logins at the others.
	lock := s.loginLock(at)
	if !wait.ForSlot(ctx, lock) {
		return nil, fmt.Errorf("log in as %s: %w", s.User, ctx.Err())
	}
	defer func() { <-lock }()
	if held := s.validTicket(); held != nil {
		return held, nil
	}

	asked := time.Now()
	c, err := s.LogIn(ctx, at, s.User, s.password)
	if err != nil {
		return nil, fmt.Errorf("log in as %s: %w", s.User, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.held, s.got = c, asked
	return c, nil
}

// HasTicket implements api.UserReader.
func (s *ServiceUser) HasTicket() bool { return s.validTicket() != nil }

// validTicket returns the ticket; nil if there is none, or if it is old.
func (s *ServiceUser) validTicket() *api.Credential {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.got) >= ticketAge {
		return nil
	}
	return s.held
}

func (s *ServiceUser) loginLock(at api.Endpoint) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logins[at.URL.Host] == nil {
		s.logins[at.URL.Host] = make(chan struct{}, 1)
	}
	return s.logins[at.URL.Host]
}

// forget drops a rejected ticket, unless there is a newer one.
func (s *ServiceUser) forget(c *api.Credential) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == c {
		s.held = nil
	}
}

// GetAsUser reads as the service user. It replaces a rejected ticket once, for example after the host has changed its
// keys or this machine slept.
func (s *ServiceUser) GetAsUser(ctx context.Context, at api.Endpoint, path string) (api.Reply, error) {
	for first := true; ; first = false {
		as, err := s.Ticket(ctx, at)
		if err != nil {
			return api.Reply{}, err
		}
		r, err := s.GetAs(ctx, at, path, as)
		if e := api.AsStatus(err); e != nil && e.Status == http.StatusUnauthorized {
			s.forget(as)
			if first {
				continue
			}
		}
		return r, err
	}
}

// write waits for its turn and writes once to user.cfg as the service user. A *RequestError with Written false, also
// for a failed login, proves that it wasn't sent.
func (s *ServiceUser) write(ctx context.Context, at api.Endpoint, m api.Mutation) ([]byte, error) {
	if size := s.UserConfig.Load(); size > userConfigHardStop && (m.Kind == api.MakeToken || m.Kind == api.GrantRight) {
		err := fmt.Errorf("user.cfg has about %d bytes, and above %d the host refuses all requests", size, UserConfigMax)
		return nil, api.NotSent(m, err)
	}
	if !wait.ForSlot(ctx, s.writeLock) {
		return nil, api.NotSent(m, ctx.Err())
	}
	defer func() { <-s.writeLock }()
	return s.SendAsUser(ctx, at, m)
}

// SendAsUser sends a request that changes something as the service user.
func (s *ServiceUser) SendAsUser(ctx context.Context, at api.Endpoint, m api.Mutation) ([]byte, error) {
	as, err := s.Ticket(ctx, at)
	if err != nil {
		return nil, api.NotSent(m, err)
	}
	body, err := s.Send(ctx, at, m, as, s.PollTimeout)
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusUnauthorized {
		s.forget(as)
	}
	return body, err
}
