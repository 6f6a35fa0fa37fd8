//go:build slow || long

package files

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestReadCertificatesAcceptsCommonEncodings(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	authority := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	saved := writtest.SavedAs(authority)
	saved["with a remark in Windows-1252"] = "friendlyName: Zo\xeb\n" + authority
	saved["in DER, by Windows"] = string(server.Certificate().Raw)
	for how, text := range saved {
		got, err := ReadCertificates(writtest.File(t, "ca.pem", text))
		if err != nil || !strings.Contains(string(got), "BEGIN CERTIFICATE") {
			t.Errorf("saved %s: %v", how, err)
		}
	}
}

func TestReadKeyPairAcceptsCommonEncodings(t *testing.T) {
	certFile, keyFile := writtest.Certificate(t)
	var texts [2]string
	for i, path := range []string{certFile, keyFile} {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts[i] = string(text)
	}
	keys := writtest.SavedAs(texts[1])
	for how, text := range writtest.SavedAs(texts[0]) {
		if _, err := ReadKeyPair(writtest.File(t, "c", text), writtest.File(t, "k", keys[how])); err != nil {
			t.Errorf("saved %s: %v", how, err)
		}
	}
	otherCert, _ := writtest.Certificate(t)
	for what, c := range map[string]struct{ cert, key, want string }{
		"the two in each other's place": {keyFile, certFile, "holds no certificate"},
		"twice the certificate":         {certFile, certFile, "found a certificate rather than a key"},
		"another one's key":             {otherCert, keyFile, "private key does not match public key"},
		"an encrypted key": {
			certFile, writtest.File(t, "k", "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n"),
			"openssl pkey",
		},
		"an empty file": {certFile, writtest.File(t, "k", "\n"), "the file is empty"},
		"no file":       {certFile, "none", "read none: "},
	} {
		if _, err := ReadKeyPair(c.cert, c.key); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", what, err, c.want)
		}
	}
}

func TestReadCertificatesExplainsOtherFormats(t *testing.T) {
	certFile, keyFile := writtest.Certificate(t)
	text, err := os.ReadFile(keyFile)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := pem.Decode(text)
	if _, err := ReadKeyPair(certFile, writtest.File(t, "k.der", string(der.Bytes))); err != nil {
		t.Errorf("a key in DER: %v", err)
	}
	for saved, want := range map[string]string{
		"\x30\x82\x0a\x00\x02\x01\x03\x30\x82":                             "openssl pkcs12 -in ",
		"\x30\x82\x0a\x00\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x02\xa0": "openssl pkcs7 -print_certs -inform DER -in ",
		"-----BEGIN PKCS7-----\nMIIB\n-----END PKCS7-----\n":               "openssl pkcs7 -print_certs -in ",
		"hello\n": "-----BEGIN CERTIFICATE-----",
	} {
		_, err := ReadCertificates(writtest.File(t, "ca.p", saved))
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "/ca.p ") {
			t.Errorf("%q: %v, want %q", saved, err, want)
		}
	}
}
