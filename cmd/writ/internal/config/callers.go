package config

import (
	"crypto/tls"
	"fmt"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
)

// A Clients configures sign-in by client certificate.
type Clients struct {
	// CAFile holds the certificate authorities that issue client certificates, in PEM form. It
	// needs tls.
	CAFile string `yaml:"ca_file"`
	// Required rejects connections without such a certificate, even if they have a token.
	Required bool `yaml:"required"`
	// Certificates let callers in without a token. To revoke one, remove it here: revocation lists
	// aren't read.
	Certificates []Client `yaml:"certificates"`
}

// A Client is a caller with a certificate.
type Client struct {
	Name    string        `yaml:"name"`
	Subject string        `yaml:"subject"` // complete, such as CN=controller,O=Lab
	Scopes  []route.Scope `yaml:"scopes"`
	Owner   string        `yaml:"owner"` // the person for whom it acts
}

// AuthenticatesCallers reports whether callers must identify themselves. That is so as soon as a
// tokens file or certificate authority is configured, even without entries.
func (c *Config) AuthenticatesCallers() bool {
	return len(c.Tokens) > 0 || c.TokensFile != "" || c.Clients.CAFile != ""
}

func (c *Config) checkCallers() *keyError {
	for i, t := range c.Tokens {
		if err := c.token(t).Check(); err != nil {
			return &keyError{fmt.Sprintf("tokens[%d]", i), err.Error(), ""}
		}
		for _, earlier := range c.Tokens[:i] {
			if earlier.Name == t.Name || earlier.SHA256 == t.SHA256 {
				return &keyError{
					fmt.Sprintf("tokens[%d]", i), fmt.Sprintf("same name or token as %s", earlier.Name),
					"give each caller its own",
				}
			}
		}
	}

	cl := c.Clients
	switch {
	case cl.CAFile != "" && c.TLS.CertFile == "":
		return &keyError{"clients.ca_file", "given without tls", "client certificates need TLS: give tls.cert_file and tls.key_file"}
	case cl.CAFile == "" && (cl.Required || len(cl.Certificates) > 0):
		return &keyError{"clients.ca_file", "missing", "the authorities that issue the certificates"}
	}
	for i := range cl.Certificates {
		if err := route.CheckCallers(c.inlineTokens(), c.CertificateClients()[:i+1]); err != nil {
			return &keyError{fmt.Sprintf("clients.certificates[%d]", i), err.Error(), ""}
		}
	}
	return nil
}

func (c *Config) inlineTokens() []route.Token {
	var tokens []route.Token
	for _, t := range c.Tokens {
		tokens = append(tokens, c.token(t))
	}
	return tokens
}

// CertificateClients returns the callers with a certificate.
func (c *Config) CertificateClients() []route.CertificateClient {
	var clients []route.CertificateClient
	for _, cl := range c.Clients.Certificates {
		clients = append(clients, route.CertificateClient(cl))
	}
	return clients
}

// AllTokens returns the tokens of the configuration and of the tokens file.
func (c *Config) AllTokens() ([]route.Token, error) {
	tokens := c.inlineTokens()
	if c.TokensFile != "" {
		f, err := ReadTokens(c.TokensFile)
		if err != nil {
			return nil, err
		}
		for _, t := range f.Tokens {
			tokens = append(tokens, t.Token())
		}
	}
	if err := route.CheckCallers(tokens, c.CertificateClients()); err != nil {
		return nil, fmt.Errorf("tokens_file: %s: %w", c.TokensFile, err)
	}
	return tokens, nil
}

// RequestCertificates makes a server ask for client certificates. conf is nil without TLS.
func (c Clients) RequestCertificates(conf *tls.Config) error {
	if c.CAFile == "" || conf == nil {
		return nil
	}
	cas, err := files.ReadCAs(c.CAFile)
	if err != nil {
		return fmt.Errorf("clients.ca_file: %w", err)
	}
	conf.ClientCAs = cas
	conf.ClientAuth = tls.VerifyClientCertIfGiven
	if c.Required {
		conf.ClientAuth = tls.RequireAndVerifyClientCert
	}
	// A resumed session would skip the check of the certificate.
	conf.SessionTicketsDisabled = true
	return nil
}
