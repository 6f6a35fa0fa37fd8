//go:build slow || long

package setup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/pvesim"
)

// If the host collects its statistics while it creates a guest, its list says "VM 150" for the next ten seconds.
func TestFirstGuestIsFoundBeforeTheListHasItsName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, findGuestWithDefaultName)
}

func findGuestWithDefaultName(t *testing.T) {
	sim, err := pvesim.New(pvesim.Options{})
	must(t, err)
	defer sim.Close()
	sim.AddUser("admin@pve", "")
	sim.Grant("/", "admin@pve", "Administrator", true)
	_, err = sim.AddToken("admin@pve!setup", pvesim.Token{Secret: "secret"})
	must(t, err)
	for _, vmid := range []int{149, 150} {
		_, err = sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid})
		must(t, err)
	}
	time.Sleep(11 * time.Second) // in simulated time
	sim.EditGuest(150, map[string]string{"name": firstGuest})
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	must(t, err)
	defer server.Close()
	host := &setupSession{Administrator: access.AdministratorWithToken(server.URL, nil, "admin@pve!setup", "secret")}
	if vmid, _, err := findFirstGuest(t.Context(), host); vmid != 150 || err != nil {
		t.Errorf("got %d, %v, want 150", vmid, err)
	}
}
