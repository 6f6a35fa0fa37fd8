package apiclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
)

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

// locate chooses the service to call, and reports whether it is the one that f.local configures.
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

	if f.local != nil {
		f.URL = ListensAt(f.local)
		return true, nil
	}

	listen := cmp.Or(os.Getenv(config.ListenVariable), config.DefaultListen)
	if _, err := strconv.Atoi(listen); err == nil {
		return false, fmt.Errorf("%s: %q is only a port: write 127.0.0.1:%[2]s", config.ListenVariable, listen)
	}
	f.URL = "http://" + listen
	return false, nil
}

// prefersConfig reports whether a configuration has priority over a login. Commands that are meant for a trial must
// never reach the real service, even if the trial's configuration is broken. A package's configuration is only for root.
func prefersConfig(path string, valid bool) bool {
	if path == config.PackagedPath {
		return valid && os.Geteuid() == 0
	}
	return os.Getenv(config.PathVariable) != "" || files.Stat(path) != nil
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

	c.canActAs = !hasCredentials
	c.packaged = f.local.Source == config.PackagedPath && files.Stat("/run/systemd/system") != nil
	if f.usesSocket() {
		c.socket = newSocket(f.local.SocketPath(), f.person)
	} else if f.certFile == "" {
		c.fallback = newSocket(f.local.SocketPath(), "")
	}
	return c, nil
}

// CanActAs reports whether the same command line would work with --as.
func (c *Client) CanActAs() bool { return c.canActAs }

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
