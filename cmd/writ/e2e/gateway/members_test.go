//go:build slow || long

package gateway

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

var nodeDeleted = pvesim.NodeControl{Up: new(false), Member: new(false)}

// wantSaid checks that a text has all parts.
func (w threeNodes) wantSaid(what, got string, parts ...string) {
	w.T.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(got), " "), part) {
			w.T.Errorf("%s lacks %q: %s", what, part, got)
		}
	}
}

// restartAndExpectNoNodeEntry applies a changed configuration.
func (w threeNodes) restartAndExpectNoNodeEntry() {
	w.T.Helper()
	w.Stop()
	w.Start()
	if got := w.status(); strings.Contains(got, "host.proxmox") {
		w.T.Errorf("status after following the advice: %s", got)
	}
}

func TestAdviceReplacesRemovedUsualNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		w.changeNode("pve1", nodeDeleted)

		host := &w.Conf.Host.Proxmox
		for what, got := range map[string]string{"status": w.status(), "doctor": w.doctor()} {
			w.wantSaid(what, got, "Set host.proxmox.url to "+host.Nodes["pve2"], "remove pve1 from host.proxmox.nodes")
			if strings.Contains(strings.ToLower(got), "bring") {
				t.Errorf("%s asks for the removed node: %s", what, got)
			}
		}

		host.URL = host.Nodes["pve2"]
		w.Stop()
		w.Start()
		w.wantSaid("status", w.status(), "host.proxmox.nodes lists pve1, but the cluster has no such node")

		w.Stop()
		delete(host.Nodes, "pve1")
		w.restartAndExpectNoNodeEntry()
	})
}

func TestStatusNamesMemberThatCannotStandIn(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		all := w.Conf.Host.Proxmox.Nodes
		w.Conf.Host.Proxmox.Nodes = map[string]string{"pve1": all["pve1"], "pve2": all["pve2"]}
		w.Start()
		w.wantSaid("status", w.status(), "All is well", "host.proxmox.nodes lacks pve3", "writ setup")
		if code, said := writtest.Run(t, approvals.Commands, "status", "--url", w.Service.URL); code != 0 {
			t.Errorf("status ends with %d: %s", code, said)
		}

		w.Stop()
		w.Conf.Host.Proxmox.Nodes = all
		w.restartAndExpectNoNodeEntry()
	})
}

func TestOpOnRemovedNodeGoesToPeople(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		injectFault(w.World, cluster.Fault{Kind: cluster.TaskHold, VMID: 202, Stage: "start"})
		w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/202")
		r := sitetest.Approve(t, w.Service.Desk, w.Bob, newestRequest(w.World, 202))
		w.Until("the task", func() bool { return len(w.Sim.Running()) > 0 })
		time.Sleep(time.Second)

		advice := func() string {
			_, said := writtest.Run(t, ops.Commands, "recovery", "show", string(r.Nonce[:8]), "--url", w.Service.URL)
			return said
		}
		w.changeNode("pve2", nodeOff)
		w.wantSaid("the advice for a member", advice(), "Bring pve2")
		w.changeNode("pve2", nodeDeleted)
		w.wantSaid("the advice", advice(), "pve2 is no longer a member", "This needs a person", "Don't reconnect pve2", "writ recovery settle")

		now := time.Now().UTC().Truncate(time.Second)
		raw, err := signedop.SealResolution(signedop.Resolution{
			Version: 1, Nonce: r.Nonce, Audience: w.Service.Audience,
			Attempt: 1, Revision: 2, Verdict: signedop.VerdictFailed, Effect: op.EffectUnknown,
			Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Minute), Reason: "the node is scrap",
		}, w.Bob)
		sitetest.NoError(t, err)
		if a := w.Service.Engine.Resolve(t.Context(), raw, "bob"); a.Outcome != job.Failed {
			t.Errorf("settling: got %+v", a)
		}
	})
}

func TestRecycledGuestOnLostNodeNamesStepThatFreesStorages(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := threeNodes{newCallSite(t, "pve1", "pve2", "pve3")}
		w.Sim.AddStorage(pvesim.Storage{ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"iso"}})
		sitetest.NoError(t, w.Sim.MoveGuest(911, "pve2"))
		w.Start()
		w.Ended(w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/911").Text())

		alice := pageOf(w.World, "alice")
		w.changeNode("pve2", nodeOff)
		alice.wantRefused("DELETE", "/storage/spare", "", "its node pve2 is offline: bring it back")
		w.changeNode("pve2", nodeDeleted)
		alice.wantRefused("DELETE", "/storage/spare", "", "was removed from the cluster: move /etc/pve/nodes/pve2/qemu-server/911.conf")

		sitetest.NoError(t, w.Sim.MoveConfig(911, "pve1"))
		alice.asks("DELETE", "/storage/spare", "")
	})
}

func TestGivingUpGuestOfSilentNodeFreesStoragesAtOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := threeNodes{newCallSite(t, "pve1", "pve2", "pve3")}
		server := bubbletest.ServeCluster(t, w.Sim, pvesim.Listen{Addr: "127.0.0.1:0", Plain: true, EachNode: true})
		w.Conf.Host.Proxmox.URL, w.Conf.Host.Proxmox.Nodes = server.URL, server.URLs
		w.Sim.AddStorage(pvesim.Storage{ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"iso"}})
		sitetest.NoError(t, w.Sim.MoveGuest(911, "pve2"))
		w.Start()
		w.Ended(w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/911").Text())

		alice := pageOf(w.World, "alice")
		injectFault(w.World, cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Node: "pve2", Times: -1})
		w.changeNode("pve2", pvesim.NodeControl{Member: new(false)})
		alice.wantRefused("DELETE", "/storage/spare", "", "delete that file to give the guest up")

		w.Sim.DestroyGuest(911)
		alice.asks("DELETE", "/storage/spare", "")
	})
}

func TestAdviceWarnsOfCallThatWaitsOnSeparatedNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		const path = "/nodes/pve2/qemu/202"
		w.Call(w.Gateway, "DELETE", path)
		injectFault(w.World, cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointFork, Method: "DELETE", Path: path})
		r := sitetest.Approve(t, w.Service.Desk, w.Bob, newestRequest(w.World, 202))
		time.Sleep(5 * time.Second)

		w.changeNode("pve2", pvesim.NodeControl{Corosync: cluster.CorosyncFounded, Member: new(false)})
		time.Sleep(4 * time.Minute)

		_, said := writtest.Run(t, ops.Commands, "recovery", "show", string(r.Nonce[:8]), "--url", w.Service.URL)
		w.wantSaid("the advice", said, "Don't reconnect pve2", "the call may still be waiting there", "no running task", "restart pvedaemon")
	})
}

func TestDoctorDoesNotWaitForSilentNodes(t *testing.T) {
	for name, c := range map[string]struct {
		silent   []string
		unlisted string
	}{
		"another node":         {silent: []string{"pve3"}},
		"the usual node":       {silent: []string{"pve1"}},
		"all but one":          {silent: []string{"pve1", "pve2"}},
		"all":                  {silent: []string{"pve1", "pve2", "pve3"}},
		"one of them unlisted": {silent: []string{"pve2", "pve3"}, unlisted: "pve2"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newThreeNodes(t)
				host := w.Conf.Host.Proxmox
				delete(host.Nodes, c.unlisted)
				w.Start()
				for _, node := range c.silent {
					injectFault(w.World, cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Node: node, Times: -1})
					sitetest.NoError(t, w.Sim.Node(node, pvesim.NodeControl{Proxy: cluster.Silent}))
				}

				began := time.Now()
				said := w.doctor()
				if took := time.Since(began); took > 30*time.Second {
					t.Errorf("doctor took %s", took)
				}

				first := "node " + c.silent[0]
				if address, listed := host.Nodes[c.silent[0]]; listed {
					first = strings.TrimPrefix(address, "http://")
				}
				w.wantSaid("doctor", said, first+" hasn't answered within 7s")
			})
		})
	}
}

func TestDoctorWarnsOfBalancer(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		const warning = "answered by changing nodes (pve1, pve2)"
		if got := w.doctor(); strings.Contains(got, "changing nodes") {
			t.Errorf("without a balancer: %s", got)
		}

		var calls atomic.Int64
		toNodes := &http.Transport{DialContext: localenv.Dial, DisableKeepAlives: true}
		balancer := bubbletest.Serve(t, &httputil.ReverseProxy{Transport: toNodes, Rewrite: func(r *httputil.ProxyRequest) {
			node := []string{"pve1", "pve2"}[calls.Add(1)%2]
			to, _ := url.Parse(w.Conf.Host.Proxmox.Nodes[node])
			r.SetURL(to)
		}})
		w.Conf.Host.Proxmox.URL = balancer.URL
		w.wantSaid("doctor", w.doctor(), warning)
	})
}
