// Package apiclient calls a running service over HTTP.
package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

// MaxReplyBytes bounds the size of replies.
const MaxReplyBytes = 16 << 20

// Flags name the service and the caller's credentials.
type Flags struct {
	// Replay replaces Open for answers about the past, unless it is nil.
	Replay func(live Flags) (*Client, error)

	namesSudoer bool // see NamingSudoer
	anonymous   bool // see WithoutToken

	URL, tokenFile, caFile string // an empty URL means the service of the configuration
	certFile, keyFile      string
	person                 string // --as
	token                  string // of writ login, or $WRIT_TOKEN

	urlFlag *pflag.Flag
	local   *config.Config // nil means the default configuration, if there is one
}

// Register adds the flags to a command.
func (f *Flags) Register(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.URL, "url", "", "the service (default: $"+config.URLVariable+", this machine's service, or that of writ login)")
	f.urlFlag = fl.Lookup("url")
	fl.StringVar(&f.person, "as", "", "with sudo on the service's machine: your name in the policy (default: $SUDO_USER)")
	f.registerCredentials(cmd)
}

func (f *Flags) registerCredentials(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(
		&f.tokenFile, "token-file", os.Getenv(config.TokenFileVariable),
		"file with the bearer token; $"+config.TokenFileVariable+" names a default",
	)
	fl.StringVar(&f.caFile, "service-ca-file", "", "certificate authority of the service, in place of the system's")
	fl.StringVar(&f.certFile, "client-cert-file", "", "certificate to show the service, in place of a token")
	fl.StringVar(&f.keyFile, "client-key-file", "", "its private key")
}

// WithoutToken returns the flags for an anonymous client.
func (f Flags) WithoutToken() Flags {
	f.tokenFile, f.anonymous = "", true
	return f
}

// useExportedToken takes $WRIT_TOKEN if the caller has no other credentials. That token only goes to $WRIT_URL.
func (f *Flags) useExportedToken() {
	hasOthers := f.token != "" || f.tokenFile != "" || f.certFile != ""
	isExported := strings.EqualFold(strings.TrimRight(f.URL, "/"), strings.TrimRight(os.Getenv(config.URLVariable), "/"))
	if isExported && !hasOthers && !f.anonymous {
		f.token = strings.TrimSpace(os.Getenv(config.TokenVariable))
	}
}

// locate decides which service is meant, and reports whether that is the one of f.local.
func (f *Flags) locate() (local bool, err error) {
	urlFlagGiven := f.urlFlag != nil && f.urlFlag.Changed
	named := f.URL != "" || urlFlagGiven
	if !named && f.local == nil {
		f.URL = os.Getenv(config.URLVariable)
		named = f.URL != ""
	}
	if named {
		l, _ := readLogin() // a damaged login doesn't matter to other services
		f.useLogin(l)
		f.useExportedToken()
		return false, nil
	}
	if f.local == nil {
		path := config.DefaultPath()
		f.local, _ = config.Load(path, os.Environ()) // most clients have none
		if !prefersConfig(path, f.local != nil) {
			l, err := readLogin()
			if l != nil {
				f.URL = l.URL
				f.useLogin(l)
			}
			if l != nil || err != nil {
				return false, err
			}
		}
	}
	if f.local == nil {
		f.URL = "http://" + cmp.Or(os.Getenv(config.ListenVariable), config.DefaultListen)
	} else {
		f.URL = ListensAt(f.local)
	}
	return f.local != nil, nil
}

// prefersConfig reports whether a configuration has priority over a login. Commands that are meant for a trial must
// never reach the real service, even if the trial's configuration is broken. A package's configuration is only for root.
func prefersConfig(path string, valid bool) bool {
	if path == config.PackagedPath {
		return valid && os.Geteuid() == 0
	}
	return os.Getenv(config.PathVariable) != "" || files.Stat(path) != nil
}

// A Client calls a service. It sends each request once: only the caller knows whether retrying is
// safe.
type Client struct {
	Base   string
	token  []byte
	HTTP   *http.Client
	socket *socket // tried first, unless it is nil
	// fallback is tried if the port refuses the connection: a program that runs the service in its own process has no port.
	fallback *socket
	// packaged means that the service is this machine's, and that systemd runs it.
	packaged bool
}

// Open returns a client of the service. It doesn't connect yet.
func (f Flags) Open() (*Client, error) {
	if replay := f.Replay; replay != nil {
		f.Replay = nil
		return replay(f)
	}
	local, err := f.locate()
	if err != nil {
		return nil, err
	}
	hasCredentials := f.tokenFile != "" || f.certFile != ""
	if f.person != "" && (!local || hasCredentials) {
		return nil, console.Usagef(
			"--as only works on the service's machine, with its configuration, and without a URL, token or certificate",
		)
	}
	c, err := f.connect()
	if err != nil || !local {
		return c, err
	}
	c.packaged = f.local.Source == config.PackagedPath && files.Stat("/run/systemd/system") != nil
	if f.usesSocket() {
		c.socket = newSocket(f.local.SocketPath(), f.person)
	} else if f.certFile == "" {
		c.fallback = newSocket(f.local.SocketPath(), "")
	}
	return c, nil
}

// WithClient returns a RunE that opens the client and passes it to run.
func (f *Flags) WithClient(run func(ctx context.Context, c *Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := f.Open()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

func isServiceURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil
	return isHTTP && u.Host != "" && !hasExtras
}

// connect returns a client for f.URL.
func (f Flags) connect() (*Client, error) {
	u, err := url.Parse(f.URL)
	if err != nil || !isServiceURL(u) {
		return nil, console.Usagef("--url: %q is not the URL of a service, such as http://%s", f.URL, config.DefaultListen)
	}
	c := &Client{Base: u.Scheme + "://" + u.Host}
	if f.token != "" {
		c.token = []byte(f.token)
	} else if f.tokenFile != "" {
		if c.token, err = files.ReadToken(f.tokenFile); err != nil {
			return nil, err
		}
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if conf.RootCAs, err = files.ReadCAs(f.caFile); err != nil {
		return nil, fmt.Errorf("--service-ca-file: %w", err)
	}
	if (f.certFile == "") != (f.keyFile == "") {
		return nil, console.Usagef("--client-cert-file and --client-key-file go together")
	}
	if f.certFile != "" {
		cert, err := files.ReadKeyPair(f.certFile, f.keyFile)
		if err != nil {
			return nil, fmt.Errorf("--client-cert-file: %w", err)
		}
		conf.Certificates = []tls.Certificate{cert}
	}
	c.HTTP = newHTTP(&http.Transport{TLSClientConfig: conf, Proxy: http.ProxyFromEnvironment, DialContext: localenv.Dial})
	return c, nil
}

func newHTTP(t *http.Transport) *http.Client {
	t.DisableKeepAlives = true // net/http may resend requests on a stale connection
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// A Reply is a service's answer: a problem or a body.
type Reply struct {
	Status     int
	Body       []byte
	Problem    *route.Problem
	RetryAfter time.Duration
}

// Do sends one request, unless ctx comes from Insist. After an error it is unknown whether the service received it.
func (c *Client) Do(ctx context.Context, method, path string, body any) (Reply, error) {
	for {
		began := time.Now()
		r, err := c.DoWith(ctx, http.Header{}, method, path, body)
		if !awaitRepeat(ctx, r.Problem, began) {
			return r, err
		}
	}
}

// DoWith is Do with more headers, such as Idempotency-Key.
func (c *Client) DoWith(ctx context.Context, header http.Header, method, path string, body any) (Reply, error) {
	var send io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return Reply{}, err
		}
		send = bytes.NewReader(data)
		header.Set("Content-Type", "application/json")
	}
	resp, err := c.send(ctx, method, path, header, send)
	if err != nil {
		return Reply{}, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, MaxReplyBytes))
	if err != nil {
		return Reply{}, fmt.Errorf("ask %s: read the answer: %w", c.Base, err)
	}
	return c.readReply(path, resp, data)
}

// send sends a request with the caller's token.
func (c *Client) send(ctx context.Context, method, path string, header http.Header, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.Base+path, body)
	if err != nil {
		return nil, err
	}
	req.Header = header
	if c.token != nil {
		req.Header.Set("Authorization", "Bearer "+string(c.token))
	}
	resp, err := c.roundTrip(req)
	if c.packaged && errors.Is(err, syscall.ECONNREFUSED) {
		return nil, stoppedError{}
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", c.Base, explainAddress(causeWithoutURL(ctx, err)))
	}
	return resp, nil
}

// roundTrip uses the network only if the socket can't be opened, so the request is sent at most once. Other users than
// root need the network, and so do services of older versions.
func (c *Client) roundTrip(req *http.Request) (*http.Response, error) {
	if c.socket == nil {
		return c.overNetwork(req)
	}
	resp, err := c.socket.send(req.Clone(req.Context()))
	closed, unsent := errors.AsType[*closedSocketError](err)
	switch {
	case !unsent:
		return resp, err
	case c.socket.person != "":
		return nil, &AddressError{closed, "--as needs that socket"}
	}
	if resp, err = c.HTTP.Do(req); err != nil && errors.Is(closed.err, fs.ErrPermission) {
		err = fmt.Errorf("%v, or use writ login URL. Over the network: %w", closed, causeWithoutURL(req.Context(), err))
	}
	return resp, err
}

// overNetwork sends the request at most once, because nothing was sent over a refused connection.
func (c *Client) overNetwork(req *http.Request) (*http.Response, error) {
	resp, networkErr := c.HTTP.Do(req)
	if c.fallback == nil || !errors.Is(networkErr, syscall.ECONNREFUSED) {
		return resp, networkErr
	}
	resp, err := c.fallback.send(req.Clone(req.Context()))
	if _, unsent := errors.AsType[*closedSocketError](err); unsent {
		return nil, networkErr
	}
	return resp, err
}

func (c *Client) readReply(path string, resp *http.Response, data []byte) (Reply, error) {
	r := Reply{Status: resp.StatusCode, Body: data}
	if s, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && s > 0 && s <= 3600 {
		r.RetryAfter = time.Duration(s) * time.Second
	}
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	switch {
	case kind == "application/problem+json":
		r.Problem = new(route.Problem)
		if err := json.Unmarshal(data, r.Problem); err != nil || r.Problem.Status != resp.StatusCode {
			return Reply{}, fmt.Errorf("ask %s: the answer is not one of writ's (%s)", c.Base, resp.Status)
		}
		_, encoded, _ := strings.Cut(path, "?")
		query, _ := url.ParseQuery(encoded) // only used to quote a wrong value
		for i, e := range r.Problem.Errors {
			if name, ok := strings.CutPrefix(e.Location, "query."); ok { // query parameters are flags here
				name, _, _ = strings.Cut(name, "[")
				r.Problem.Errors[i].Location = "--" + strings.ReplaceAll(name, "_", "-")
				if given := strconv.Quote(query.Get(name)); query.Has(name) && !strings.Contains(e.Message, given) {
					r.Problem.Errors[i].Message += " (got " + given + ")"
				}
			}
		}
		switch {
		case resp.StatusCode == http.StatusUnauthorized && c.token == nil:
			r.Problem.Detail = "sign-in required: on the service's machine use sudo, elsewhere run writ login URL, " +
				"or name the file that holds your token with --token-file or $" + config.TokenFileVariable +
				". $" + config.TokenVariable + " only goes to the service of $" + config.URLVariable +
				". The service's administrator creates a token: writ token create"
		case r.Problem.Reason == "scope-missing":
			r.Problem.Detail += ". The service's administrator creates a token that has it: writ token create NAME --scope"
		}
	case resp.StatusCode == http.StatusBadRequest && bytes.HasPrefix(data, []byte("Client sent an HTTP request to an HTTPS server")):
		return Reply{}, fmt.Errorf("ask %s: %w", c.Base, &AddressError{errors.New("it speaks TLS"), "--url must begin with https://"})
	case resp.StatusCode < 200 || resp.StatusCode > 299 || kind != "application/json":
		return Reply{}, fmt.Errorf(
			"ask %s: the answer is not one of writ's (%s, %s): is there something else in between?",
			c.Base, resp.Status, kind,
		)
	}
	return r, nil
}

// A stoppedError means that a package's service doesn't listen.
type stoppedError struct{}

func (stoppedError) Error() string {
	return "the service isn't running. To start it: sudo systemctl start writ. To see why it stopped: sudo journalctl -u writ -e"
}

func (stoppedError) Unwrap() error { return syscall.ECONNREFUSED }

// An AddressError is a permanent error in how the flags address a service. Nothing was sent.
type AddressError struct {
	err    error
	remedy string
}

func (e *AddressError) Error() string { return e.err.Error() + "; " + e.remedy }

func (e *AddressError) Unwrap() error { return e.err }

// explainAddress returns permanent errors as AddressErrors. Expired certificates and refused
// connections are temporary: the service may renew the one and start soon.
func explainAddress(err error) error {
	var untrusted *tls.CertificateVerificationError
	var invalid x509.CertificateInvalidError
	var host x509.HostnameError
	var alert *net.OpError
	remedy := ""
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w; does writ serve run there? --url names another place, and writ login URL stores one", err)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("the connection ended before an answer came (%w)", err)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
	case errors.As(err, &host):
		remedy = "--url must name the service as its certificate does"
	case errors.As(err, &untrusted):
		remedy = "name the file with the authority that signed the service's certificate with --service-ca-file"
	case errors.Is(err, http.ErrSchemeMismatch):
		remedy = "--url must begin with http://"
	case errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate"):
		remedy = "use a certificate that the service accepts, with --client-cert-file and --client-key-file"
	}
	if remedy == "" {
		return err
	}
	return &AddressError{err, remedy}
}

// Get reads a resource into out.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.call(ctx, http.MethodGet, path, nil, out)
}

func get[T any](ctx context.Context, c *Client, path string) (T, error) {
	var out T
	err := c.Get(ctx, path, &out)
	return out, err
}

// Post asks for a change, and returns a problem as an error. It reads the answer into out, unless that is nil.
func (c *Client) Post(ctx context.Context, path string, body, out any) error {
	return c.call(ctx, http.MethodPost, path, body, out)
}

func (c *Client) call(ctx context.Context, method, path string, body, out any) error {
	r, err := c.Do(ctx, method, path, body)
	if err != nil {
		return err
	}
	if r.Problem != nil {
		return r.Problem
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(r.Body, out); err != nil {
		return fmt.Errorf("ask %s: the answer can't be read: %w", c.Base, err)
	}
	return nil
}

// Policy returns the people, keys and roles in force.
func (c *Client) Policy(ctx context.Context) (httpapi.PolicySummary, error) {
	return get[httpapi.PolicySummary](ctx, c, "/v1/policy")
}

// Session returns the caller's identity and the service's own.
func (c *Client) Session(ctx context.Context) (httpapi.Session, error) {
	return get[httpapi.Session](ctx, c, "/v1/session")
}

// Readiness returns whether the service can act on the host, and why not.
func (c *Client) Readiness(ctx context.Context) (httpapi.Readiness, error) {
	var ready httpapi.Readiness
	resp, err := c.send(ctx, http.MethodGet, "/readyz", http.Header{}, nil)
	if err != nil {
		return ready, err
	}
	defer resp.Body.Close()
	// The status is 503 if the service isn't ready.
	if err := json.NewDecoder(io.LimitReader(resp.Body, MaxReplyBytes)).Decode(&ready); err != nil || len(ready.Checks) == 0 {
		return ready, fmt.Errorf("ask %s: the answer is not one of writ's (%s)", c.Base, resp.Status)
	}
	return ready, nil
}
