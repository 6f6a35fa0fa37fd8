package inventory_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

var (
	switchedOff     = pvesim.NodeControl{Up: new(false)}
	corosyncStopped = pvesim.NodeControl{Corosync: cluster.CorosyncStopped}
	nodeLosses      = map[string]pvesim.NodeControl{
		"off":                    switchedOff,
		"without quorum":         {Quorate: new(false)},
		"corosync stopped":       corosyncStopped,
		"corosync never started": {Corosync: cluster.CorosyncNeverStarted},
		"left the cluster":       {Corosync: cluster.CorosyncRemoved},
		"founded a cluster":      {Corosync: cluster.CorosyncFounded},
	}
)

// newCluster returns a cluster whose usual node is pve1, and the number of requests that it has received.
func newCluster(t *testing.T, nodes ...string) (*proxmoxtest.Rig, *atomic.Int64) {
	t.Helper()
	requests := new(atomic.Int64)
	return proxmoxtest.NewRig(t, func(o *pvesim.Options) {
		o.Nodes, o.OnRequest = nodes, func(pvesim.Request) { requests.Add(1) }
	}), requests
}

func threeNodes(t *testing.T) *proxmoxtest.Rig {
	t.Helper()
	r, _ := newCluster(t, "pve1", "pve2", "pve3")
	return r
}

func wantFront(ctx context.Context, t *testing.T, h *proxmox.Host, node string) {
	t.Helper()
	if got, want := h.ActiveFront(ctx).URL.Host, h.At(node).URL.Host; got != want {
		t.Errorf("the front node: got %s, want %s at %s", got, node, want)
	}
}

func TestFallbackIsUsedUntilUsualNodeReturns(t *testing.T) {
	t.Parallel()
	for name, loss := range nodeLosses {
		t.Run(name, func(t *testing.T) {
			r, ctx := threeNodes(t), t.Context()
			r.Node("pve1", loss)
			r.Host.ChooseFront(ctx)
			wantFront(ctx, t, r.Host, "pve2")
			if fallback, ok := r.Host.Fallback(); !ok || fallback.Node != "pve2" || fallback.Why == nil {
				t.Errorf("got %+v, want pve2 and a reason", fallback)
			}
			if _, err := r.Host.Version(ctx); err != nil {
				t.Errorf("a typed read: %v", err)
			}

			r.Node("pve1", pvesim.NodeControl{Up: new(true), Quorate: new(true)})
			r.Host.ChooseFront(ctx)
			wantFront(ctx, t, r.Host, "pve1")
		})
	}
}

func TestLostNodeDoesNotBecomeFallback(t *testing.T) {
	t.Parallel()
	for name, loss := range nodeLosses {
		t.Run(name, func(t *testing.T) {
			r, ctx := threeNodes(t), t.Context()
			r.Node("pve1", switchedOff)
			r.Node("pve2", loss)
			if at, _, err := r.Host.QuorateEndpoint(ctx, ""); err != nil || at.URL.Host != r.Host.At("pve3").URL.Host {
				t.Errorf("the node for a revocation: got %v, %v; want pve3", at.URL, err)
			}
			r.Host.ChooseFront(ctx)
			wantFront(ctx, t, r.Host, "pve3")

			r.Node("pve3", switchedOff)
			r.Host.ChooseFront(ctx)
			wantFront(ctx, t, r.Host, "pve3") // no node can, so nothing changes
		})
	}
}

func TestOnlyConfiguredMemberBecomesFallback(t *testing.T) {
	t.Parallel()
	r := threeNodes(t)
	foreign, _ := newCluster(t, "pve2", "other")
	r.Node("pve1", switchedOff)
	for name, url := range map[string]string{
		"another node's address": r.Conf.Nodes["pve3"], "a node of another cluster": foreign.Conf.Nodes["pve2"],
	} {
		t.Run(name, func(t *testing.T) {
			h := proxmoxtest.NewHost(t, proxmox.Config{
				BaseURL: r.Conf.BaseURL, Nodes: map[string]string{"pve1": r.Conf.BaseURL, "pve2": url},
			})
			h.ChooseFront(t.Context())
			wantFront(t.Context(), t, h, "pve1")
			if _, _, err := h.QuorateEndpoint(t.Context(), ""); err == nil {
				t.Error("it would get a revocation")
			}
			if v, err := h.VMIDStatus(t.Context(), "", 107); err == nil {
				t.Errorf("it answered for a VMID: %+v", v)
			}
		})
	}
}

func TestSurvivorOfTwoNodesBecomesFallback(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t, "pve1", "pve2")
	r.Node("pve1", switchedOff)
	r.Node("pve2", pvesim.NodeControl{Quorate: new(false)})
	r.Host.ChooseFront(t.Context())
	wantFront(t.Context(), t, r.Host, "pve1")

	r.Node("pve2", pvesim.NodeControl{ExpectOneVote: true})
	r.Host.ChooseFront(t.Context())
	wantFront(t.Context(), t, r.Host, "pve2")
}

func TestLostUsualNodeCannotProveVMIDFree(t *testing.T) {
	t.Parallel()
	for name, loss := range nodeLosses {
		t.Run(name, func(t *testing.T) {
			r := threeNodes(t)
			r.Node("pve1", loss)
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Node = "pve3" })
			if v, err := r.Host.VMIDStatus(t.Context(), "", 107); err != nil || v.Free || !v.Quorate {
				t.Errorf("before a switch: got %+v, %v; want the cluster's answer", v, err)
			}

			r.Node("pve2", switchedOff)
			r.Node("pve3", switchedOff)
			if v, err := r.Host.VMIDStatus(t.Context(), "", 107); err == nil && v.Quorate {
				t.Errorf("without the others: got %+v, want no proof", v)
			}
		})
	}
}

func TestClaimedQuorumDoesNotCountAfterFailedCheck(t *testing.T) {
	t.Parallel()
	r := threeNodes(t)
	r.Node("pve1", corosyncStopped)
	r.Host.ChooseFront(t.Context())
	if state, err := r.Host.State(t.Context(), r.Host.At("pve1")); err != nil || state.Quorate {
		t.Errorf("got %+v, %v; want no quorum", state, err)
	}
}

func TestSwitchKeepsEndpointsOfNodesAndOfLooks(t *testing.T) {
	t.Parallel()
	r := threeNodes(t)
	delete(r.Conf.Nodes, "pve1")
	h := proxmoxtest.NewHost(t, r.Conf)
	look := h.ReadOnce(t.Context())
	wantFront(look, t, h, "pve1")

	r.Node("pve1", switchedOff)
	h.ChooseFront(t.Context())
	wantFront(t.Context(), t, h, "pve2")
	wantFront(look, t, h, "pve1")
	if _, err := h.Version(look); err == nil {
		t.Error("a typed read of the earlier look has reached another node")
	}
	if at := h.At("pve1"); at.URL.Host != h.Front.URL.Host {
		t.Errorf("an unlisted node: got %s, want the usual node", at.URL)
	}
	if at, err := h.DirectEndpoint(t.Context(), "pve1"); err == nil {
		t.Errorf("%s would confirm a fence on pve1", at.URL)
	}
}

func TestRevocationAsksLostUsualNodeLast(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t, "pve1", "pve2")
	r.Node("pve1", switchedOff)
	r.Host.ChooseFront(t.Context())
	r.Node("pve1", pvesim.NodeControl{Up: new(true)}) // so it would be chosen if it were asked
	if at, other, err := r.Host.QuorateEndpoint(t.Context(), "pve2"); err != nil || other {
		t.Errorf("got %v, %v; want pve2", at.URL, err)
	}
}

func TestFrontIsChosenOnceAtFirstUse(t *testing.T) {
	t.Parallel()
	r, requests := newCluster(t, "pve1", "pve2")
	r.Node("pve1", switchedOff)
	choice, second := inventory.NewFrontChoice(), proxmoxtest.NewHost(t, r.Conf)
	r.Host.ChooseFrontAtFirstUse(choice)
	second.ChooseFrontAtFirstUse(choice)

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for range 20 { // select picks at random whether a canceled caller gets its turn
		wantFront(canceled, t, r.Host, "pve1")
	}
	wantFront(t.Context(), t, r.Host, "pve2")
	wantFront(t.Context(), t, second, "pve2")
	if got := requests.Load(); got != 2 {
		t.Errorf("got %d requests, want pve2's status and its quorum", got)
	}
}

func TestChoiceAddsNoRequestsToSingleNodeOrToJobs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		nodes    []string
		toChoose int64
	}{{[]string{"pve1"}, 0}, {[]string{"pve1", "pve2", "pve3"}, 2}} {
		r, requests := newCluster(t, c.nodes...)
		r.Host.ChooseFront(t.Context())
		if got := requests.Swap(0); got != c.toChoose {
			t.Errorf("%v: the choice took %d requests, want %d", c.nodes, got, c.toChoose)
		}

		_, stateErr := r.Host.QuorateState(t.Context())
		_, vmidErr := r.Host.VMIDStatus(t.Context(), "", 107)
		if err := errors.Join(stateErr, vmidErr); err != nil || requests.Load() != 1+3 {
			t.Errorf("%v: got %d requests, %v; want 1 for the state and 3 for the VMID", c.nodes, requests.Load(), err)
		}
	}
}

func TestDissolvedClusterWorksOnceNodesAreCorrected(t *testing.T) {
	t.Parallel()
	r, _ := newCluster(t, "pve1")
	stale := proxmoxtest.NewHost(t, proxmox.Config{
		BaseURL: r.Conf.BaseURL, Nodes: map[string]string{"pve1": r.Conf.BaseURL, "pve2": r.Conf.BaseURL},
	})
	if _, err := stale.QuorateState(t.Context()); err == nil || !strings.Contains(err.Error(), "correct host.proxmox.nodes") {
		t.Errorf("got %v, want the fix", err)
	}
	if _, err := r.Host.QuorateState(t.Context()); err != nil {
		t.Errorf("with one configured node: %v", err)
	}
}
