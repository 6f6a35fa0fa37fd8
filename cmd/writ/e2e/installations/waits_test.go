//go:build slow || long

package installations

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

// This file has the steps that make orders wait. Each ends its own trouble, because people who act during a hanging destroy are
// too late.

// tasksHang holds every destroy for longer than writ may stay silent.
func (w *world) tasksHang(d *dice) bool {
	if !w.healthy() || !w.leads || !slices.ContainsFunc(w.guests, w.mayGo) {
		return false
	}
	w.say("Destroys hang.")
	for _, task := range []string{"qmdestroy", "vzdestroy"} {
		held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: task, Times: -1})
		w.must(err)
		w.trouble(func() {
			held.Release()
			held.Remove()
		})
	}
	w.pass(shortUndo + patience["task"] + noticeWithin + 2*time.Minute)
	return w.repair(d)
}

// locksTimeOut lets a client remove a guest whose configuration can't be locked, or lets a guest's destroy time out.
func (w *world) locksTimeOut(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool { return g.Kind == pvesim.QEMU })
	if g == nil || !w.healthy() || !w.leads {
		return false
	}
	w.say("The lock of %s times out.", g)
	timeout := fmt.Sprintf("can't lock file '/var/lock/qemu-server/lock-%d.conf' - got timeout", g.VMID)
	w.trouble(w.inject(cluster.Fault{Kind: cluster.TaskFail, VMID: g.VMID, Text: timeout}))
	if g.inBin() {
		g.touch(failedDestroy)
	} else {
		w.trouble(w.inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: http.MethodPut, Path: g.path() + "/config", Status: 500, Reason: timeout}))
		w.removeAs(w.pickClient(d), g)
		g.touch(failedDestroy)
	}
	w.pass(shortUndo)
	return w.repair(d)
}

// databaseFails cuts both instances off from their ledger. Meanwhile, alice tries to keep a guest, and a client removes one.
func (w *world) databaseFails(d *dice) bool {
	if w.other() == nil || !w.leads {
		return false
	}
	w.say("The database fails.")
	for _, in := range w.instances {
		if in.Service != nil {
			db, _ := in.Service.Store.Store.(bubbletest.Database)
			db.Cut()
			w.trouble(db.Heal)
		}
	}
	if g := w.pickGuest(d, (*guest).waits); g != nil {
		a := w.run(alice, "keep", g.flag())
		g.did("kept", alice, false)
		if w.judgeKeep(g, a); a.ok() || a.saysSafe() {
			w.kept(g)
		}
	}
	w.remove(d)
	clocktest.Pass(oneOf(d, 10*time.Second, 3*time.Minute))
	if w.readStatus(); w.status.OK {
		w.breach("law 5, ledger", "all is well without the database")
	}
	w.repair(d)
	clocktest.Pass(time.Minute)
	return true
}

// keepAtHalt keeps a guest that a halted copy lists.
func (w *world) keepAtHalt(d *dice) bool {
	g := w.pickGuest(d, func(g *guest) bool {
		return slices.ContainsFunc(w.status.Bin, func(r row) bool { return r.isAbout(g) })
	})
	if g == nil || !w.lists("halted") {
		return false
	}
	if a := w.execute(alice, "status"); strings.Contains(a.text, "is destroyed") {
		w.breach("law 6, prediction", "a halted copy says: %s", a.text)
	}
	a := w.run(alice, "keep", g.flag())
	for _, meant := range w.guests {
		if meant.VMID == g.VMID { // the old copy may list an earlier guest with this number
			meant.did("kept", alice, false)
		}
	}
	w.judgeKeep(g, a)
	w.afterKeep(g, a)
	if said := fmt.Sprint(w.status.Attention); strings.Contains(said, "accept-rollback") && strings.Contains(said, "don't restore") {
		w.breach("law 7, remedy", "the remedies contradict each other: %s", said)
	}
	return true
}

// callsWhileOff sends each class that the gateway turns into an order, while the storages are off. The caller has no standing order,
// and in the end it stops its tasks, so nothing may be lost.
func (w *world) callsWhileOff(d *dice) bool {
	if !w.healthy() || !w.leads {
		return false
	}
	vmid := 8200 + 2*w.step
	for _, id := range []int{vmid, vmid + 1} {
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: id, Node: "pve1", Name: "spare", Disks: []string{storage + ":1"}, Running: id > vmid})
		w.must(err)
	}
	w.Sim.AddSnapshot(vmid+1, "one", "")
	backup, err := w.Sim.AddBackup(vmid, "local")
	w.must(err)
	volume := fmt.Sprintf("%s:vm-9998-disk-%d", storage, w.step)
	w.must(w.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: volume, VMID: 9998, Content: "images", Format: "raw", Size: 1 << 30}))
	pool := fmt.Sprint("spare", vmid)
	w.must(w.Sim.AddDiskPool(pvesim.DiskPool{Node: "pve1", Kind: "zfs", Name: pool, Size: 1 << 30}))
	w.say("The storages of pve1 are away.")
	for _, id := range []string{storage, "local"} {
		w.Sim.EditStorage(id, func(s *pvesim.Storage) { s.Offline = true })
		w.trouble(func() { w.Sim.EditStorage(id, func(s *pvesim.Storage) { s.Offline = false }) })
	}
	running := fmt.Sprint("/qemu/", vmid+1)
	for _, c := range [][3]string{
		{http.MethodPost, "/qemu", fmt.Sprintf("vmid=%d&force=1&archive=%s", vmid, backup.VolID)},
		{http.MethodDelete, fmt.Sprint("/qemu/", vmid)},
		{http.MethodPost, running + "/snapshot/one/rollback"},
		{http.MethodDelete, running + "/snapshot/one"},
		{http.MethodDelete, "/storage/local/content/" + url.PathEscape(backup.VolID)},
		{http.MethodDelete, "/storage/" + storage + "/content/" + volume},
		{http.MethodDelete, "/disks/zfs/" + pool},
		{http.MethodPost, "/vzdump", fmt.Sprintf("vmid=%d&mode=stop&storage=local&remove=0", vmid+1)},
		{http.MethodPost, "/status", "command=reboot"},
		{http.MethodPost, running + "/status/reset"},
		{http.MethodPost, running + "/status/reboot"},
		{http.MethodPost, running + "/status/shutdown"},
		{http.MethodPost, running + "/status/stop"},
	} {
		_, err := w.order(driver, vmid, c[0], "/nodes/pve1"+c[1], c[2])
		w.say("%s calls %s %s%s", driver, c[0], c[1], outcome(err))
	}
	w.pass(oneOf(d, 3*time.Minute, callTimeout+2*time.Minute))
	w.repair(d)
	w.pass(2 * time.Minute)
	for _, c := range w.calls {
		if c.client == driver {
			_ = w.call(driver, http.MethodDelete, c.path(), "", nil) // a request that stays open expires
		}
	}
	w.execute(alice, fmt.Sprint("keep --qemu ", vmid)) // the other laws don't follow this guest
	return true
}
