package setup

import (
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/cmd/writ/internal/files"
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

func TestReadOnlyPolicyComesWithAdvice(t *testing.T) {
	err := explainReadOnly(files.Error("write in", "/etc/writ", syscall.EROFS), "/etc/writ/policy.yaml")
	if !strings.Contains(err.Error(), "site/policy.yaml") || !strings.Contains(err.Error(), "writ token create NAME --web") {
		t.Errorf("got %v", err)
	}
}
