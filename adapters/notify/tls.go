package notify

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync/atomic"
)

// TLS configures the encryption of connections.
type TLS struct {
	CAs *x509.CertPool // nil: the system's
	// Certificate returns the client certificate for each new connection, so that it can be renewed; nil: there is none.
	Certificate func() (tls.Certificate, error)
}

var errUnencrypted = errors.New("cert_file needs an address that begins with tls:// or https://")

// A handshaker makes TLS connections, and remembers whether a server has asked for a certificate.
type handshaker struct {
	TLS

	asked atomic.Bool
}

func (h *handshaker) config() *tls.Config {
	getCertificate := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		h.asked.Store(true)
		if h.Certificate == nil {
			return new(tls.Certificate), nil
		}
		c, err := h.Certificate()
		return &c, err
	}
	return &tls.Config{RootCAs: h.CAs, MinVersion: tls.VersionTLS12, GetClientCertificate: getCertificate}
}

// explain adds a likely cause to the error of a connection. In TLS 1.3, a server rejects a client after the handshake has
// succeeded, and some servers then only close the connection.
func (h *handshaker) explain(err error) error {
	switch {
	case !h.asked.Swap(false):
		return err
	case h.Certificate == nil:
		return fmt.Errorf("%w; the server asks for a client certificate, which collectors get from cert_file and key_file", err)
	}
	return fmt.Errorf("%w; if this lasts, check that the server trusts the certificate in cert_file", err)
}
