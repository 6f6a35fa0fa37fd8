package setup

import (
	"net"
	"runtime"
	"testing"

	"github.com/go-json-experiment/json/jsontext"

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
	const tokens = packagedState + "/tokens.yaml"
	r := &restoration{f: restoreFlags{config: config.PackagedPath}, state: packagedState, work: packagedState + "/work"}
	r.conf, r.backup = &config.Config{TokensFile: tokens}, &archive.Backup{Manifest: archive.Manifest{Config: config.PackagedPath}}
	r.conf.Store.Embedded.Path = packagedState + "/ledger"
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
