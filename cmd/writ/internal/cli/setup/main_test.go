//go:build slow || long

package setup

import (
	"crypto/x509"
	"os"
	"runtime/debug"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
)

// Setup asks the configured service whether it is running. Without this, tests would ask whatever has the default port.
func TestMain(m *testing.M) {
	machinetest.Isolate()
	if err := os.Setenv("WRIT_LISTEN", "127.0.0.1:0"); err != nil {
		panic(err)
	}
	authority, err := pvesim.PublicAuthority()
	if err != nil {
		panic(err)
	}
	hosttrust.PublicRoots = x509.NewCertPool()
	hosttrust.PublicRoots.AppendCertsFromPEM(authority)
	debug.SetGCPercent(400) // the heap is so small that the collector would run all the time
	m.Run()
}
