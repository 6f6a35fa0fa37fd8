// Package pvehost connects to the Proxmox VE host that a configuration or flags name, and explains
// connection problems.
package pvehost

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
)

// A FileError is a problem with a file that the configuration names for the host.
type FileError struct {
	Key    string // of the configuration
	Err    error
	Remedy string // how to create the file, or what happens without it
}

func (e *FileError) Error() string { return e.Key + ": " + e.Err.Error() + "\n" + e.Remedy }

func (e *FileError) Unwrap() error { return e.Err }

// Open returns the configured host. It doesn't connect yet. The error lists all missing files and
// what to do.
func Open(c *config.Config, log *slog.Logger) (*proxmox.Host, error) {
	return OpenObserved(c, log, nil, trustfiles.New(c))
}

// OpenObserved is Open with an observer of all requests, and a trust that the caller shares.
func OpenObserved(c *config.Config, log *slog.Logger, observe api.Observer, trust *hosttrust.Trust) (*proxmox.Host, error) {
	conf, bad := Settings(c)
	conf.Observe, conf.TLSAt = observe, trust.TLSAt
	if len(bad) > 0 {
		all := make([]error, len(bad))
		for i, b := range bad {
			all[i] = b
		}
		return nil, errors.Join(all...)
	}
	return New(conf, log)
}

// OpenReader returns the configured host for a signer: it can't change anything. It uses the service
// user only if this user can read its password.
func OpenReader(c *config.Config) (*proxmox.Host, error) {
	conf, bad := Settings(c)
	conf.ForSigner = true
	var all []error
	for _, b := range bad {
		if b.Key == PasswordFileKey {
			conf.ServiceUser, conf.ServicePassword = "", ""
		} else {
			all = append(all, b)
		}
	}
	if len(all) > 0 {
		return nil, errors.Join(all...)
	}
	return New(conf, nil)
}

// Settings returns the configuration of the host client. Secrets that can't be read are replaced
// with an invalid one and returned as errors.
func Settings(c *config.Config) (proxmox.Config, []*FileError) {
	p := c.Host.Proxmox
	conf := proxmox.Config{
		BaseURL: p.URL, Nodes: p.Nodes, TokenID: p.TokenID, ServiceUser: p.User, RolePrefix: p.RolePrefix, AttemptRole: p.AttemptRole,
		AttemptLease: time.Duration(p.AttemptLease), Fingerprints: p.Fingerprints, TLSAt: trustfiles.New(c).TLSAt,
		PollTimeout: time.Duration(p.Timeouts.Poll), LaunchTimeout: time.Duration(p.Timeouts.Launch), Dial: localenv.Dial,
	}

	var bad []*FileError
	var err error
	if conf.CAPEM, err = files.ReadCertificates(p.CAFile); err != nil {
		bad = append(bad, fileError(CAFileKey, err,
			"copy /etc/pve/pve-root-ca.pem from any node there; or take ca_file out if the system knows the node's authority"))
	}

	for _, s := range []struct {
		key, path string
		given     config.Secret
		into      *api.Secret
		remedy    string
	}{
		{TokenFileKey, p.TokenSecretFile, p.Secret, &conf.Secret, copyFirst(c) + tokenRemedy(p)},
		{PasswordFileKey, p.PasswordFile, p.Password, &conf.ServicePassword, copyFirst(c) + passwordRemedy(p)},
		{
			WipeFileKey, p.WipePasswordFile, p.WipePassword, &conf.WipePassword,
			"it holds the password of root@pam alone, for wiping single disks; to go without that, take wipe_password_file out",
		},
	} {
		*s.into = api.Secret(s.given)
		if s.path == "" {
			continue
		}

		readFile := files.ReadSecret
		if s.key == TokenFileKey {
			readFile = files.ReadToken
		}
		read, err := readFile(s.path)
		if err == nil && s.key == TokenFileKey && strings.ContainsAny(string(read), " \t;%") {
			err = fmt.Errorf("secret file %s: holds more than a token's secret", s.path)
		}
		if err != nil {
			read = []byte("none")
			bad = append(bad, fileError(s.key, err, s.remedy))
		}
		*s.into = api.Secret(read)
	}
	return conf, bad
}

// fileError returns a FileError. A file that this user may not read must not be created again: the
// host knows its contents.
func fileError(key string, err error, remedy string) *FileError {
	if errors.Is(err, fs.ErrPermission) {
		err, remedy = console.Advised(err), "this user may not read it: run the command with sudo, or as the owner"
	}
	return &FileError{key, err, remedy}
}

// Keys that name files for the host.
const (
	CAFileKey       = "host.proxmox.ca_file"
	TokenFileKey    = "host.proxmox.token_secret_file" //nolint:gosec // the key's name
	PasswordFileKey = "host.proxmox.password_file"     //nolint:gosec // the key's name
	WipeFileKey     = "host.proxmox.wipe_password_file"
)

// copyFirst begins the remedy for a missing secret, if other instances may be using it.
func copyFirst(c *config.Config) string {
	if !c.Store.Remote() {
		return ""
	}
	return "if another instance shares the ledger, copy the file from there, because a new secret would lock that instance out.\nOtherwise: "
}

// tokenRemedy returns how to get the API token's secret.
func tokenRemedy(p config.Proxmox) string {
	user, name, _ := strings.Cut(p.TokenID, "!")
	return fmt.Sprintf("it holds the secret of API token %s alone, which the host shows once, when the token is made: writ doctor prints\n"+
		"the commands. If the token is there and its secret lost, remove it first: pveum user token remove %s %s",
		p.TokenID, user, name)
}

// WithoutServiceUser describes the disadvantages of having no service user.
const WithoutServiceUser = "lost requests can't be voided, tasks of two ops can't be distinguished for certain,\n" +
	"and the host can't reveal an old copy of the ledger. More ops need manual resolution"

// passwordRemedy returns how to create the service user's password, or how to do without it.
func passwordRemedy(p config.Proxmox) string {
	return fmt.Sprintf("it holds the password of the service user %s alone. Make one, and give it to the user as root on any node:\n"+
		"  (umask 077; head -c 18 /dev/urandom | base64 > %s)\n  pveum passwd %s      (writ doctor says how to make the user)\n"+
		"To go without a service user, take user and password_file out of the configuration. Then every request is sent as\n%s: %s",
		p.User, files.ShellQuote(p.PasswordFile), p.User, p.TokenID, WithoutServiceUser)
}

// Endpoint returns the configured API address and TLS settings, for clients with their own
// credentials.
func Endpoint(c *config.Config) (*url.URL, *tls.Config, error) {
	authorities, err := files.ReadCertificates(c.Host.Proxmox.CAFile)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", CAFileKey, err)
	}
	if _, err := api.TLSConfig(authorities, c.Host.Proxmox.Fingerprints); err != nil {
		return nil, nil, fmt.Errorf("host.proxmox: %w", err)
	}
	u, err := url.Parse(c.Host.Proxmox.URL)
	if err != nil {
		return nil, nil, errors.New("host.proxmox.url: not a URL, such as https://pve1.example:8006")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, trustfiles.New(c).TLSAt(u.Host), nil
}

// keyOf maps fields of proxmox.Config to keys of the configuration.
var keyOf = map[string]string{ //nolint:gosec // names of keys, not secrets
	"BaseURL": "host.proxmox.url", "Nodes": "host.proxmox.nodes", "CAPEM": CAFileKey, "Fingerprints": "host.proxmox.fingerprints",
	"TokenID": "host.proxmox.token_id", "Secret": TokenFileKey, "ServiceUser": "host.proxmox.user", "ServicePassword": PasswordFileKey,
	"WipePassword": WipeFileKey, "RolePrefix": "host.proxmox.role_prefix", "AttemptRole": "host.proxmox.attempt_role",
	"AttemptLease": "host.proxmox.attempt_lease", "PollTimeout": "host.proxmox.timeouts.poll",
	"LaunchTimeout": "host.proxmox.timeouts.launch",
}

// New returns a host with the result of Settings. If the usual node is lost at its first use, it uses a fallback node. Errors name
// keys of the configuration.
func New(conf proxmox.Config, log *slog.Logger) (*proxmox.Host, error) {
	host, err := proxmox.New(conf, log)
	if err != nil {
		return nil, renamed(err, keyOf)
	}
	host.ChooseFrontAtFirstUse(inventory.NewFrontChoice())
	return host, nil
}

// renamed replaces the name of a field in an error.
func renamed(err error, names map[string]string) error {
	wrong, ok := errors.AsType[*api.ConfigError](err)
	if !ok {
		return err
	}
	field, item, ofMap := strings.Cut(strings.TrimSuffix(wrong.Field, "]"), "[") // Nodes[pve1]
	name, ok := names[field]
	if !ok {
		return err
	}
	if ofMap {
		name += "." + item
	}
	return fmt.Errorf("%s: %w", name, wrong.Why)
}

// Remedy returns what to do about a connection error, in terms of the configuration.
func Remedy(err error) string {
	_, dial := errors.AsType[*net.OpError](err)
	answer, answered := errors.AsType[*api.StatusError](err)
	broke, asked := errors.AsType[*api.RequestError](err)
	_, connecting := errors.AsType[*api.ConnectError](err)
	untrusted, refused := errors.AsType[*hosttrust.UntrustedError](err)
	_, alone := errors.AsType[*inventory.LoneNodeError](err)

	switch {
	case alone:
		return "see whether the node is in a cluster: pvecm status. After a change of the configuration, restart the service"
	case refused && untrusted.Follows:
		return "run " + untrusted.Command + ", and compare the certificate that it shows with the node's own: pvenode cert info"
	case answered && answer.Status == http.StatusUnauthorized:
		return "the host rejects the API token: " +
			"compare host.proxmox.token_id with what pveum user token list USER shows, and check its secret.\n" +
			"If the token has expired, writ setup renews it.\n" +
			"The secret of an existing token can't be shown again: " +
			"remove the token, and create it again with the commands of writ doctor"
	case answered, asked && broke.Written:
		return "see what the host logs: journalctl -u pveproxy -u pvedaemon"
	case dial || errors.Is(err, context.DeadlineExceeded):
		return "correct host.proxmox.url; or check that the node is running and reachable from this machine: systemctl status pveproxy"
	case !asked && !connecting:
		return "something answers, and not as writ expects it of Proxmox VE: see where host.proxmox.url leads, or look for a newer writ"
	}
	return "compare with the node's own certificate: pvenode cert info. " +
		"If it is the same, put its fingerprint into host.proxmox.fingerprints,\n" +
		"or copy the node's /etc/pve/pve-root-ca.pem here and name it in host.proxmox.ca_file. If not, something else answers there"
}

// Explain adds what to do to connection errors, and returns other errors unchanged.
func (f Flags) Explain(err error) error {
	broke, asked := errors.AsType[*api.RequestError](err)
	answer, answered := errors.AsType[*api.StatusError](err)
	unreachable := asked && !broke.Written && !errors.Is(err, context.Canceled)
	unauthorized := answered && answer.Status == http.StatusUnauthorized
	if !unreachable && !unauthorized {
		return err
	}
	remedy := Remedy(err)
	if f.Config == "" {
		remedy = strings.NewReplacer("host.proxmox.url", "--"+f.urlFlag, "host.proxmox.token_id", "--token-id",
			"put its fingerprint into host.proxmox.fingerprints", "give its fingerprint by --fingerprint",
			"name it in host.proxmox.ca_file", "name it by --ca-file").Replace(remedy)
	}
	return fmt.Errorf("%w\n%s%s", err, strings.ToUpper(remedy[:1]), remedy[1:])
}

// UserConfigSize describes how full the host's user.cfg is.
func UserConfigSize(u access.UserConfig) string {
	return fmt.Sprintf("/etc/pve/user.cfg, the host's file of users, tokens and rights, has some %s of %s, "+
		"beyond which the API stops; %s of attempts take %s of it",
		config.ByteSize(u.Bytes), config.ByteSize(access.UserConfigMax),
		console.Count(u.Attempts, "token", "tokens"), config.ByteSize(u.AttemptBytes))
}

// UserConfigRemedy returns how to make room.
func UserConfigRemedy(u access.UserConfig) string {
	var say []string
	if u.AttemptBytes > u.Bytes/2 {
		say = append(say, "pause the busiest tool, or run writ freeze, until the tokens of attempts are removed automatically. "+
			"That takes about two hours for standing orders and the recycle bin. Other tokens stay until an hour after "+
			"the document_expires in their comment, so sign and request with a shorter --valid-for")
	} else {
		say = append(say, "remove unused users, API tokens and entries of the access control list "+
			"(pveum user list, pveum acl list), but no token whose comment begins with writ: "+
			"those that are left are needed, also when they have expired")
	}
	if len(u.Hidden) > 0 {
		say = append(say, fmt.Sprintf("%s are counted for what writ can't see (%s)",
			config.ByteSize(access.UserConfigMax/4), strings.Join(u.Hidden, "; ")))
	}
	return strings.Join(say, "; ")
}
