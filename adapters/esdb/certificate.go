package esdb

import (
	"crypto/tls"
	"crypto/x509"

	"github.com/writ-pve/writ/internal/certchain"
)

// Certificate returns the certificate whose expiry will first prevent a new connection; nil without TLS. That is the node's, the
// client's, or one of their authorities'. It is from the last handshake, so a renewal only shows after the next one.
func (s *Store) Certificate() *x509.Certificate { return s.target.expiring.Load() }

// noteCertificate runs after the node's certificate has been verified. own is the client's chain, and may be empty.
func (t *target) noteCertificate(state tls.ConnectionState, own []*x509.Certificate) {
	if end := certchain.OfLongest(state.VerifiedChains); end != nil {
		t.expiring.Store(certchain.FirstToExpire(append([]*x509.Certificate{end}, own...)))
	}
}
