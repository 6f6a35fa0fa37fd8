//go:build slow || long

package certchain_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/writ-pve/writ/internal/certchain"
)

func newCertificate(t *testing.T, subject, issuer string, lastYear int) *x509.Certificate {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: subject}, NotAfter: time.Date(lastYear, 1, 1, 0, 0, 0, 0, time.UTC)}
	der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestOwnChainEndsWithCertificateOrItsIssuer(t *testing.T) {
	leaf, cross := newCertificate(t, "writ", "middle", 2030), newCertificate(t, "root", "former", 2020)
	lasting, ending := newCertificate(t, "middle", "root", 2035), newCertificate(t, "middle", "root", 2025)
	for name, c := range map[string]struct {
		rest []*x509.Certificate
		want *x509.Certificate
	}{
		"alone":                      {nil, leaf},
		"an expired cross-signature": {[]*x509.Certificate{lasting, cross}, leaf},
		"an issuer that ends first":  {[]*x509.Certificate{ending, cross}, ending},
		"in another order":           {[]*x509.Certificate{cross, ending}, ending},
		"a renewed issuer":           {[]*x509.Certificate{ending, lasting}, leaf},
	} {
		pair := tls.Certificate{Leaf: leaf, Certificate: [][]byte{leaf.Raw}}
		for _, cert := range c.rest {
			pair.Certificate = append(pair.Certificate, cert.Raw)
		}
		if got := certchain.FirstToExpire(certchain.Of(pair)); !got.Equal(c.want) {
			t.Errorf("%s: got %s until %s", name, got.Subject, got.NotAfter)
		}
	}
}
