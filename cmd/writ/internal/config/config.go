// Package config reads a service's configuration from a file and environment variables, and its policy file.
package config

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/textfile"
)

// A Config is the configuration file. An environment variable overrides each key: WRIT_ and the key
// in capitals, with _ for each dot (WRIT_HOST_PROXMOX_URL for host.proxmox.url). Lists and maps are
// written there as in YAML, on one line. Paths are relative to the file's folder.
type Config struct {
	// Agent is this agent's name, the first half of every audience. Required.
	Agent string `yaml:"agent"`
	// Instance identifies this process among others that share the ledger. Default: the machine's
	// name.
	Instance string `yaml:"instance"`
	// IgnoreEnvironment keeps variables from overriding this file, so that they can't lead a test to a real host or ledger.
	IgnoreEnvironment bool `yaml:"ignore_environment"`

	Store  Store  `yaml:"store"`
	Policy Policy `yaml:"policy"`

	// Listen is the address and port of the HTTP interface.
	Listen string `yaml:"listen"`
	// Serve configures the web page and the interfaces for other tools.
	Serve Serve `yaml:"serve"`
	// TLS turns on HTTPS.
	TLS TLS `yaml:"tls"`
	// Tokens are the callers that the interface accepts. Without tokens, tokens file and clients,
	// everyone who reaches the address may do everything, so it must be a loopback address.
	Tokens []Token `yaml:"tokens"`
	// TokensFile is where writ token keeps tokens. It may not exist yet. If it is set, callers need
	// a token or certificate.
	TokensFile string `yaml:"tokens_file"`
	// Clients sign in with TLS certificates.
	Clients Clients `yaml:"clients"`

	Host   Host   `yaml:"host"`
	Self   Self   `yaml:"self"`
	Limits Limits `yaml:"limits"`
	Log    Log    `yaml:"log"`
	// Tracing sends traces of operations to a collector.
	Tracing Tracing `yaml:"tracing"`
	// Notify lists who is notified of what.
	Notify []Notify `yaml:"notify"`

	// Source is the absolute path of the file, and SourceVersion is what was read. Both are empty for a pipe.
	Source        string      `yaml:"-"`
	SourceVersion fs.FileInfo `yaml:"-"`
}

// A Policy names the policy file.
type Policy struct {
	Path string `yaml:"path"` // Required
}

// A TLS names a certificate and its key, in PEM form. It has both or neither.
type TLS struct {
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
}

// A Token is a caller with a bearer token.
type Token struct {
	Name   string        `yaml:"name"`
	SHA256 op.Digest     `yaml:"sha256"` // of the token, which isn't stored
	Scopes []route.Scope `yaml:"scopes"` // submit, read, resolve, void, request, agent, backup
	Owner  string        `yaml:"owner"`  // the person for whom it acts
}

// A Host configures what operations act on.
type Host struct {
	Proxmox   Proxmox `yaml:"proxmox"`
	Simulated bool    `yaml:"simulated"` // the page and notices say that the cluster isn't real
}

// A Self lists what the service depends on. No operation may destroy it.
type Self struct {
	Guests   []GuestRef `yaml:"guests"`   // the guests that writ runs in, such as qemu/100
	Storages []string   `yaml:"storages"` // the storages that hold the ledger
}

// Limits bound the service's load.
type Limits struct {
	RequestsPerSecond int `yaml:"requests_per_second"` // per authenticated caller, with bursts of twice as many
	Subscribers       int `yaml:"subscribers"`         // concurrent followers of the ledger; each caller may have a quarter
	Queue             int `yaml:"queue"`               // operations in flight; more are rejected
	Parallel          int `yaml:"parallel"`            // operations that act on the host concurrently
	// OpenRequests bounds the open requests, and OpenRequestsPerCaller those of one caller. Each
	// counts for at least an hour.
	OpenRequests          int `yaml:"open_requests"`
	OpenRequestsPerCaller int `yaml:"open_requests_per_caller"`
	// WaitingRequestsPerCaller bounds the requests of one caller that wait for a later day. They don't
	// count for OpenRequestsPerCaller.
	WaitingRequestsPerCaller int `yaml:"waiting_requests_per_caller"`
	// DiskReserve is the disk space kept free for the last events of running operations. With less,
	// no operation starts.
	DiskReserve ByteSize `yaml:"disk_reserve"`
	// ClockSkew is the maximum clock skew between this machine and the host. Beyond it, nothing is
	// launched.
	ClockSkew Duration `yaml:"clock_skew"`
}

// A Log configures logging.
type Log struct {
	Level  string `yaml:"level"`  // debug, info, warn, error
	Format string `yaml:"format"` // text, json
}

// Default names of what writ init creates.
const (
	FileName     = "writ.yaml"
	LedgerFolder = "ledger"
)

// PackagedPath is the configuration of a packaged installation, used if the working folder has
// none.
const PackagedPath = localenv.PackagedConfig

// DefaultListen is the default address for both the service and its clients.
const DefaultListen = "127.0.0.1:7420"

// Default returns the defaults.
func Default() Config {
	var c Config
	c.Listen = DefaultListen
	c.Serve.ProxmoxClientsFile = gatewayClientsFile
	c.Serve.ProxmoxChangesKeep = Duration(366 * 24 * time.Hour)
	c.Serve.Web = true
	c.Store.EventStoreDB.Lease = Duration(30 * time.Second)
	c.Limits = Limits{
		Queue: 1024, Parallel: 64, RequestsPerSecond: 100, Subscribers: 64, OpenRequests: 10_000, OpenRequestsPerCaller: 100,
		WaitingRequestsPerCaller: 1000, DiskReserve: 64 << 20, ClockSkew: Duration(30 * time.Second),
	}
	c.Host.Proxmox.LiftFenceAfter = DurationOrNone(journal.DefaultIntervals().LiftFence)
	c.Log = Log{Level: "info", Format: "text"}
	c.Tracing.Sample = 1
	return c
}

// Load reads and validates the file and the environment, which has the form of os.Environ.
func Load(path string, environ []string) (*Config, error) {
	c := Default()
	version := files.Stat(path) // before reading, so that a change meanwhile is noticed
	y, err := files.ReadYAML(path, &c)
	if errors.Is(err, os.ErrNotExist) && files.Stat(path+".txt") == nil {
		return nil, fmt.Errorf("config %s: no such file; writ init makes one", path)
	}
	if err != nil {
		return nil, cmp.Or(checkFilledIn(path), err)
	}
	return c.complete(path, y, version, environ)
}

// complete adds the environment to the keys of a file, and validates the result.
func (c *Config) complete(path string, y *files.YAMLFile, version fs.FileInfo, environ []string) (*Config, error) {
	if c.IgnoreEnvironment {
		environ = nil
	}
	from, err := c.ApplyEnviron(environ)
	if err != nil {
		return nil, err
	}

	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	if version != nil && version.Mode().IsRegular() {
		c.Source, c.SourceVersion = filepath.Join(dir, filepath.Base(path)), version
	}

	c.resolvePaths(dir)
	c.takeCredentials(environ)
	if c.Instance == "" {
		if c.Instance, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("instance: not given, and the machine's name can't be read: %w", err)
		}
	}

	if bad := c.check(); bad != nil {
		return nil, bad.in(y, from)
	}
	return c, nil
}

// paths returns every key that names a file or folder.
func (c *Config) paths() []*string {
	all := []*string{
		&c.Store.Embedded.Path, &c.Store.Views, &c.Store.HighWater, &c.Store.Backups, &c.Store.EventStoreDB.PasswordFile,
		&c.Serve.EventsPasswordFile, &c.Serve.EventsTLS.CertFile, &c.Serve.EventsTLS.KeyFile, &c.Serve.ProxmoxTLS.CertFile,
		&c.Serve.ProxmoxTLS.KeyFile, &c.Serve.ProxmoxClientsFile, &c.Serve.ProxmoxChanges, &c.Policy.Path, &c.TLS.CertFile, &c.TLS.KeyFile,
		&c.TokensFile, &c.Clients.CAFile,
		&c.Host.Proxmox.TokenSecretFile, &c.Host.Proxmox.PasswordFile, &c.Host.Proxmox.WipePasswordFile, &c.Host.Proxmox.CAFile,
		&c.Host.Proxmox.TrustFile, &c.Tracing.HeadersFile, &c.Tracing.CAFile,
	}
	for i := range c.Notify {
		n := &c.Notify[i]
		all = append(all, &n.URLFile, &n.SecretFile, &n.CAFile, &n.CertFile, &n.KeyFile)
	}
	return all
}

// Files returns the files that the service opens itself, and that exist. It leaves out those that systemd opens for it.
func (c *Config) Files() []string {
	var all []string
	for _, p := range c.paths() {
		info := files.Stat(*p)
		if info == nil || !info.Mode().IsRegular() {
			continue
		}
		isCredential := filepath.Base(filepath.Dir(*p)) == "credentials"
		if !isCredential && !slices.Contains(all, *p) {
			all = append(all, *p)
		}
	}
	return all
}

// resolvePaths makes paths relative to the file's folder absolute.
func (c *Config) resolvePaths(dir string) {
	c.Store.EventStoreDB = c.Store.EventStoreDB.ResolvedFrom(dir)
	for _, p := range c.paths() {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(dir, *p)
		}
	}
	base := c.Store.Embedded.Path
	if c.Store.Remote() {
		base = filepath.Join(dir, LedgerFolder)
	}
	if base == "" {
		return
	}
	for p, fallback := range map[*string]string{
		&c.Store.Views: base + "-views", &c.Store.Backups: base + "-backups",
		&c.Store.HighWater: DefaultHighWater(base), &c.Serve.ProxmoxChanges: base + "-changes",
	} {
		*p = cmp.Or(*p, fallback)
	}
}

func (c *Config) token(t Token) route.Token {
	return route.Token{Name: t.Name, SHA256: t.SHA256, Scopes: t.Scopes, Owner: t.Owner}
}

// DefaultPath returns the configuration file that commands use by default.
func DefaultPath() string {
	if path := os.Getenv(PathVariable); path != "" {
		return path
	}
	if _, err := os.Stat(FileName); err != nil {
		if _, err := os.Stat(localenv.Config); err == nil {
			return localenv.Config
		}
	}
	return FileName
}

// RegisterFlag adds the flag --config.
func RegisterFlag(fl *pflag.FlagSet, path *string) {
	fl.StringVar(path, "config", DefaultPath(), "configuration file; $"+PathVariable+" changes the default")
}

// Shipped is the /etc/writ/writ.yaml of packages. It must never change: upgrades would ask about
// files that users have edited.
//
//go:embed shipped.yaml
var Shipped string

// checkFilledIn explains what to do if the configuration is still the packaged one or has no keys.
func checkFilledIn(path string) error {
	if file := files.Stat(path); file == nil || !file.Mode().IsRegular() {
		return nil // a pipe is read once
	}
	if files.Holds(path, Shipped) {
		return fmt.Errorf("config %s: not filled in yet: run writ setup, or writ init %s", path, files.ShellQuote(filepath.Dir(path)))
	}
	data, err := files.Read(path, files.MaxYAMLBytes)
	if err != nil {
		return nil // the caller reports the problem
	}
	text, err := textfile.DecodePlain(data)
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			return nil
		}
	}
	return fmt.Errorf("config %s: holds nothing: move it away, then run writ setup, or writ init %s", path, files.ShellQuote(filepath.Dir(path)))
}

// ShippedPolicy is the /etc/writ/policy.yaml of packages. Like Shipped it must never change.
//
//go:embed shipped_policy.yaml
var ShippedPolicy string

// PackagedState is the folder of a packaged service's ledger.
const PackagedState = "/var/lib/writ"
