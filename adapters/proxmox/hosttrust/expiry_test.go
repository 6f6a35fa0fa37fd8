package hosttrust_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
)

// issue returns a certificate that ends in some days. Each name has one key, and all but pve1 are authorities.
func issue(t *testing.T, name, issuer string, days int) *x509.Certificate {
	t.Helper()
	keyOf := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}

	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name}, IsCA: name != "pve1", BasicConstraintsValid: true,
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(0, 0, days),
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, keyOf(name).Public(), keyOf(issuer))
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}

func TestTrustEndsWithVerifiedPathThatLastsLongest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const address = "pve1:8006"
		type chain = []*x509.Certificate
		root, former, leaf := issue(t, "root", "root", 3000), issue(t, "former", "former", 3000), issue(t, "pve1", "middle", 300)
		middle, endingMiddle, endingRoot := issue(t, "middle", "root", 900), issue(t, "middle", "root", 3), issue(t, "root", "root", 3)
		expiredCross, endingCross := issue(t, "root", "former", -30), issue(t, "root", "former", 3)

		trusting := func(roots ...*x509.Certificate) hosttrust.Rules {
			pool := x509.NewCertPool()
			for _, c := range roots {
				pool.AddCert(c)
			}
			return hosttrust.Rules{CAFile: "ca.pem", Authorities: pool}
		}
		byCluster := hosttrust.Rules{FollowsRenewals: true, Record: hosttrust.Record{
			Authority: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: endingRoot.Raw})),
			Nodes:     []hosttrust.Node{{Address: address, Node: "pve1"}},
		}}

		for name, c := range map[string]struct {
			rules hosttrust.Rules
			shown chain
			want  *x509.Certificate
		}{
			"an expired cross-signature":     {trusting(root), chain{leaf, middle, expiredCross}, leaf},
			"one that is about to expire":    {trusting(root, former), chain{leaf, middle, endingCross}, leaf},
			"one that is needed":             {trusting(former), chain{leaf, middle, endingCross}, endingCross},
			"an issuer that is needed":       {trusting(root), chain{leaf, endingMiddle}, endingMiddle},
			"an authority that is not shown": {byCluster, chain{leaf, middle}, endingRoot},
			"a pin":                          {hosttrust.Rules{Pins: []string{api.FingerprintOf(leaf)}}, chain{leaf, endingMiddle}, leaf},
		} {
			trust := hosttrust.New(hosttrust.Config{
				Rules:       func() *hosttrust.Rules { return &c.rules },
				URLs:        func() (string, map[string]string) { return "https://" + address, nil },
				LoadVouched: func(hosttrust.Record) map[string]string { return map[string]string{} },
			})
			if got := trust.FirstToExpire(address, c.shown); !trust.Knows(address, c.shown) || !got.Equal(c.want) {
				t.Errorf("%s: got %s until %s", name, got.Subject, got.NotAfter)
			}
		}
	})
}
