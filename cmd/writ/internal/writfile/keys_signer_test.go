//go:build slow || long

package writfile

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"io"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/signedop"
)

// The key may have been encrypted with the file's exact bytes.
func TestPassphraseFileInAnyEncoding(t *testing.T) {
	for _, bytes := range []string{"\xe4\xf6\xfc\n", "\ufeffword\n", "word \n", "\x01\xff\x80"} {
		_, private, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		block, err := ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte(strings.TrimRight(bytes, "\n")))
		if err != nil {
			t.Fatal(err)
		}
		file, key := writtest.File(t, "p", bytes), writtest.File(t, "k", string(pem.EncodeToMemory(block)))
		unattended := &console.Console{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}
		if _, err := OpenKey(t.Context(), unattended, key, file, signedop.SSH); err != nil {
			t.Errorf("%q: %v", bytes, err)
		}
	}
}

func TestOpenSSLKeySignsInFormatRaw(t *testing.T) {
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	key := writtest.File(t, "robot.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))

	if _, err := OpenKey(t.Context(), nil, key, "", signedop.Raw); err != nil {
		t.Error(err)
	}
	if _, err := OpenKey(t.Context(), nil, key, "", signedop.SSH); err == nil || !strings.Contains(err.Error(), "--format raw") {
		t.Errorf("got %v, want the flag that helps", err)
	}
}
