//go:build slow || long

package setup

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestSetupRestartsServiceForAddedNode(t *testing.T) {
	t.Parallel()
	s := newSiteWithNodes(t, "127.0.0.1:0,127.0.0.2", "pve1", "pve2")
	s.Setup.Args = append(s.Setup.Args, "--url", s.Host, "--fingerprint", s.Cluster.Fingerprints["pve1"], "--yes", "--recycle-bin", "14d")
	must(t, s.Sim.Node("pve2", pvesim.NodeControl{Member: new(false)}))
	wantSetup(s, 0, "")
	restartService(s)
	<-s.Service.Ready()

	const restart = "writ serve --config"
	if _, said := runSetup(s); strings.Contains(said, restart) {
		t.Fatalf("nothing has changed, but setup says:\n%s", said)
	}

	must(t, s.Sim.Node("pve2", pvesim.NodeControl{Member: new(true)}))
	wantSetup(s, 0, restart)
	if nodes := configOf(s).Host.Proxmox.Nodes; len(nodes) != 2 {
		t.Errorf("got the nodes %v", nodes)
	}
}
