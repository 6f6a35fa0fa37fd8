//go:build slow || long

package gateway

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/admin"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/approvals"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/doctor"
	"github.com/writ-pve/writ/cmd/writ/internal/cli/signing"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

// A threeNodes is a world whose nodes have their own addresses. Guest 105 is on pve1, the usual node, and 202 is on pve2.
type threeNodes struct{ *servicetest.World }

// newThreeNodes doesn't start the service.
func newThreeNodes(t *testing.T) threeNodes {
	t.Helper()
	w := newCallSite(t, "pve1", "pve2", "pve3")
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	sitetest.NoError(t, err)
	withoutUndo := strings.ReplaceAll(string(policy), ", undo: 14d", "")
	sitetest.NoError(t, os.WriteFile(w.Conf.Policy.Path, []byte(withoutUndo), 0o600))

	server := bubbletest.ServeCluster(t, w.Sim, pvesim.Listen{Addr: "127.0.0.1:0", Plain: true, EachNode: true})
	w.Conf.Host.Proxmox.URL, w.Conf.Host.Proxmox.Nodes = server.URL, server.URLs
	_, err = w.Sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 202, Node: "pve2", Name: "db", Disks: []string{"local-lvm:1"}, MACs: []string{""},
	})
	sitetest.NoError(t, err)
	return threeNodes{w}
}

// changeNode changes a node, and lets a minute of the bubble's time pass.
func (w threeNodes) changeNode(node string, change pvesim.NodeControl) {
	w.T.Helper()
	sitetest.NoError(w.T, w.Sim.Node(node, change))
	time.Sleep(time.Minute)
}

// answeringNode returns the node that gets the gateway's reads.
func (w threeNodes) answeringNode() string {
	w.T.Helper()
	var rows []struct {
		Name  string
		Local int
	}
	sitetest.NoError(w.T, json.Unmarshal(w.Call(w.Gateway, "GET", "/cluster/status").Data, &rows))
	for _, row := range rows {
		if row.Local == 1 {
			return row.Name
		}
	}
	return ""
}

// exportHost gives commands the service's settings for the host.
func (w threeNodes) exportHost() {
	w.T.Helper()
	p := w.Conf.Host.Proxmox
	nodes, err := json.Marshal(p.Nodes)
	sitetest.NoError(w.T, err)
	for key, value := range map[string]string{
		"URL": p.URL, "NODES": string(nodes), "TOKEN_SECRET_FILE": p.TokenSecretFile, "USER": p.User, "PASSWORD_FILE": p.PasswordFile,
	} {
		w.T.Setenv("WRIT_HOST_PROXMOX_"+key, value)
	}
}

func (w threeNodes) status() string {
	w.T.Helper()
	_, said := writtest.Run(w.T, approvals.Commands, "status", "--url", w.Service.URL)
	return strings.Join(strings.Fields(said), " ")
}

func (w threeNodes) doctor() string {
	w.T.Helper()
	w.exportHost()
	commands := func(c *console.Console) []*cobra.Command { return []*cobra.Command{doctor.NewCommand(c)} }
	_, said := writtest.Run(w.T, commands, "doctor", "--json", "--config", w.Conf.Source)
	return said
}

var (
	nodeOff  = pvesim.NodeControl{Up: new(false)}
	nodeBack = pvesim.NodeControl{Up: new(true), Quorate: new(true)}
)

func TestDestroyRunsWhileUsualNodeIsLost(t *testing.T) {
	for name, c := range map[string]struct {
		loss        pvesim.NodeControl
		beforeStart bool
	}{
		"off":                    {loss: nodeOff},
		"off at the start":       {loss: nodeOff, beforeStart: true},
		"silent":                 {loss: pvesim.NodeControl{Quorate: new(false)}},
		"silent at the start":    {loss: pvesim.NodeControl{Quorate: new(false)}, beforeStart: true},
		"without quorum":         {loss: pvesim.NodeControl{Quorate: new(false)}},
		"corosync stopped":       {loss: pvesim.NodeControl{Corosync: cluster.CorosyncStopped}},
		"corosync never started": {loss: pvesim.NodeControl{Corosync: cluster.CorosyncNeverStarted}},
		"left the cluster":       {loss: pvesim.NodeControl{Corosync: cluster.CorosyncRemoved}},
		"founded a cluster":      {loss: pvesim.NodeControl{Corosync: cluster.CorosyncFounded}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newThreeNodes(t)
				if !c.beforeStart {
					w.Start()
				}
				speak := func() {}
				if strings.HasPrefix(name, "silent") {
					silence, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Node: "pve1", Times: -1})
					sitetest.NoError(t, err)
					speak = silence.Release
				}
				w.changeNode("pve1", c.loss)
				if c.beforeStart {
					w.Start()
				}

				if got := w.answeringNode(); got != "pve2" {
					t.Fatalf("the gateway leads to %q, want pve2", got)
				}
				upid := w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/202").Text()
				if exit := w.Approved(newestRequest(w.World, 202), upid); exit != "OK" {
					t.Errorf("the destroy ended with %s", exit)
				}
				if got := w.status(); !strings.Contains(got, "fallback node pve2") || strings.Contains(got, "can't reach") {
					t.Errorf("status: got %s", got)
				}

				speak()
				w.changeNode("pve1", nodeBack)
				if got := w.answeringNode(); got != "pve1" {
					t.Errorf("after the return, the gateway leads to %q", got)
				}
				if got := w.status(); strings.Contains(got, "fallback node") {
					t.Errorf("status after the return: got %s", got)
				}
				if n := countSent(w.World, "DELETE", "/nodes/pve2/qemu/202"); n != 1 {
					t.Errorf("the destroy was sent %d times", n)
				}
				w.WantSound()
			})
		})
	}
}

func TestCommandsWorkWhileUsualNodeIsOff(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.changeNode("pve1", nodeOff)
		if got := w.doctor(); !strings.Contains(got, "using the fallback node pve2 instead of "+w.Conf.Host.Proxmox.URL) {
			t.Errorf("doctor: got %s", got)
		}

		code, said := writtest.Run(t, signing.Commands, "plan", "--qemu", "202", "--config", w.Conf.Source)
		if code != console.ExitOK || !strings.Contains(said, "vm-202-disk-0") {
			t.Errorf("plan: got %d, %s", code, said)
		}

		code, said = writtest.Run(t, admin.Commands, "gateway", "client", "add", "tf", "--config", w.Conf.Source,
			"--credential", "terraform@pve!tf", "--secret-file", writtest.File(t, "tf", "secret\n"))
		if code != console.ExitOK {
			t.Errorf("client add: got %d, %s", code, said)
		}
	})
}

func TestApprovedClusterWideChangeWaitsForUsualNode(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Sim.AddStorage(pvesim.Storage{ID: "spare", Type: "dir", Path: "/mnt/spare", Content: []string{"iso"}})
		w.Sim.EditGuest(202, map[string]string{"protection": "1"})
		w.Start()
		alice := pageOf(w.World, "alice")
		sitetest.Sign(t, w.Service.Desk, w.Bob, alice.asks("DELETE", "/storage/spare", ""))

		w.changeNode("pve1", nodeOff)
		alice.wantRefused("DELETE", "/storage/spare", "", "only goes through the node of host.proxmox.url")
		if open := w.Requests(); len(open) != 1 || !hasStorage(w.World, "spare") {
			t.Fatalf("got %d requests, want the first one, and the storage", len(open))
		}

		const config202 = "/nodes/pve2/qemu/202/config" // its target names its own node
		sitetest.Sign(t, w.Service.Desk, w.Bob, alice.asks("PUT", config202, "delete=protection"))
		if a := alice.call("PUT", config202, "delete=protection"); a.Success != 1 || configValue(w.World, 202, "protection") != "" {
			t.Errorf("a guest's approved change: got %s", a.Body)
		}

		w.changeNode("pve1", nodeBack)
		if a := alice.call("DELETE", "/storage/spare", ""); a.Success != 1 || hasStorage(w.World, "spare") {
			t.Errorf("after the return: got %s", a.Body)
		}
	})
}

func TestChangeIsNotSentAgainAfterSwitch(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: "POST", Path: "/pools"})
		sitetest.NoError(t, err)
		time.AfterFunc(time.Second, func() { _ = w.Sim.Node("pve1", pvesim.NodeControl{Quorate: new(false)}) })

		if a := w.Call(w.Gateway, "POST", "/pools", "poolid=new"); !strings.HasPrefix(a.Status, "596") {
			t.Errorf("got %s, want 596, because the change may still happen", a.Status)
		}
		if node, n := w.answeringNode(), countSent(w.World, "POST", "/pools"); node != "pve2" || n != 1 {
			t.Errorf("the gateway leads to %s, and has sent the change %d times; want pve2, and once", node, n)
		}
	})
}

func TestChangeOfLocalhostDoesNotReachFallback(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		w.changeNode("pve1", nodeOff)
		w.Calls.Take()
		for _, path := range []string{"/nodes/localhost/config", "//nodes//%6Cocalhost/config"} {
			if a := w.Call(w.Gateway, "PUT", path, "description=x"); !strings.Contains(a.Status+a.Text(), "refused") {
				t.Errorf("%s: got %+v, want a refused connection", path, a)
			}
		}
		if got := w.Calls.Take(); slices.ContainsFunc(got, func(call string) bool { return strings.HasPrefix(call, "PUT") }) {
			t.Errorf("the cluster got %q", got)
		}
	})
}

func TestDestroyWaitsForUnreachableNodeThatIsOnline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve2/qemu/202").Text()
		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultCut, Node: "pve1", Times: -1})
		sitetest.NoError(t, err)
		w.changeNode("pve1", pvesim.NodeControl{Proxy: cluster.Refusing})

		if got := w.answeringNode(); got != "pve2" {
			t.Fatalf("the gateway leads to %q, want pve2", got)
		}
		exit := w.Approved(newestRequest(w.World, 202), upid)
		if n := countSent(w.World, "DELETE", "/nodes/pve2/qemu/202"); exit == "OK" || n != 0 {
			t.Errorf("got %s and %d calls, although pve1 may hold a disk of that name", exit, n)
		}
	})
}

func TestDissolvedClusterNamesTheFix(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newThreeNodes(t)
		w.Start()
		for node := range w.Conf.Host.Proxmox.Nodes {
			w.changeNode(node, pvesim.NodeControl{Corosync: cluster.CorosyncRemoved})
		}
		refusal := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		for what, got := range map[string]string{"the refusal": refusal.Status, "status": w.status(), "doctor": w.doctor()} {
			if !strings.Contains(got, "correct host.proxmox.nodes") {
				t.Errorf("%s: got %s", what, got)
			}
		}
	})
}
