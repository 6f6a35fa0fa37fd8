package hosttrust

import (
	"cmp"
	"crypto/x509"

	"github.com/writ-pve/writ/internal/certchain"
)

// FirstToExpire returns the certificate whose end ends the trust in the chain that the node at an address has shown. That can be an
// authority's, but only one that writ needs: a pin needs none, and a chain may have a cross-signature that only older clients use.
func (t *Trust) FirstToExpire(address string, chain []*x509.Certificate) *x509.Certificate {
	basis, refusal := t.known(address, chain)
	if refusal != nil || basis == ByPin {
		return chain[0]
	}

	t.mu.Lock()
	rules := t.rules
	t.mu.Unlock()

	options := x509.VerifyOptions{Roots: rules.rootsOf(basis), Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	paths, _ := chain[0].Verify(options) // it only fails if the rules have just changed
	return cmp.Or(certchain.OfLongest(paths), chain[0])
}

// rootsOf returns the authorities behind a basis other than a pin. Nil means the system's.
func (r *Rules) rootsOf(basis Basis) *x509.CertPool {
	if basis == ByPublic || basis == BySystem {
		return PublicRoots
	}
	if basis != ByCluster {
		return r.Authorities
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(r.Record.Authority))
	return roots
}
