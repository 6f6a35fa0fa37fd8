package signedop_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestECDSAKeysSignWithoutFIDOFlags(t *testing.T) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}

	line := authorizedLine(t, private.Public())
	key, err := signedop.ParseKey(line, signedop.SSH)
	if err != nil {
		t.Fatal(err)
	}
	for _, format := range []signedop.Format{signedop.Raw, signedop.WebAuthn} {
		if _, err := signedop.ParseKey(line, format); err == nil {
			t.Errorf("format %s takes a plain ECDSA key", format)
		}
	}

	for why, change := range map[string]func(*ssh.Signature){
		"":                            func(*ssh.Signature) {},
		"more bytes":                  func(s *ssh.Signature) { s.Rest = []byte{5, 0, 0, 0, 1} }, // a touch, a PIN and a counter
		"shortest form":               func(s *ssh.Signature) { s.Blob = append(s.Blob, 0) },
		"did not make this signature": func(s *ssh.Signature) { s.Blob[20] ^= 1 },
	} {
		sig, err := sshsig.Sign(bytes.NewReader(orderPAE(t)), signer, sshsig.HashSHA512, signedop.SSHNamespace)
		if err != nil {
			t.Fatal(err)
		}
		change(sig.Signature)

		_, err = signedop.Attach(seal(t, order()), key, sig.Marshal())
		if (err == nil) != (why == "") || (err != nil && !strings.Contains(err.Error(), why)) {
			t.Errorf("got %v, want %q", err, why)
		}
	}
}
