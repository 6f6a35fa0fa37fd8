// Package certchain finds out how long a chain of certificates lasts.
package certchain

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// FirstToExpire returns the certificate whose end ends the chain. That can be an authority's. The chain must not be empty.
func FirstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
}

// Of returns the chain of a key pair that was loaded with its leaf. It leaves out certificates that can't be parsed.
func Of(pair tls.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{pair.Leaf}
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, cert)
		}
	}
	return chain
}
