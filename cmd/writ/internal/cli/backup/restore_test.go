//go:build slow || long

package backup

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/go-json-experiment/json/jsontext"
	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/archive"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestRestoreFindsItsGuestByMACAddress(t *testing.T) {
	var g hostGuest
	g.config.Raw = map[string]jsontext.Value{
		"net0":        jsontext.Value(`"virtio=BC:24:11:00:00:01,bridge=vmbr0"`),
		"description": jsontext.Value(`"was virtio=BC:24:11:00:00:02"`),
	}
	for last, want := range map[byte]bool{1: true, 2: false} {
		devices := []net.Interface{{Name: "lo"}, {HardwareAddr: net.HardwareAddr{0xbc, 0x24, 0x11, 0, 0, last}}}
		if got := g.hasDevice(devices); got != want {
			t.Errorf("%s: got %t, want %t", devices[1].HardwareAddr, got, want)
		}
	}
}

func TestRestoreInPackageKeepsPolicyAndTrustFromService(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("packages are for Linux")
	}
	const tokens = config.PackagedState + "/tokens.yaml"
	r := &restoration{f: restoreFlags{config: config.PackagedPath}, state: config.PackagedState, work: config.PackagedState + "/work"}
	r.conf, r.backup = &config.Config{TokensFile: tokens}, &archive.Backup{Manifest: archive.Manifest{Config: config.PackagedPath}}
	r.conf.Store.Embedded.Path = config.PackagedState + "/ledger"
	r.conf.Policy.Path, r.conf.Host.Proxmox.TrustFile = "/etc/writ/policy.yaml", "/etc/writ/host-trust.yaml"
	for _, path := range backedUpFiles(r.conf, config.PackagedPath) { // of a service that ran as root
		r.backup.Contents = append(r.backup.Contents, archive.File{Path: path, Mode: 0o600, ServiceOwns: true})
	}
	must(t, r.planFiles())
	if len(r.places) != 5 {
		t.Fatalf("got %+v, want five files", r.places)
	}
	for _, p := range r.places {
		onlyReads := !p.ServiceOwns && p.ServiceGroup && p.Mode == 0o640
		if onlyReads == (p.to == tokens) {
			t.Errorf("got %+v, want that the service only owns its tokens, and can read the rest", p)
		}
	}
}

func TestRestoreNamesPasskeysOfPresentAddress(t *testing.T) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	point, err := private.PublicKey.Bytes()
	must(t, err)
	blob := ssh.Marshal(struct{ Type, Curve, Point, Site string }{ssh.KeyAlgoSKECDSA256, "nistp256", string(point), "writ.example.org"})
	key := ssh.KeyAlgoSKECDSA256 + " " + base64.StdEncoding.EncodeToString(blob)
	r := &restoration{f: restoreFlags{config: filepath.Join(t.TempDir(), "writ.yaml")}, conf: new(config.Config)}
	r.conf.Serve.URL, r.conf.Serve.Web = "https://writ.example.org", true
	r.conf.Policy.Path = writtest.File(t, "policy.yaml",
		"version: 1\npeople: {ben: {keys: [{key: "+key+", format: webauthn}]}}\nroles: {}\n")
	if r.checkPageAddress(t.Context()); !strings.Contains(r.result.Page, "The passkeys of ben only work at the present") {
		t.Errorf("got %q", r.result.Page)
	}
}
