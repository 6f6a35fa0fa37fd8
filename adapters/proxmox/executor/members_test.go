package executor_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestNewClusterWithHighVersionProvesNoDestroy(t *testing.T) {
	t.Parallel()
	r := proxmoxtest.NewRig(t)
	r.Node("pve1", pvesim.NodeControl{Behind: new(true)}) // so it never learns of the guest
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve2" })
	announced := proxmoxtest.Launching(op.Observed{Found: true, Node: "pve2", Type: op.QEMU, VMID: 107}, "")

	r.Node("pve1", pvesim.NodeControl{Corosync: cluster.CorosyncFounded})
	for range 5 {
		r.Node("pve1", pvesim.NodeControl{AddQDevice: true})
	}
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})

	f, err := r.Exec.Probe(t.Context(), announced, "", nil)
	if err == nil || !strings.Contains(err.Error(), "node pve2 isn't in the same cluster as node pve1") {
		t.Errorf("got %+v, %v; want no proof", f.Evidence, err)
	}
}

func TestLastLookAsksSeeminglySingleNodeForLiveQuorum(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes       []string
		corosync    cluster.Corosync
		serviceUser string
		quorate     bool
		asks        int64
	}{
		"a member without corosync": {nodes: []string{"pve1", "pve2"}, corosync: cluster.CorosyncNeverStarted, asks: 1},
		"a real single node":        {nodes: []string{"pve1"}, quorate: true, asks: 1},
		"a member with corosync":    {nodes: []string{"pve1", "pve2"}, quorate: true},
		"with a service user":       {nodes: []string{"pve1"}, serviceUser: "svc@pve", quorate: true},
	} {
		t.Run(name, func(t *testing.T) {
			var asks atomic.Int64
			r := proxmoxtest.NewRig(t, func(o *pvesim.Options) {
				o.Nodes, o.OnRequest = c.nodes, func(req pvesim.Request) {
					if strings.HasSuffix(req.Path, "/cluster/ha/status/current") {
						asks.Add(1)
					}
				}
			})
			r.Guest(pvesim.QEMU)
			r.Node("pve1", pvesim.NodeControl{Corosync: c.corosync})

			conf := proxmox.Config{BaseURL: r.Conf.BaseURL} // as after the setup on a single node
			if c.serviceUser != "" {
				conf.ServiceUser, conf.ServicePassword = c.serviceUser, "unused-password"
			}
			x := proxmoxtest.NewHost(t, conf).Executors()[op.GuestDestroy]

			a := host.Attempt{Intent: op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, 107)}}
			survey, err := x.Observe(t.Context(), a)
			if err != nil {
				t.Fatal(err)
			}

			a.Survey = &survey
			asks.Store(0)
			if seen, err := x.Observe(t.Context(), a); err != nil || seen.Quorate != c.quorate || asks.Load() != c.asks {
				t.Errorf("got quorum %t after %d questions, %v; want %t after %d", seen.Quorate, asks.Load(), err, c.quorate, c.asks)
			}
		})
	}
}
