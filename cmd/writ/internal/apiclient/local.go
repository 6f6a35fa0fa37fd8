package apiclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// Of returns the flags for the service of a configuration. $WRIT_URL has priority, because the
// certificate may be valid for another address than the service listens at.
func Of(c *config.Config) Flags {
	return Flags{URL: os.Getenv(config.URLVariable), tokenFile: os.Getenv(config.TokenFileVariable), local: c}
}

// KnowsService reports whether the environment, a login or a configuration names a service.
func KnowsService() bool {
	login, _ := readLogin() // a damaged login names none
	return os.Getenv(config.URLVariable) != "" || login != nil || files.Stat(config.DefaultPath()) != nil
}

// Local returns a client of the service of a configuration, whatever the environment says. It needs
// neither a token nor a certificate, but only works for root and the service's user.
func Local(c *config.Config) (*Client, error) { return LocalAs(c, "") }

// LocalAs is like Local, but acts as a person of the policy. An empty name means the user who has run sudo.
func LocalAs(c *config.Config, person string) (*Client, error) {
	service, err := Flags{local: c}.Open()
	if err == nil {
		service.socket = newSocket(c.SocketPath(), person)
	}
	return service, err
}

// OverSocket returns the public client for a person of the policy. It only uses the socket, and stops waiting once that is gone.
func OverSocket(c *config.Config, person string) *client.Client {
	onRetry := func(err error, _ time.Duration) error {
		if errors.As(err, new(*closedSocketError)) {
			return err
		}
		return nil
	}
	return &client.Client{URL: "http://localhost", HTTP: newSocket(c.SocketPath(), person), OnRetry: onRetry}
}

// At returns the flags for the service of a configuration, unless --url names another one.
func (f Flags) At(c *config.Config) Flags {
	f.local = c
	return f
}

// NamingSudoer returns flags that tell even a service without tokens who has run sudo.
func (f Flags) NamingSudoer() Flags {
	f.namesSudoer = os.Getenv("SUDO_USER") != ""
	return f
}

// ListensAt returns the address at which a configuration's service listens.
func ListensAt(c *config.Config) string {
	if c.TLS.CertFile != "" {
		return "https://" + c.Listen
	}
	return "http://" + c.Listen
}

// usesSocket reports whether to try the socket of the local service. A service without tokens and TLS lets everyone on its
// machine in, and its users rely on being anonymous there.
func (f Flags) usesSocket() bool {
	c := f.local
	switch {
	case f.person != "":
		return true
	case f.certFile != "":
		return false
	case f.namesSudoer && f.caFile == "":
		return true
	case f.caFile != "": // a CA file implies the network, which would reject a caller without a token
		return c.AuthenticatesCallers() && f.tokenFile == ""
	}
	return c.AuthenticatesCallers() || c.TLS.CertFile != "" || strings.HasSuffix(c.Listen, ":0")
}

// A socket is the way to a service on this machine.
type socket struct {
	http   *http.Client
	person string // --as
}

func newSocket(path, person string) *socket {
	return &socket{person: person, http: newHTTP(&http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := localenv.DialSocket(ctx, "unix", path)
			if err != nil {
				return nil, &closedSocketError{path, err}
			}
			return conn, nil
		},
	})}
}

// A closedSocketError means that the socket could not be opened, so nothing was sent.
type closedSocketError struct {
	path string
	err  error
}

func (e *closedSocketError) Error() string {
	if errors.Is(e.err, fs.ErrPermission) {
		return fmt.Sprintf("only root may open %s: run the command with sudo", e.path)
	}
	return fmt.Sprintf("no service listens at %s: start it, or restart it after an upgrade", e.path)
}

// Do sends a request through the socket.
func (s *socket) Do(req *http.Request) (*http.Response, error) {
	req.URL.Scheme = "http"
	req.URL.Host = "localhost"
	req.Host = "localhost"
	if s.person != "" {
		req.Header.Set(route.PersonHeader, s.person)
	}
	req.Header.Set(route.UserHeader, cmp.Or(os.Getenv("SUDO_USER"), console.LoginName()))
	return s.http.Do(req)
}

// AwaitReady waits until the service leads: only then does it put policies in force.
func (c *Client) AwaitReady(ctx context.Context) error {
	late := time.After(time.Minute)
	for {
		ready, err := c.Readiness(ctx)
		if err == nil && ready.Ready {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-late:
			return errors.Join(errors.New("the service is not ready after a minute: writ doctor says why"), err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
