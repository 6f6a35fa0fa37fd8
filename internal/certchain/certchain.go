// Package certchain finds out how long a chain of certificates lasts.
package certchain

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// FirstToExpire returns the certificate whose end ends the chain. That can be an authority's. The chain must not be empty.
func FirstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// OfLongest is FirstToExpire for the verified path that lasts longest, because any one path is enough. It returns nil if there is none.
func OfLongest(paths [][]*x509.Certificate) (first *x509.Certificate) {
	for _, path := range paths {
		if end := FirstToExpire(path); first == nil || end.NotAfter.After(first.NotAfter) {
			first = end
		}
	}
	return first
}

// Of returns the leaf of a key pair that was loaded with it, and its issuer if the pair has that. The rest is left out: clients may trust
// a root that they reach without it, as they do after a cross-signature has expired.
func Of(pair tls.Certificate) []*x509.Certificate {
	var issuer *x509.Certificate
	for _, der := range pair.Certificate[1:] {
		cert, err := x509.ParseCertificate(der)
		if err != nil || !bytes.Equal(cert.RawSubject, pair.Leaf.RawIssuer) {
			continue
		}
		if issuer == nil || cert.NotAfter.After(issuer.NotAfter) {
			issuer = cert
		}
	}

	if issuer == nil {
		return []*x509.Certificate{pair.Leaf}
	}
	return []*x509.Certificate{pair.Leaf, issuer}
}
