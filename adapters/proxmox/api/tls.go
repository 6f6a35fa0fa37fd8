package api

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
)

// TLSConfig trusts the certificates with these fingerprints, or else those of the given authorities or of the
// system's.
func TLSConfig(capem []byte, fingerprints []string) (*tls.Config, error) {
	if len(fingerprints) > 0 {
		return pinned(fingerprints)
	}
	conf := baseTLS()
	if len(capem) > 0 {
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(capem) {
			return nil, FieldError("CAPEM", "holds no certificate in PEM form")
		}
	}
	return conf, nil
}

func baseTLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
}

// VerifiedBy trusts the chains that verify accepts. A chain begins with the server's certificate. This is the only place that
// turns off the standard verification for requests, and it replaces it in the same statement.
func VerifiedBy(verify func(chain []*x509.Certificate) error) *tls.Config {
	conf := baseTLS()
	// VerifyConnection runs in every handshake, even resumed ones, before the client sends any data.
	conf.InsecureSkipVerify, conf.VerifyConnection = true, func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 {
			return errors.New("the server showed no certificate")
		}
		return verify(cs.PeerCertificates)
	}
	return conf
}

// pinned trusts only the certificates with these fingerprints.
func pinned(fingerprints []string) (*tls.Config, error) {
	pins := make([][sha256.Size]byte, len(fingerprints))
	for i, s := range fingerprints {
		var err error
		if pins[i], err = parseFingerprint(s); err != nil {
			return nil, FieldError("Fingerprints", "%w", err)
		}
	}
	return VerifiedBy(func(chain []*x509.Certificate) error {
		sum := sha256.Sum256(chain[0].Raw)
		for _, pin := range pins {
			if subtle.ConstantTimeCompare(sum[:], pin[:]) == 1 {
				return nil
			}
		}
		return fmt.Errorf("the server's certificate has the fingerprint %s, which is not a pinned one", formatFingerprint(sum))
	}), nil
}

// FingerprintOf returns a certificate's SHA-256 fingerprint, as Proxmox VE shows it.
func FingerprintOf(c *x509.Certificate) string { return formatFingerprint(sha256.Sum256(c.Raw)) }

// ClusterAuthority returns the certificate of the cluster's own authority, in PEM form. Every user may read it.
func (c *Client) ClusterAuthority(ctx context.Context, node string) (string, error) {
	var all []struct {
		Filename string `json:"filename"`
		PEM      string `json:"pem"`
	}
	path := "/nodes/" + url.PathEscape(node) + "/certificates/info"
	if err := c.ReadNode(ctx, node, path, &all); err != nil {
		return "", err
	}
	for _, file := range all {
		if file.Filename == "pve-root-ca.pem" && x509.NewCertPool().AppendCertsFromPEM([]byte(file.PEM)) {
			return file.PEM, nil
		}
	}
	return "", fmt.Errorf("GET %s: the answer lacks pve-root-ca.pem", path)
}

func parseFingerprint(s string) (sum [sha256.Size]byte, err error) {
	raw, err := hex.DecodeString(strings.ReplaceAll(s, ":", ""))
	if err != nil || len(raw) != len(sum) || len(s) != 3*len(sum)-1 {
		return sum, fmt.Errorf("%q is not a SHA-256 fingerprint, 32 pairs of hex digits with colons between them", Clip(s))
	}
	return [sha256.Size]byte(raw), nil
}

func formatFingerprint(sum [sha256.Size]byte) string {
	pairs := make([]string, len(sum))
	for i, b := range sum {
		pairs[i] = fmt.Sprintf("%02X", b)
	}
	return strings.Join(pairs, ":")
}

// Certificate is a node's certificate.
type Certificate struct {
	Subject, Issuer string
	NotAfter        time.Time
	Fingerprint     string
	// Chain is what the server has shown, beginning with this certificate.
	Chain []*x509.Certificate
	// Trusted means that this machine's authorities trust it.
	Trusted bool
}

// CertificateAt connects as for a request but sends none.
func (c *Client) CertificateAt(ctx context.Context, at Endpoint) (*Certificate, error) {
	if err := checkSilence(ctx, at.URL.Host, ""); err != nil {
		return nil, &ConnectError{at.URL.Host, err}
	}

	ctx, cancel := context.WithTimeout(ctx, c.PollTimeout)
	defer cancel()

	address := at.URL.Host
	if at.URL.Port() == "" {
		address += map[string]string{"https": ":443", "http": ":80"}[at.URL.Scheme]
	}
	conn, err := at.pools.reads.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, &ConnectError{at.URL.Host, err}
	}
	defer func() { _ = conn.Close() }()
	if at.URL.Scheme != "https" {
		return nil, nil //nolint:nilnil // there is none
	}

	conf := at.pools.reads.TLSClientConfig.Clone()
	conf.ServerName = at.URL.Hostname()
	secured := tls.Client(conn, conf)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, &ConnectError{at.URL.Host, err}
	}

	shown := secured.ConnectionState().PeerCertificates
	if len(shown) == 0 {
		return nil, &ConnectError{at.URL.Host, errors.New("the server showed no certificate")}
	}
	return &Certificate{
		Subject: shown[0].Subject.String(), Issuer: shown[0].Issuer.String(), NotAfter: shown[0].NotAfter.UTC(),
		Fingerprint: formatFingerprint(sha256.Sum256(shown[0].Raw)), Chain: shown,
	}, nil
}

// ShownCertificate returns the certificate of the server at an address, so that a person can compare it. It sends
// nothing and trusts nothing. Plain http has none.
func ShownCertificate(ctx context.Context, address string) (*Certificate, error) {
	base, err := parseBase("url", address)
	if err != nil {
		return nil, errors.Unwrap(err) // without the field's name
	}
	if base.Scheme != "https" {
		return nil, nil //nolint:nilnil // there is none
	}

	host := base.Host
	if base.Port() == "" {
		host += ":443"
	}

	ctx, cancel := context.WithTimeout(ctx, readConnect)
	defer cancel()
	dialer := tls.Dialer{Config: &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true}} //nolint:gosec // it is only shown
	conn, err := dialer.DialContext(ctx, "tcp", host)
	if err != nil {
		return nil, &ConnectError{base.Host, err}
	}
	defer func() { _ = conn.Close() }()

	secured, ok := conn.(*tls.Conn)
	if !ok || len(secured.ConnectionState().PeerCertificates) == 0 {
		return nil, &ConnectError{base.Host, errors.New("the server showed no certificate")}
	}

	chain := secured.ConnectionState().PeerCertificates
	shown, between := chain[0], x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	_, unknown := shown.Verify(x509.VerifyOptions{DNSName: base.Hostname(), Intermediates: between})
	return &Certificate{
		Subject: shown.Subject.String(), Issuer: shown.Issuer.String(), NotAfter: shown.NotAfter.UTC(),
		Fingerprint: formatFingerprint(sha256.Sum256(shown.Raw)), Chain: chain, Trusted: unknown == nil,
	}, nil
}
