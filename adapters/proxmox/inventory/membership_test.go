package inventory_test

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

var (
	founded   = pvesim.NodeControl{Corosync: cluster.CorosyncFounded}
	deleted   = pvesim.NodeControl{Up: new(false), Member: new(false)}
	addDevice = pvesim.NodeControl{AddQDevice: true}
)

func TestNewClusterIsRecognizedDespiteQDevice(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][]string{{"pve1", "pve2"}, {"pve1", "pve2", "pve3"}} {
		r, _ := newCluster(t, nodes...)
		r.Node("pve1", founded)
		r.Node("pve1", addDevice)

		_, err := r.Host.State(t.Context(), r.Host.Front)
		if lone, ok := errors.AsType[*inventory.LoneNodeError](err); !ok || !lone.NewCluster {
			t.Errorf("%v: got %v, want a new cluster", nodes, err)
		}
	}
}

func TestUsualNodeOfShrunkClusterKeepsWorking(t *testing.T) {
	t.Parallel()
	r := threeNodes(t)
	for _, node := range []string{"pve3", "pve2"} {
		r.Node(node, deleted)
		r.Host.ChooseFront(t.Context())

		if v, err := r.Host.VMIDStatus(t.Context(), "pve1", 107); err != nil || !v.Quorate {
			t.Errorf("without %s: got %+v, %v; want an answer with quorum", node, v, err)
		}
		if !r.Host.IsRemoved(node) || r.Host.IsRemoved("pve1") {
			t.Errorf("want %s to count as removed, and pve1 not", node)
		}
	}
}

func TestFoundedAndRenamedClustersKeepWorking(t *testing.T) {
	t.Parallel()
	single, _ := newCluster(t, "pve1")
	single.Node("pve1", founded)

	renamed, _ := newCluster(t, "pve1", "pve2")
	renamed.Conf.Nodes = map[string]string{"old1": renamed.Conf.BaseURL, "old2": renamed.Conf.Nodes["pve2"]}

	for name, r := range map[string]*proxmoxtest.Rig{"founded": single, "renamed": renamed} {
		if v, err := proxmoxtest.NewHost(t, r.Conf).VMIDStatus(t.Context(), "pve1", 107); err != nil || !v.Quorate {
			t.Errorf("%s: got %+v, %v; want an answer with quorum", name, v, err)
		}
	}
}

func TestRemovedNodesDoNotStandInWithTheirOwnCluster(t *testing.T) {
	t.Parallel()
	r := threeNodes(t)
	r.Node("pve1", switchedOff)
	theirs, _ := newCluster(t, "pve2", "pve3")
	theirs.Node("pve2", addDevice)

	r.Conf.Nodes = maps.Clone(r.Conf.Nodes)
	maps.Copy(r.Conf.Nodes, theirs.Conf.Nodes)
	h := proxmoxtest.NewHost(t, r.Conf)
	h.ChooseFront(t.Context())
	wantFront(t.Context(), t, h, "pve1")
}

func TestOnlyClusterWithOpsNodeProvesAnything(t *testing.T) {
	t.Parallel()
	guest := op.Guest{Type: op.QEMU, VMID: 107}
	onPve1 := func(g *pvesim.Guest) { g.Node = "pve1" }
	for name, afterwards := range map[string]func(*proxmoxtest.Rig){
		"the guest is missing":     func(*proxmoxtest.Rig) {},
		"it is on another node":    func(r *proxmoxtest.Rig) { r.Guest(pvesim.QEMU, onPve1) },
		"a container has its VMID": func(r *proxmoxtest.Rig) { r.Guest(pvesim.LXC, onPve1) },
	} {
		t.Run(name, func(t *testing.T) {
			r := threeNodes(t)
			afterwards(r)
			r.Node("pve3", switchedOff)
			if _, err := r.Host.LocateFor(t.Context(), "pve3", guest); err != nil {
				t.Errorf("while pve3 is a member: %v", err)
			}

			r.Node("pve3", deleted)
			if at, err := r.Host.LocateFor(t.Context(), "pve3", guest); err == nil || !strings.Contains(err.Error(), "isn't in the same cluster") {
				t.Errorf("after its removal: got %+v, %v; want no proof", at, err)
			}
			if _, err := r.Host.Locate(t.Context(), "pve3", guest); err != nil {
				t.Errorf("a read that isn't about an op: %v", err)
			}
		})
	}
}
