package signedop_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha512"
	"math/big"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hiddeco/sshsig"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/domain/signedop"
)

func TestRSAKeysSignWithSHA512Only(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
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
			t.Errorf("format %s takes an RSA key", format)
		}
	}
	twin, err := signedop.ParseKey(authorizedLine(t, &rsa.PublicKey{N: private.N, E: 17}), signedop.SSH)
	if err != nil || twin.Material() != key.Material() || key.Material() == "" {
		t.Errorf("the same modulus with another exponent counts as another key: %v", err)
	}

	hash := sha512.Sum512(orderPAE(t))
	data := append([]byte("SSHSIG"),
		ssh.Marshal(struct{ Namespace, Reserved, Algorithm, Hash string }{signedop.SSHNamespace, "", "sha512", string(hash[:])})...)
	for name, c := range map[string]struct {
		algorithm string
		change    func(*ssh.Signature)
		why       string
	}{
		"rsa-sha2-512":  {ssh.KeyAlgoRSASHA512, func(*ssh.Signature) {}, ""},
		"rsa-sha2-256":  {ssh.KeyAlgoRSASHA256, func(*ssh.Signature) {}, "rsa-sha2-512 is required"},
		"SHA-1":         {ssh.KeyAlgoRSA, func(*ssh.Signature) {}, "invalid signature format"},
		"a byte short":  {ssh.KeyAlgoRSASHA512, func(s *ssh.Signature) { s.Blob = s.Blob[1:] }, "255 bytes"},
		"a byte behind": {ssh.KeyAlgoRSASHA512, func(s *ssh.Signature) { s.Rest = []byte{0} }, "more bytes"},
		"a bit changed": {ssh.KeyAlgoRSASHA512, func(s *ssh.Signature) { s.Blob[100] ^= 1 }, "did not make this signature"},
	} {
		inner, err := signer.(ssh.AlgorithmSigner).SignWithAlgorithm(rand.Reader, data, c.algorithm)
		if err != nil {
			t.Fatal(err)
		}
		c.change(inner)
		blob := sshsig.Signature{
			Version: 1, PublicKey: key.Public, Namespace: signedop.SSHNamespace, HashAlgorithm: sshsig.HashSHA512, Signature: inner,
		}.Marshal()
		_, err = signedop.Attach(seal(t, order()), key, blob)
		if (c.why == "" && err != nil) || (c.why != "" && (err == nil || !strings.Contains(err.Error(), c.why))) {
			t.Errorf("%s: got %v, want %q", name, err, c.why)
		}
	}
}

// Verifying with a huge key takes long.
func TestRSAKeySizes(t *testing.T) {
	for bits, want := range map[int]bool{2047: false, 2048: true, 16384: true, 16385: false} {
		n := new(big.Int).SetBit(big.NewInt(1), bits-1, 1)
		if _, err := signedop.ParseKey(authorizedLine(t, &rsa.PublicKey{N: n, E: 65537}), signedop.SSH); (err == nil) != want {
			t.Errorf("%d bits: got %v", bits, err)
		}
	}
}

func TestSSHKeygenSignsWithRSA(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, dir, "message", orderPAE(t))
	for _, args := range [][]string{
		{"-q", "-t", "rsa", "-b", "2048", "-N", "", "-f", "key"}, {"-Y", "sign", "-n", signedop.SSHNamespace, "-f", "key", "message"},
	} {
		if out, err := sshKeygen(t, dir, nil, args...); err != nil {
			t.Fatalf("ssh-keygen %v: %v\n%s", args, err, out)
		}
	}
	key, err := signedop.ParseKey(string(readFile(t, filepath.Join(dir, "key.pub"))), signedop.SSH)
	if err == nil {
		_, err = signedop.Attach(seal(t, order()), key, readFile(t, filepath.Join(dir, "message.sig")))
	}
	if err != nil {
		t.Error(err)
	}
}
