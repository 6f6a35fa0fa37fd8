// Package writtest has helpers for the tests of several packages. It imports little, as their programs are linked for each run.
package writtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// Config is a minimal configuration. Its host is unreachable.
const Config = `
agent: lab
store: {embedded: {path: ledger}}
policy: {path: policy.yaml}
host: {proxmox: {url: "https://127.0.0.1:1", token_id: "writ@pve!writ", token_secret_file: s}}
`

// File writes a file in a temporary folder and returns its path.
func File(t testing.TB, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Certificate creates a self-signed certificate for this machine, and returns the paths of the
// certificate and its key.
func Certificate(t testing.TB) (certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
	}
	cert, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return File(t, "cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))),
		File(t, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

// Run runs a command without the rest of the program. It returns the exit code and the combined
// output.
func Run(t testing.TB, commands func(*console.Console) []*cobra.Command, args ...string) (code int, said string) {
	t.Helper()
	var out strings.Builder
	c := &console.Console{In: strings.NewReader(""), Out: &out, Err: &out, Now: time.Now}
	root := &cobra.Command{Use: "writ", SilenceErrors: true, SilenceUsage: true}
	root.PersistentFlags().BoolVar(&c.JSON, "json", false, "")
	root.AddCommand(commands(c)...)
	console.Strict(root)
	root.SetArgs(args)
	root.SetOut(&out)
	root.SetErr(&out)
	if err := root.ExecuteContext(t.Context()); err != nil {
		return c.End(err), out.String()
	}
	return console.ExitOK, out.String()
}

// SavedAs returns a text as common editors and systems save it.
func SavedAs(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	wide := "\xff\xfe"
	for _, u := range utf16.Encode([]rune(crlf)) {
		wide += string(binary.LittleEndian.AppendUint16(nil, u))
	}
	return map[string]string{
		"as it is":                 text,
		"with a byte-order mark":   "\ufeff" + text,
		"by Windows":               "\ufeff" + crlf,
		"by PowerShell, in UTF-16": wide,
		"by an old Mac":            strings.ReplaceAll(text, "\n", "\r"),
		"with blank lines behind":  text + "\n\n",
		"without a last line end":  strings.TrimRight(text, "\n"),
	}
}
