package esdb_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/esdb"
	"github.com/writ-pve/writ/adapters/esdbserver"
)

// The node doesn't send its authority's certificate, but no connection works once that has expired.
func TestCertificateIsTheFirstOfTheChainToExpire(t *testing.T) {
	t.Parallel()
	signer, caFile := authority(t)
	ca, err := x509.ParseCertificate(signer.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	key, _ := signer.PrivateKey.(*ecdsa.PrivateKey)

	for _, end := range []time.Time{ca.NotAfter.Add(-time.Minute), ca.NotAfter.Add(time.Hour)} {
		form := &x509.Certificate{SerialNumber: big.NewInt(2), NotBefore: ca.NotBefore, NotAfter: end, IPAddresses: ca.IPAddresses}
		form.Subject.CommonName = "node"
		der, err := x509.CreateCertificate(rand.Reader, form, ca, &key.PublicKey, key)
		if err != nil {
			t.Fatal(err)
		}

		store := memory(t)
		secured := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, MinVersion: tls.VersionTLS12}
		addr, _ := serveConfig(t, esdbserver.Config{Store: store, Writer: store, TLS: secured}, "")
		s := create(t, esdb.Options{Connection: esdb.Secret("esdb://" + addr + "?tlsCAFile=" + caFile)})

		want := end
		if end.After(ca.NotAfter) {
			want = ca.NotAfter
		}
		if got := s.Certificate(); got == nil || !got.NotAfter.Equal(want) {
			t.Errorf("got %+v, want a certificate that ends at %s", got, want)
		}
	}
}
