package writfile

import (
	"crypto/ed25519"
	"encoding/pem"
	"io"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// The key may have been encrypted with the file's exact bytes.
func TestPassphraseFileInAnyEncoding(t *testing.T) {
	slowtest.OnlyInCI(t)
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
