package config

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A Proxmox configures the connection to a cluster.
type Proxmox struct {
	URL     string            `yaml:"url"`      // of one node; required
	WebURL  string            `yaml:"web_url"`  // where people open Proxmox VE; URL if not given
	Nodes   map[string]string `yaml:"nodes"`    // URL of each node by its name
	TokenID string            `yaml:"token_id"` // user@realm!name; required
	// TokenSecretFile holds the token's secret. The alternative is WRIT_HOST_PROXMOX_TOKEN_SECRET.
	TokenSecretFile string `yaml:"token_secret_file"`

	// User is a service user, user@realm, that creates an API token for each attempt. Without one,
	// every request uses the token above: then lost requests can't be voided, and more operations
	// need manual resolution after a crash.
	User string `yaml:"user"`
	// PasswordFile holds the user's password. The alternative is WRIT_HOST_PROXMOX_PASSWORD.
	PasswordFile string `yaml:"password_file"`
	// RolePrefix begins the names of roles that writ doctor sets up. Default: Writ. Ledgers on the
	// same cluster need different prefixes.
	RolePrefix string `yaml:"role_prefix"`
	// AttemptRole is the role of an attempt's token on its guest, with only VM.Allocate. Default:
	// role_prefix and Attempt. AttemptLease is the token's lifetime.
	AttemptRole  string   `yaml:"attempt_role"`
	AttemptLease Duration `yaml:"attempt_lease"`
	// LiftFenceAfter is how long a guest stays protected after its node has rejected the token of a
	// lost request. 0 leaves the protection in place.
	LiftFenceAfter DurationOrNone `yaml:"lift_fence_after"`

	// WipePasswordFile holds the password of root@pam, the only user who may wipe a disk. Without
	// it, writ doesn't wipe disks. The alternative is WRIT_HOST_PROXMOX_WIPE_PASSWORD.
	WipePasswordFile string `yaml:"wipe_password_file"`

	// NoAlarmFor are users and API tokens that may destroy guests, disks and backups without writ. That is recorded, but
	// raises no alarm.
	NoAlarmFor []string `yaml:"no_alarm_for"`

	// TrustFile records the cluster's authority and the nodes' names, so that renewed certificates are accepted.
	TrustFile string `yaml:"trust_file"`
	CAFile    string `yaml:"ca_file"`
	// Fingerprints pin the nodes' certificates by SHA-256, as Proxmox VE shows it. Then nothing else is trusted.
	Fingerprints []string        `yaml:"fingerprints"`
	Timeouts     ProxmoxTimeouts `yaml:"timeouts"`

	// Exported, because fmt doesn't call the methods of unexported fields and would print them.
	Secret       Secret `yaml:"-"`
	Password     Secret `yaml:"-"`
	WipePassword Secret `yaml:"-"`
}

// ProxmoxTimeouts are timeouts of requests to the host.
type ProxmoxTimeouts struct {
	Poll   Duration `yaml:"poll"`   // of each read
	Launch Duration `yaml:"launch"` // of each mutating request
}

// minLiftFenceAfter is longer than a healthy node takes to start an accepted request.
const minLiftFenceAfter = time.Minute

func (p *Proxmox) check() *keyError {
	const at = "host.proxmox."
	if p.URL == "" {
		return &keyError{at + "url", "missing", "the API of one node, such as https://pve1.example:8006"}
	}
	if u, err := url.Parse(p.URL); err != nil || u.Host == "" {
		return &keyError{at + "url", "not a URL", "such as https://pve1.example:8006"}
	}
	if p.WebURL != "" {
		if bad := originProblem(at+"web_url", p.WebURL); bad != nil {
			return bad
		}
	}

	if p.TokenID == "" {
		return &keyError{at + "token_id", "missing", "the API token's full name, user@realm!name"}
	}
	if d := time.Duration(p.LiftFenceAfter); d != 0 && d < minLiftFenceAfter {
		why := fmt.Sprintf("%s is less than %s: a node may take longer to start a request that it has accepted",
			d, minLiftFenceAfter)
		return &keyError{at + "lift_fence_after", why, "such as 5m, or 0 to leave the protection to people"}
	}

	for i, who := range p.NoAlarmFor {
		p.NoAlarmFor[i] = strings.ReplaceAll(who, "\u2060", "") // invisible, and in names that people copy from older chat messages
		if !strings.Contains(who, "@") {
			return &keyError{
				at + "no_alarm_for", fmt.Sprintf("%q is neither a user nor an API token", who),
				"such as root@pam or ci@pve!runner",
			}
		}
	}

	switch {
	case p.TokenSecretFile == "" && p.Secret == "":
		return &keyError{at + "token_secret_file", "missing", "a file that holds the token's secret, or the variable " + secretVariable}
	case p.TokenSecretFile != "" && p.Secret != "":
		return &keyError{at + "token_secret_file", "given beside " + secretVariable, "give the secret in one way only"}
	case p.WipePasswordFile != "" && p.WipePassword != "":
		return &keyError{at + "wipe_password_file", "given beside " + wipePasswordVariable, "give the password in one way only"}
	case p.CAFile != "" && len(p.Fingerprints) > 0:
		return &keyError{at + "fingerprints", "given beside ca_file", "a pinned certificate is all that is checked: give one of them"}
	}
	return p.checkUser()
}

// checkUser validates the service user and the keys that depend on it.
func (p *Proxmox) checkUser() *keyError {
	const at = "host.proxmox."
	given := p.PasswordFile != "" || p.Password != ""
	switch {
	case p.PasswordFile != "" && p.Password != "":
		return &keyError{at + "password_file", "given beside " + passwordVariable, "give the password in one way only"}
	case p.User != "" && !given:
		return &keyError{
			at + "password_file", "missing, host.proxmox.user is given",
			"a file that holds the user's password, or the variable " + passwordVariable,
		}
	case p.User == "" && given:
		return &keyError{at + "user", "missing, its password is given", "the service user, user@realm, such as writ-launch@pve"}
	case p.User == "" && (p.AttemptRole != "" || p.AttemptLease != 0):
		return &keyError{
			at + "user", "missing, and attempt_role and attempt_lease do nothing without it",
			"give a service user, user@realm, or leave them out",
		}
	}
	return nil
}

// FollowsRenewals reports whether the trust file is in force.
func (p Proxmox) FollowsRenewals() bool { return p.TrustFile != "" && len(p.Fingerprints) == 0 }

// TokenSecret returns the secret of the API token.
func (p Proxmox) TokenSecret() (Secret, error) {
	if p.TokenSecretFile == "" {
		return p.Secret, nil
	}
	secret, err := files.ReadToken(p.TokenSecretFile)
	return Secret(secret), err
}

// PageURL returns the address at which people open Proxmox VE.
func (p Proxmox) PageURL() string {
	if p.WebURL != "" {
		return p.WebURL
	}
	u, err := url.Parse(p.URL)
	if err != nil { // rejected when the configuration was read
		return ""
	}
	return u.Scheme + "://" + u.Host
}
