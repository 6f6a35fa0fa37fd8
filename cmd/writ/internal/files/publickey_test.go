//go:build slow || long

package files

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
)

func TestReadPublicKeyConvertsUsualForms(t *testing.T) {
	public := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public()
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	body := base64.StdEncoding.EncodeToString(key.Marshal())
	line := "ssh-ed25519 " + body
	putty := ssh2Begin + "\nComment: \"ben's \\\nlaptop\"\n" + body[:64] + "\n" + body[64:] + "\n" + ssh2End + "\n"
	for name, c := range map[string]struct{ text, want, wantErr string }{
		"OpenSSH":          {text: line + " ben\n", want: line + " ben"},
		"PuTTYgen":         {text: strings.ReplaceAll(putty, "\n", "\r\n"), want: line + " ben's laptop"},
		"quoted in a mail": {text: "Here it is:\n> " + ssh2Begin + "\n> " + body + "\n> " + ssh2End + "\nBen", want: line},
		"OpenSSL":          {text: string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), want: line},
		"two keys":         {text: putty + putty, want: strings.TrimSpace(putty + putty)},
		"cut off":          {text: ssh2Begin + "\n" + body[:64], wantErr: "cut off"},
		"private":          {text: "PuTTY-User-Key-File-3: ssh-ed25519\n", wantErr: "private key of PuTTY"},
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := ReadPublicKey(path)
		if got != c.want || (err != nil) != (c.wantErr != "") || (err != nil && !strings.Contains(err.Error(), c.wantErr)) {
			t.Errorf("%s: got %q, %v; want %q, %s", name, got, err, c.want, c.wantErr)
		}
	}
}
