package proxmox

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// Timeouts must exceed 30 seconds, after which Proxmox VE's own proxy answers 596.
const (
	DefaultPollTimeout   = 45 * time.Second
	DefaultLaunchTimeout = 2 * time.Minute
	minTimeout           = 30 * time.Second
)

// Defaults for attempts' tokens and role names.
const (
	DefaultRolePrefix   = "Writ"
	DefaultAttemptRole  = DefaultRolePrefix + "Attempt"
	DefaultAttemptLease = time.Minute
	minAttemptLease     = 30 * time.Second
	maxAttemptLease     = 15 * time.Minute
)

// Config is the cluster to use and the credentials.
type Config struct {
	// BaseURL is the API of one node, such as https://pve1.example:8006. It serves requests about the whole cluster
	// and about nodes without their own URL. It must not be a load balancer, as two related requests must see the same
	// copy of the cluster's state. Plain http is accepted only for loopback addresses. A fallback node can take over
	// requests about the cluster: see inventory.Cluster.ChooseFront.
	BaseURL string
	// Nodes are the URLs by node. A request about a listed node goes directly to it, so that no other node can deliver
	// it late. A fence can only be confirmed if the guest's node can be reached directly.
	Nodes map[string]string

	// TokenID is the API token, user@realm!name, that reads and, without a service user, also destroys. With a service
	// user it only needs audit rights: the user makes the reads that take more.
	TokenID string
	Secret  api.Secret

	// ServiceUser, user@realm, and ServicePassword are the login that makes an API token for each attempt. Set both or
	// neither; without them all requests use TokenID, see ModeShared. On the guests, by /vms or their pools, the user
	// needs VM.Allocate, to grant it, and VM.Config.Options, for protection. It must have no second factor and no
	// other use than by this ledger: the host remembers through its tokens what the ledger has launched.
	ServiceUser     string
	ServicePassword api.Secret
	// RolePrefix begins the names of Setup's roles. Two ledgers on a cluster need different ones, as each may have
	// only its own rights. Default DefaultRolePrefix.
	RolePrefix string
	// AttemptRole is the role of an attempt's token on its guest. It must have exactly the privilege VM.Allocate.
	// Other privileges come from roles called AttemptRole-PRIVILEGE. Default RolePrefix and Attempt.
	AttemptRole string
	// AttemptLease is how long an attempt's token is valid by the clock of the guest's node: 30 seconds to 15 minutes.
	// The host refuses requests that it hasn't checked by then, even on a node that is cut off and can't be fenced.
	AttemptLease time.Duration

	// WipePassword is the password of root@pam, the only user who may wipe disks. If it is empty, disks can't be
	// wiped. It is used for a login right before such a request, and the ticket is dropped after that request.
	WipePassword api.Secret

	// ForSigner makes a Host that can change nothing, and that reads as much as the role PVEAuditor shows; see
	// inventory.Signer.
	ForSigner bool

	// CAPEM are the certificate authorities to trust instead of the system's. A cluster's own is in
	// /etc/pve/pve-root-ca.pem.
	CAPEM []byte
	// Fingerprints are the SHA-256 fingerprints of the only certificates to trust, as Proxmox VE shows them. Every
	// node has its own certificate. Don't combine this with CAPEM.
	Fingerprints []string
	// TLSAt, if set, decides instead of these two which certificates each address may show.
	TLSAt func(address string) *tls.Config `json:"-"`

	// PollTimeout limits each read, and LaunchTimeout each request that changes something, from the dial to the end of
	// the answer. Values must be longer than 30 seconds. A deadline of the context applies too.
	PollTimeout   time.Duration
	LaunchTimeout time.Duration

	// Dial makes the connections, by default over the network. It must stop when its context ends. Nothing may be sent
	// before it returns a connection.
	Dial func(ctx context.Context, network, address string) (net.Conn, error) `json:"-"`

	// Carrier replaces the network for reproducible tests. It must stop when the request's context ends and never send
	// a request twice. Before it sends a byte it must call GotConn of the request's httptrace.ClientTrace: a failure
	// without that call counts as proof that nothing was sent.
	Carrier http.RoundTripper `json:"-"`

	// Observe, if set, is called with each request and its status.
	Observe api.Observer `json:"-"`
}

var (
	userForm = regexp.MustCompile(`^[^\s:/!;%]+@[A-Za-z][A-Za-z0-9.\-_]+$`)
	roleForm = regexp.MustCompile(`^[A-Za-z0-9.\-_]+$`)
)

// maxUser keeps a task's UPID, which has user and token in it, short enough for a file name.
const maxUser = 64

var tokenForm = regexp.MustCompile(`^[^\s:/!;%]+@[A-Za-z][A-Za-z0-9.\-_]+![A-Za-z][A-Za-z0-9.\-_]+$`)

// check sets defaults and returns an error that names the invalid field.
func (c *Config) check() error {
	if c.BaseURL == "" {
		return api.FieldError("BaseURL", "missing, give the API of one node, such as https://pve1.example:8006")
	}
	for name := range c.Nodes {
		if err := op.CheckNodeName(name); err != nil {
			return api.FieldError("Nodes", "%w", err)
		}
	}

	if !tokenForm.MatchString(c.TokenID) {
		return api.FieldError("TokenID", "%q is not the full name of an API token, user@realm!name", api.Clip(c.TokenID))
	}
	if !api.ValidSecret(string(c.Secret)) {
		return api.FieldError("Secret", "empty, or holds a character that no token's secret has")
	}

	if len(c.Fingerprints) > 0 && len(c.CAPEM) > 0 {
		return api.FieldError("Fingerprints",
			"can't be combined with a certificate authority: only the pinned certificate is checked")
	}

	if err := c.checkService(); err != nil {
		return err
	}
	return errors.Join(
		checkTimeout("PollTimeout", &c.PollTimeout, DefaultPollTimeout),
		checkTimeout("LaunchTimeout", &c.LaunchTimeout, DefaultLaunchTimeout))
}

// checkService checks the fields for attempts' own tokens.
func (c *Config) checkService() error {
	c.RolePrefix = cmp.Or(c.RolePrefix, DefaultRolePrefix)
	c.AttemptRole = cmp.Or(c.AttemptRole, c.RolePrefix+"Attempt")
	c.AttemptLease = cmp.Or(c.AttemptLease, DefaultAttemptLease)

	switch {
	case !roleForm.MatchString(c.RolePrefix) || strings.HasPrefix(strings.ToUpper(c.RolePrefix), "PVE"):
		return api.FieldError("RolePrefix",
			"%q can't begin the name of a role: letters, digits, dots, dashes and underscores can, but not PVE, "+
				"which is the host's own", api.Clip(c.RolePrefix))
	case c.ServiceUser == "" && c.ServicePassword == "":
		return nil
	case c.ServiceUser == "root@pam":
		return api.FieldError("ServiceUser", "root@pam may do everything: create a separate user for writ")
	case !userForm.MatchString(c.ServiceUser) || len(c.ServiceUser) > maxUser:
		return api.FieldError("ServiceUser", "%q is not a user, user@realm, of at most %d characters",
			api.Clip(c.ServiceUser), maxUser)
	case c.ServicePassword == "":
		return api.FieldError("ServicePassword", "missing, ServiceUser is given")
	case !roleForm.MatchString(c.AttemptRole):
		return api.FieldError("AttemptRole", "%q is not the name of a role", api.Clip(c.AttemptRole))
	case c.AttemptLease < minAttemptLease || c.AttemptLease > maxAttemptLease:
		return api.FieldError("AttemptLease", "%s is not between %s and %s", c.AttemptLease, minAttemptLease, maxAttemptLease)
	}
	return nil
}

func checkTimeout(field string, d *time.Duration, def time.Duration) error {
	*d = cmp.Or(*d, def)
	if *d <= minTimeout {
		return api.FieldError(field, "%s is too short: the host itself may take %s to answer, give more", *d, minTimeout)
	}
	return nil
}
