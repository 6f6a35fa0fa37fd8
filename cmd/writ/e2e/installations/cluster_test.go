//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// This file has the cluster, and the steps that happen there without writ.

const (
	storage       = "local-lvm"
	sharedStorage = "nas"
	secondNode    = "pve2"
	firstVMID     = 7100
	oldRelease    = "9.2"
)

// troubles are the faults of the cluster.
type troubles struct {
	repairs    []func()
	busy       []func() // these end the faults of single volumes
	nodeIsOff  bool
	disabledAt time.Time // when the storage was disabled; zero while it is enabled
	expiredAt  time.Time // when the tool's token expired; zero while it works
	cutAt      time.Time // when the host stopped answering; zero while it answers
}

func (t *troubles) healthy() bool { return len(t.repairs) == 0 }

func (t *troubles) onlyOtherNodeIsOff(g *guest) bool {
	return t.nodeIsOff && len(t.repairs) == 1 && g.Node != secondNode
}

func (w *world) startCluster(t *testing.T, release string) {
	w.World = servicetest.NewStockSite(t, pvesim.Options{
		Nodes: []string{"pve1", secondNode}, Release: release, Seed: 1, Pace: simcluster.EvenPace(50 * time.Millisecond),
		OnRequest: func(pvesim.Request) { w.hostCalls.Add(1) },
		AuthDelay: 3 * time.Second, // as on real nodes
	}, pvesim.Listen{Addr: "127.0.0.1:0,127.0.0.2", Plain: true})
	toolUser, _, _ := strings.Cut(toolToken, "!")
	for _, user := range []string{toolUser, driver} {
		w.Sim.AddUser(user, "")
		w.Sim.Grant("/", user, "Administrator", true)
	}
	_, err := w.Sim.AddToken(toolToken, pvesim.Token{Secret: toolSecret})
	w.must(err)
	w.Sim.AddStorage(pvesim.Storage{ID: sharedStorage, Type: "nfs", Shared: true, Content: []string{"images", "rootdir"}})
	for i, name := range []string{"alder", "birch", "cedar", "elm", "fir", "hazel"} {
		g := pvesim.Guest{Kind: pvesim.LXC, VMID: firstVMID + i, Node: "pve1", Name: name, Disks: []string{storage + ":1"}, MACs: []string{""}}
		if i >= 4 {
			g.Node = secondNode
		} else if i >= 2 {
			g.Disks = []string{sharedStorage + ":1"}
		}
		if i%2 == 0 { // a worker of Kubernetes, with a volume of its storage driver
			volume := fmt.Sprintf("%s:vm-9999-pvc-%d", storage, i)
			w.must(w.Sim.AddVolume(pvesim.Volume{Node: g.Node, VolID: volume, VMID: 9999, Content: "images", Format: "raw", Size: 1 << 30}))
			g.Kind, g.Config = pvesim.QEMU, map[string]string{"scsi1": volume + ",size=1G"}
		}
		g, err = w.Sim.AddGuest(g)
		w.must(err)
		w.guests = append(w.guests, &guest{Guest: g, hasVolume: g.Kind == pvesim.QEMU})
	}
}

// useOldHost must be the first step, because history.release reads it before the cluster starts.
func (w *world) useOldHost(*dice) bool {
	if w.step == 0 {
		w.say("The cluster has Proxmox VE %s, whose guests have no uid.", oldRelease)
	}
	return w.step == 0
}

func (w *world) trouble(repair func()) {
	w.repairs = append(w.repairs, repair)
	w.interrupted()
}

func (w *world) hostFails(d *dice) bool {
	if d.roll(2) == 0 {
		w.say("Node %s is off.", secondNode)
		w.nodeIsOff = true
		for _, g := range w.guests {
			if g.Node == secondNode && g.state() == "destroying" {
				g.touch(failedDestroy) // its task dies half done, so people must decide
			}
		}
		w.must(w.Sim.Node(secondNode, pvesim.NodeControl{Up: new(false)}))
		w.trouble(func() { w.must(w.Sim.Node(secondNode, pvesim.NodeControl{Up: new(true)})) })
		return true
	}
	w.say("The host stops answering.")
	w.cutAt = time.Now()
	bubbletest.CutHost(true)
	w.trouble(func() { bubbletest.CutHost(false) })
	return true
}

func (w *world) tokenExpires(*dice) bool {
	if !w.healthy() {
		return false
	}
	w.say("The token of %s expires.", tool)
	w.expiredAt = time.Now()
	w.Sim.ExpireToken(toolToken, w.expiredAt.Unix())
	w.trouble(func() { w.Sim.ExpireToken(toolToken, 0) })
	return true
}

// writesFail can strike in the middle of a later step.
func (w *world) writesFail(d *dice) bool {
	if !w.healthy() {
		return false
	}
	left := d.roll(3)
	w.say("After %d more changes, the host fails to write the configurations of guests.", left)
	remove := func() {}
	bubbletest.BeforeHostChange(func() {
		if left--; left == -1 {
			remove = w.inject(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: http.MethodPut, Path: "/nodes/*/*/*/config", Status: 500, Reason: "unable to write",
			})
		}
	})
	w.trouble(func() {
		bubbletest.BeforeHostChange(nil)
		remove()
	})
	return true
}

func (w *world) inject(f cluster.Fault) (remove func()) {
	f.Times = -1
	injected, err := w.Sim.Inject(f)
	w.must(err)
	return injected.Remove
}

func (w *world) storageFails(d *dice) bool {
	if !w.healthy() {
		return false
	}
	if d.roll(2) == 0 {
		w.say("Storage %s is away.", storage)
		w.Sim.EditStorage(storage, func(s *pvesim.Storage) { s.Offline = true })
	} else {
		w.say("Storage %s is disabled.", storage)
		w.Sim.EditStorage(storage, func(s *pvesim.Storage) { s.Disabled = true })
		w.disabledAt = time.Now()
	}
	w.trouble(func() { w.Sim.EditStorage(storage, func(s *pvesim.Storage) { s.Offline, s.Disabled = false, false }) })
	return true
}

func (w *world) volumeBusy(d *dice) bool {
	g := w.pickGuest(d, (*guest).inBin)
	if g == nil {
		return false
	}
	w.say("The disk of %s is busy.", g)
	w.busy = append(w.busy, w.inject(cluster.Fault{Kind: cluster.VolumeBusy, Volume: g.disk()}))
	g.touch(failedDestroy)
	g.isBusy = true
	w.busy = append(w.busy, func() {
		g.touch(failedDestroy)
		g.isBusy = false
	})
	return true
}

func (w *world) repair(*dice) bool {
	if w.healthy() && len(w.busy) == 0 {
		return false
	}
	w.say("The cluster is repaired.")
	for _, repair := range append(w.repairs, w.busy...) {
		repair()
	}
	w.troubles = troubles{}
	w.interrupted()
	return true
}

// meddle changes a waiting guest at the host's own address.
func (w *world) meddle(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.inBin() && g.Protection })
	if g == nil || !w.healthy() {
		return false
	}
	g.touch(changedGuest)
	if d.roll(2) == 0 {
		w.say("A script on the node gives %s more memory.", g)
		w.Sim.EditGuest(g.VMID, map[string]string{"memory": fmt.Sprint(1024 + w.step)})
	} else {
		w.say("A script on the node removes the protection of %s.", g)
		w.Sim.EditGuest(g.VMID, map[string]string{"protection": "0"})
	}
	return true
}

func (w *world) backUpGuest(d *dice) bool {
	g := w.pickGuest(d, (*guest).inBin)
	if g == nil || !w.healthy() {
		return false
	}
	w.say("The host backs %s up.", g)
	_, err := w.Sim.AddBackup(g.VMID, "local")
	w.must(err)
	g.backedUp = true
	return true
}

var traceToken = regexp.MustCompile(`(?m)^token:([^!]+)!([kn]-[^:]+):`)

// tidy deletes writ's traces, which look like any expired token. writ then has a minute to write them again.
func (w *world) tidy(d *dice) bool {
	traces := traceToken.FindAllStringSubmatch(w.Sim.UserConfig(), -1)
	if len(traces) == 0 || !w.healthy() || !w.leads {
		return false
	}
	for _, m := range traces {
		err := w.call(clicker, http.MethodDelete, "/access/users/"+m[1]+"/token/"+m[2], "", nil)
		w.say("An administrator deletes the expired token %s%s", m[2], outcome(err))
	}
	if d.roll(2) == 1 {
		w.restart(d)
	}
	w.pass(time.Minute - settling)
	return true
}

const neighboursVMID = 8100

// neighbourRemoves puts a guest into the recycle bin of another installation. Its marks are those that this one has written.
func (w *world) neighbourRemoves(d *dice) bool {
	g := w.pickGuest(d, (*guest).isMarked)
	if _, exists := w.Sim.Guest(neighboursVMID); exists || g == nil || !w.healthy() {
		return false
	}
	var config struct{ Description string }
	if w.call(clicker, http.MethodGet, g.path()+"/config", "", &config) != nil {
		return false
	}
	w.say("Another installation removes guest %d.", neighboursVMID)
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: neighboursVMID, Node: secondNode, Name: "neighbour", Protection: true})
	w.must(err)
	w.Sim.EditGuest(neighboursVMID, map[string]string{"description": strings.ReplaceAll(config.Description, "@pve", "-other@pve")})
	return true
}
