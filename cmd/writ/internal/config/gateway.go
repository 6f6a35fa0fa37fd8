package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/durable"
)

// gatewayClientsFile is the default of serve.proxmox_clients_file.
const gatewayClientsFile = "gateway-clients.yaml"

func (c *Config) checkGateway() *keyError {
	s := c.Serve
	if (s.ProxmoxTLS.CertFile == "") != (s.ProxmoxTLS.KeyFile == "") {
		return &keyError{"serve.proxmox_tls", "cert_file and key_file go together", "give both, or neither"}
	}
	for _, proxy := range s.ProxmoxProxies {
		if _, err := parseNetwork(proxy); err != nil {
			return &keyError{
				"serve.proxmox_proxies", fmt.Sprintf("%q is neither an IP address nor a network", proxy),
				"such as 192.0.2.10 or 192.0.2.0/24",
			}
		}
	}

	if s.ProxmoxListen == "" {
		if s.ProxmoxTLS != (TLS{}) {
			return &keyError{"serve.proxmox_listen", "missing, and proxmox_tls does nothing without it", "such as 127.0.0.1:8006"}
		}
		return nil
	}

	if time.Duration(s.ProxmoxChangesKeep) < 24*time.Hour {
		return &keyError{"serve.proxmox_changes_keep", "shorter than a day", "such as 366d"}
	}
	if !c.Store.Remote() && within(s.ProxmoxChanges, c.Store.Embedded.Path) {
		return &keyError{"serve.proxmox_changes", "inside the ledger's folder", "keep them elsewhere, preferably on another disk"}
	}

	if err := route.CheckListen(s.ProxmoxListen, true); err != nil {
		return &keyError{"serve.proxmox_listen", err.Error(), "such as 127.0.0.1:8006"}
	}
	if c.gatewayTLS() == (TLS{}) && !s.ProxmoxPlain && route.CheckListen(s.ProxmoxListen, false) != nil {
		return &keyError{
			"serve.proxmox_listen",
			s.ProxmoxListen + " is not a loopback address, " +
				"and without a certificate the credentials of all clients could be overheard",
			"give serve.proxmox_tls or tls, or listen on 127.0.0.1",
		}
	}
	return nil
}

// TrustedProxies returns the networks of serve.proxmox_proxies.
func (c *Config) TrustedProxies() (all []netip.Prefix) {
	for _, proxy := range c.Serve.ProxmoxProxies {
		if network, err := parseNetwork(proxy); err == nil { // checkGateway reports the others
			all = append(all, network)
		}
	}
	return all
}

// parseNetwork parses a network or a single address.
func parseNetwork(text string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(text); err == nil {
		return a.Unmap().Prefix(a.Unmap().BitLen())
	}
	return netip.ParsePrefix(text)
}

func (c *Config) gatewayTLS() TLS { return cmp.Or(c.Serve.ProxmoxTLS, c.TLS) }

// LoadGatewayTLS loads the gateway's certificate, like TLS.Load.
func (c *Config) LoadGatewayTLS(log *slog.Logger) (*tls.Config, string, error) {
	return c.gatewayTLS().Load(log)
}

// GatewayClients is the file that writ gateway client maintains.
type GatewayClients struct {
	Clients []GatewayClient `yaml:"clients"`
}

// A GatewayClient is a named credential of Proxmox VE.
type GatewayClient struct {
	Name       string    `yaml:"name"`
	Credential string    `yaml:"credential"` // user@realm, or user@realm!token
	Created    time.Time `yaml:"created"`    // not rounded, because a removal names it
	// SHA256 and Secret make a token that only works at the gateway: the digest of the client's
	// secret, and the secret that the host accepts.
	SHA256 op.Digest `yaml:"sha256,omitempty"`
	Secret string    `yaml:"secret,omitempty"`
}

// NewGatewayToken hides an API token of the host behind a secret that only works at the gateway.
// own is that secret. It has the same form as the host's, which tools require.
func NewGatewayToken(name, authID, secret string, now time.Time) (c GatewayClient, own string) {
	own = uuid.NewString()
	return GatewayClient{
		Name: name, Credential: authID, Created: now.UTC(), SHA256: op.DigestOf([]byte(own)), Secret: secret,
	}, own
}

const gatewayClientsHead = `# Clients of the Proxmox VE gateway. Kept by writ gateway client; the service reads it again
# within a second. The host accepts the secrets in it: everyone who can read them can bypass writ.
`

// ReadGatewayClients reads the file. A missing file has no clients.
func (c *Config) ReadGatewayClients() (*GatewayClients, error) {
	var f GatewayClients
	_, err := files.ReadYAML(c.Serve.ProxmoxClientsFile, &f)
	if errors.Is(err, os.ErrNotExist) {
		return &f, nil
	}
	return &f, err
}

// ChangeGatewayClients changes the file as [Config.ChangeTokens] does.
func (c *Config) ChangeGatewayClients(change func(*GatewayClients) error, before ...func() error) error {
	path := c.Serve.ProxmoxClientsFile
	unlock, err := durable.LockFolder(filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("change %s: %w", path, err)
	}
	defer unlock()
	f, err := c.ReadGatewayClients()
	if err != nil {
		return err
	}
	if err := change(f); err != nil {
		return err
	}
	if f.Clients == nil {
		f.Clients = []GatewayClient{} // the reader rejects keys without a value
	}
	return c.replaceForService(path, gatewayClientsHead, f, before...)
}

// Callers converts the clients for the gateway.
func (f *GatewayClients) Callers() gateway.Clients {
	all := make(gateway.Clients, len(f.Clients))
	for i, c := range f.Clients {
		all[i] = gateway.Client{Name: c.Name, AuthID: c.Credential}
		if c.Secret != "" {
			all[i].Own = &gateway.OwnSecret{SHA256: c.SHA256, Behind: c.Secret}
		}
	}
	return all
}
