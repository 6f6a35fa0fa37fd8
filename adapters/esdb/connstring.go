package esdb

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/writ-pve/writ/internal/certchain"
)

// schemes maps each scheme of a connection string to the scheme that the parser knows.
var schemes = map[string]string{
	"esdb": "esdb", "esdb+discover": "esdb+discover", "kurrentdb": "esdb", "kurrentdb+discover": "esdb+discover",
}

// settings lists the supported connection settings, in lower case. The parser only logs unknown ones, but a misspelt tlsCAFile
// must be an error. Settings that map to false are documented by other clients, and do nothing here: one names the connection in
// logs, the other says how errors are reported.
var settings = map[string]bool{
	"connectionname": false, "throwonappendfailure": false,
	"tls": true, "tlscafile": true, "tlsverifycert": true, "usercertfile": true, "userkeyfile": true,
	"nodepreference": true, "gossiptimeout": true, "discoveryinterval": true, "maxdiscoverattempts": true,
	"keepaliveinterval": true, "keepalivetimeout": true, "defaultdeadline": true,
}

// A target describes how to connect to the database.
type target struct {
	node      string   // host:port of a single node; empty for a cluster
	seeds     []string // host:port of the nodes to ask for the leader
	discover  bool     // seeds holds one DNS name for all nodes
	transport credentials.TransportCredentials
	login     *login                           // nil without credentials
	expiring  atomic.Pointer[x509.Certificate] // see Store.Certificate

	callTimeout, gossipTimeout          time.Duration
	keepAliveInterval, keepAliveTimeout time.Duration
}

// parse parses options. Its errors never contain credentials.
func parse(o Options) (*target, error) {
	bare, user, password, err := cutCredentials(string(o.Connection))
	if err != nil {
		return nil, fmt.Errorf("eventstoredb connection: %w", err)
	}
	if o.Username != "" {
		user, password = o.Username, o.Password
	}
	t, err := parseBare(bare)
	if err != nil {
		return nil, fmt.Errorf("eventstoredb connection: %w", err)
	}
	if user != "" && !t.secure() {
		// The official clients silently drop the credentials.
		return nil, errors.New("eventstoredb connection: credentials can't be sent without TLS: remove tls=false, or the user and password")
	}
	if user != "" {
		t.login = &login{user: user, password: password, source: o.PasswordSource}
	}
	if o.CallTimeout > 0 {
		t.callTimeout = o.CallTimeout
	}
	return t, nil
}

func (t *target) secure() bool { return t.transport.Info().SecurityProtocol == "tls" }

// String returns the addresses, without credentials.
func (t *target) String() string {
	if t.node != "" {
		return t.node
	}
	return strings.Join(t.seeds, ",")
}

// cutCredentials removes user and password from a connection string, because the parser's errors could
// repeat them.
func cutCredentials(s string) (bare, user string, password Secret, err error) {
	given, rest, _ := strings.Cut(s, "://")
	scheme, ok := schemes[given]
	if !ok {
		return "", "", "", errors.New("it must begin with kurrentdb:// or kurrentdb+discover://, or with esdb:// or esdb+discover://")
	}

	authority, tail := rest, ""
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		authority, tail = rest[:i], rest[i:]
	}
	at := strings.LastIndexByte(authority, '@')
	if strings.Contains(tail, "@") {
		return "", "", "", errors.New(
			"there is an @ after the host: write / ? # @ in a password as %2F %3F %23 %40, and @ in a setting as %40",
		)
	}
	if at < 0 {
		return scheme + "://" + rest, "", "", nil
	}

	name, secret, _ := strings.Cut(authority[:at], ":")
	user, errUser := url.PathUnescape(name)
	pass, errPass := url.PathUnescape(secret)
	if errUser != nil || errPass != nil {
		return "", "", "", errors.New("user or password contains an invalid escape: write % as %25")
	}
	if user == "" {
		return "", "", "", errors.New("the user before the @ is empty")
	}
	return scheme + "://" + authority[at+1:] + tail, user, Secret(pass), nil
}

// parseBare parses a connection string without credentials.
func parseBare(s string) (*target, error) {
	address, query, _ := strings.Cut(s, "?")
	values, err := url.ParseQuery(query)
	if err != nil {
		return nil, fmt.Errorf("settings: %s", err)
	}

	for key, given := range values {
		used, known := settings[strings.ToLower(key)]
		if !known {
			return nil, fmt.Errorf("setting %s is not supported", key)
		}
		if len(given) != 1 {
			return nil, fmt.Errorf("setting %s is given %d times", key, len(given))
		}
		if strings.HasSuffix(strings.ToLower(key), "file") && isTooLarge(given[0]) {
			return nil, fmt.Errorf("setting %s: %s is a device or has more than %d bytes: name a PEM file", key, given[0], maxPEMBytes)
		}
		if !used {
			delete(values, key)
		}
	}

	c, err := esdb.ParseConnectionString(strings.TrimSuffix(address+"?"+values.Encode(), "?"))
	if err != nil {
		return nil, fmt.Errorf("%s", err)
	}
	if err := c.Validate(); err != nil {
		return nil, fmt.Errorf("%s", err)
	}

	t := &target{
		callTimeout: defaultCallTimeout, gossipTimeout: time.Duration(c.GossipTimeout) * time.Second,
		keepAliveInterval: c.KeepAliveInterval, keepAliveTimeout: c.KeepAliveTimeout,
	}
	if c.DefaultDeadline != nil {
		t.callTimeout = *c.DefaultDeadline
	}

	if err := checkSafe(c, t); err != nil {
		return nil, err
	}
	if err := t.nodes(c); err != nil {
		return nil, err
	}
	t.transport, err = t.transportFor(c)
	return t, err
}

// maxPEMBytes has room for a system's whole bundle of authorities.
const maxPEMBytes = 4 << 20

// isTooLarge checks a file that the client library would read without a limit. The library reports a missing file itself.
func isTooLarge(path string) bool {
	info, err := os.Stat(path)
	return err == nil && (info.Size() > maxPEMBytes || info.Mode()&os.ModeDevice != 0)
}

// checkSafe rejects valid settings that are unsafe for a ledger.
func checkSafe(c *esdb.Configuration, t *target) error {
	switch {
	case c.NodePreference != esdb.NodePreferenceLeader:
		return fmt.Errorf(
			"nodePreference %s: remove it, because only the leader's reads include every acknowledged append",
			c.NodePreference,
		)
	case c.SkipCertificateVerification:
		return errors.New("tlsVerifyCert=false would accept any server: set tlsCAFile instead")
	case c.KeepAliveInterval < 10*time.Second || c.KeepAliveTimeout <= 0:
		return errors.New(
			"keepAliveInterval must be at least 10000 and keepAliveTimeout above 0 (milliseconds), " +
				"to detect dead connections",
		)
	case t.callTimeout <= 0:
		// The parser ignores invalid values.
		return errors.New("defaultDeadline must be a number of milliseconds above 0")
	case t.gossipTimeout <= 0:
		return errors.New("gossipTimeout must be a number of seconds above 0")
	}
	return nil
}

func (t *target) nodes(c *esdb.Configuration) error {
	switch {
	case len(c.GossipSeeds) > 0:
		for _, s := range c.GossipSeeds {
			t.seeds = append(t.seeds, net.JoinHostPort(s.Host, strconv.Itoa(int(s.Port))))
		}
	case c.DnsDiscover:
		t.seeds, t.discover = []string{c.Address}, true
	default:
		t.node = c.Address
	}
	for _, a := range append([]string{t.node}, t.seeds...) {
		if a == "" && t.node == "" {
			continue
		}
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "0" {
			return fmt.Errorf("%q is not an address of the form host:port", a)
		}
	}
	return nil
}

func (t *target) transportFor(c *esdb.Configuration) (credentials.TransportCredentials, error) {
	if c.DisableTLS {
		return insecure.NewCredentials(), nil
	}

	conf := &tls.Config{RootCAs: c.RootCAs, MinVersion: tls.VersionTLS12}
	var own []*x509.Certificate
	if c.UserCertFile != "" {
		cert, err := tls.LoadX509KeyPair(c.UserCertFile, c.UserKeyFile)
		if err != nil {
			return nil, fmt.Errorf("userCertFile, userKeyFile: %s", err)
		}
		conf.Certificates, own = []tls.Certificate{cert}, certchain.Of(cert)
	}

	conf.VerifyConnection = func(state tls.ConnectionState) error {
		t.noteCertificate(state, own)
		return nil
	}
	return credentials.NewTLS(conf), nil
}

// A Secret is a connection string or a password. It is printed, logged and encoded as [redacted].
type Secret string

const redacted = "[redacted]"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redacted) }

// String implements fmt.Stringer.
func (Secret) String() string { return redacted }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// Options configure a store. Only Connection is required.
type Options struct {
	// Connection is a connection string of KurrentDB:
	//
	//	kurrentdb://user:password@node:2113?tlsCAFile=/etc/writ/ca.crt
	//	kurrentdb://user:password@node1:2113,node2:2113,node3:2113?tlsCAFile=…
	//	kurrentdb+discover://user:password@cluster.example:2113?tlsCAFile=…
	//
	// The older schemes esdb and esdb+discover mean the same.
	//
	// The first form names a single node. With the others, the leader is found by gossip. Unknown
	// settings are rejected, and so are unsafe ones: unverified certificates, passwords without TLS, a
	// preference for followers, and no keepalive.
	Connection Secret
	// Username and Password override those in Connection.
	Username string
	Password Secret
	// PasswordSource is asked for a new password when the database rejects the present one. It may be nil.
	PasswordSource PasswordSource
	// CallTimeout limits each call, including the time to connect, and the silence of a subscription
	// that is catching up. 0: defaultDeadline of the connection string, or 10 seconds.
	CallTimeout time.Duration
	// Logger may be nil.
	Logger *slog.Logger
	// Unfinished is for the target of a copy. Create then makes a ledger that Open rejects without
	// this option, until [Store.Finish] has succeeded.
	Unfinished bool
}

const (
	defaultCallTimeout = 10 * time.Second
	maxBackoff         = 2 * time.Second       // between attempts to connect
	minBackoff         = 50 * time.Millisecond // after the first failure
)
