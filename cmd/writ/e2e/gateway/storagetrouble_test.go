//go:build slow || long

package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// newBackupServerWorld returns a world with the storage tank, on a backup server that takes a second for each read. Terms are added
// to the policy's rule for guests. The test fails if a login at the node ever has to wait.
func newBackupServerWorld(t *testing.T, terms string) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t)
	w.Patience = 0
	editPolicy(w, strings.NewReplacer("9999]}", "9999]}"+terms, "tank]}", "tank]}, standing: true").Replace)
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
	addDatastore(w, "tank", "vault", storage.BackupServer{PerRead: time.Second})
	addPastTask(w)

	w.Start()
	watchLogins(w)
	return w
}

func addDatastore(w *servicetest.World, name, server string, condition storage.BackupServer) {
	w.Sim.AddStorage(pvesim.Storage{
		ID: name, Type: "pbs", Server: server, Shared: true, Content: []string{"backup"},
		Options: map[string]string{"datastore": name}, BackupServer: condition,
	})
}

func watchLogins(w *servicetest.World) {
	w.Sim.AddUser("carol@pve", "password")
	login := pvesim.Request{
		Method: "POST", Path: "/api2/json/access/ticket", Body: []byte("username=carol@pve&password=password"),
		Header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}},
	}

	var watcher sync.WaitGroup
	w.T.Cleanup(watcher.Wait)
	watcher.Go(func() {
		for (clock.System{}).Wait(w.T.Context(), time.Second) == nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(w.T.Context()), 2*time.Second)
			answer := w.Sim.Do(ctx, login)
			cancel()
			if answer.Status != http.StatusOK {
				w.T.Errorf("a login at the node has failed or had to wait: %+v", answer)
				return
			}
		}
	})
}

// A savedMachine has a snapshot, and a backup on tank.
type savedMachine struct {
	vmid    int
	archive string
}

func addSavedMachine(w *servicetest.World, vmid int, store string) savedMachine {
	w.T.Helper()
	_, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), Disks: []string{store + ":1"}, MACs: []string{""},
		Snapshots: []string{"before"},
	})
	sitetest.NoError(w.T, err)

	backup, err := w.Sim.AddBackup(vmid, "tank")
	sitetest.NoError(w.T, err)
	return savedMachine{vmid, backup.VolID}
}

func addSavedMachines(w *servicetest.World, n int) (all []savedMachine) {
	for i := range n {
		all = append(all, addSavedMachine(w, 200+i, "local-lvm"))
	}
	return all
}

// These return a tool's call, as its method and path.

func (m savedMachine) destroy() string { return fmt.Sprint("DELETE /nodes/pve1/qemu/", m.vmid) }

func (m savedMachine) restore() string {
	return fmt.Sprintf("POST /nodes/pve1/qemu?vmid=%d&force=1&archive=%s", m.vmid, url.QueryEscape(m.archive))
}

func (m savedMachine) rollBack() string {
	return fmt.Sprintf("POST /nodes/pve1/qemu/%d/snapshot/before/rollback", m.vmid)
}

func (m savedMachine) deleteBackup() string {
	return "DELETE /nodes/pve1/storage/tank/content/" + m.archive
}

func forAllAtOnce[T any](all []T, do func(T)) {
	var group sync.WaitGroup
	for _, one := range all {
		group.Go(func() { do(one) })
	}
	group.Wait()
}

// callPatiently sends a call to the gateway, and returns its task. Unlike World.Call, it doesn't poll.
func callPatiently(w *servicetest.World, call string) (upid string) {
	method, path, _ := strings.Cut(call, " ")
	path, form, _ := strings.Cut(path, "?")
	r, err := http.NewRequestWithContext(w.T.Context(), method, w.Gateway+"/api2/json"+path, strings.NewReader(form))
	sitetest.NoError(w.T, err)
	r.Header.Set("Authorization", "PVEAPIToken=terraform@pve!tf=secret")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	answer := w.Send(r)
	if answer.Text() == "" {
		w.T.Errorf("%s: got %+v, want a task", call, answer)
	}
	return answer.Text()
}

// requestAll sends a call for each machine at once, and waits for their requests.
func requestAll(w *servicetest.World, machines []savedMachine, call func(savedMachine) string) []request.Request {
	w.T.Helper()
	var tasks sync.Map
	forAllAtOnce(machines, func(m savedMachine) { tasks.Store(m, callPatiently(w, call(m))) })
	if w.T.Failed() {
		w.T.FailNow()
	}

	states := make(map[string]int)
	for range 15 {
		clocktest.Pass(20 * time.Second)
		if open := w.Requests(); len(open) == len(machines) {
			return open
		}

		clear(states)
		for _, upid := range tasks.Range {
			states[w.Task(upid.(string))]++
		}
	}
	w.T.Fatalf("got %d requests, want %d; the tasks: %v", len(w.Requests()), len(machines), states)
	return nil
}

// runAll approves requests at once, and returns the answers of the ops that haven't succeeded at their first attempt.
func runAll(w *servicetest.World, open []request.Request) (failures []string) {
	forAllAtOnce(open, w.Sign)
	for _, r := range open {
		a := w.Service.Engine.Wait(w.T.Context(), r.Nonce)
		if a.Outcome != job.Succeeded || a.Attempt != 1 {
			failures = append(failures, fmt.Sprintf("%s, attempt %d: %s", r.Plan.Target, a.Attempt, a.Detail))
		}
	}
	return failures
}

// keepAll takes machines out of the recycle bin at once.
func keepAll(w *servicetest.World, machines []savedMachine) {
	wantProtection := func(want bool) {
		clocktest.Pass(20 * time.Second)
		for _, m := range machines {
			if g, exists := w.Sim.Guest(m.vmid); !exists || g.Protection != want {
				w.T.Fatalf("got %+v, want a guest whose protection is %t", g, want)
			}
		}
	}

	wantProtection(true)
	forAllAtOnce(machines, func(m savedMachine) { w.Keep(m.vmid) })
	wantProtection(false)
}

func wantNoFailedOrUnknownOp(w *servicetest.World) {
	w.T.Helper()
	failed, unknown := countEvents(w, op.TypeFailed), len(w.Service.Engine.Unresolved())
	if failed > 0 || unknown > 0 {
		w.T.Errorf("got %d failed attempts and %d unknown outcomes, want none", failed, unknown)
	}
}

// addShare adds an NFS share, and a machine with a disk on it.
func addShare(w *servicetest.World, name string, vmid int) savedMachine {
	w.Sim.AddStorage(pvesim.Storage{ID: name, Type: "nfs", Server: "nas", Export: "/" + name, Shared: true, Content: []string{"images"}})
	return addSavedMachine(w, vmid, name)
}

func silenceShare(w *servicetest.World, name string) {
	w.Sim.EditStorage(name, func(s *pvesim.Storage) { s.Silent = true })
}

func addSilentShares(w *servicetest.World) {
	for i, name := range []string{"nas-a", "nas-b", "nas-c"} {
		addShare(w, name, 300+i)
		silenceShare(w, name)
	}
}

func TestStorageTroubleOnlyConcernsOpsThatNeedIt(t *testing.T) {
	rows := map[string]struct {
		call  func(savedMachine) string
		terms string
	}{
		"destroy":         {call: savedMachine.destroy},
		"removal":         {call: savedMachine.destroy, terms: ", undo: 14d"},
		"restore":         {call: savedMachine.restore},
		"rollback":        {call: savedMachine.rollBack},
		"backup deletion": {call: savedMachine.deleteBackup},
	}
	columns := map[string]func(*servicetest.World){
		"healthy":        func(*servicetest.World) {},
		"silent shares":  addSilentShares,
		"hanging server": func(w *servicetest.World) { addDatastore(w, "offsite", "far", storage.BackupServer{Hanging: true}) },
	}

	for name, row := range rows {
		for trouble, cause := range columns {
			for _, n := range []int{1, 40} {
				cell := func(t *testing.T) {
					w := newBackupServerWorld(t, row.terms)
					machines := addSavedMachines(w, n)
					cause(w)

					open := requestAll(w, machines, row.call)
					if row.terms != "" {
						keepAll(w, machines)
					} else if failures := runAll(w, open); len(failures) > 0 {
						t.Errorf("%d ops have failed, such as %s", len(failures), failures[0])
					}
					wantNoFailedOrUnknownOp(w)
				}
				t.Run(fmt.Sprint(name, "/", trouble, "/", n), func(t *testing.T) { bubbletest.Run(t, cell) })
			}
		}
	}
}

// Only the backup's configuration names the destination, so that read must survive the queue.
func TestDeadDestinationAmongManyRestoresIsRefused(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupServerWorld(t, "")
		machines := addSavedMachines(w, 40)
		machines[20].archive = addShare(w, "nas", 300).archive
		open := requestAll(w, machines, savedMachine.restore)

		silenceShare(w, "nas")
		failures := runAll(w, open)
		if len(failures) != 1 || !strings.Contains(failures[0], "storage nas is not active") {
			t.Errorf("got the failures %q, want only the refusal of the dead destination", failures)
		}
		if sent := countEvents(w, op.TypeLaunching); sent != 39 {
			t.Errorf("got %d restores sent, want 39", sent)
		}
	})
}

func TestRestoreOvertakesPrune(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const pruned = 70 // more than the engine runs at a time
		w := newBackupServerWorld(t, "")
		machines := addSavedMachines(w, 2)
		for i := range pruned {
			id := "tank:backup/vm/201/" + time.Now().UTC().AddDate(0, 0, -1-i).Format(time.RFC3339)
			sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{VolID: id, Node: "pve1", Size: 1 << 30, Content: "backup"}))
		}
		w.Allow(signedop.On{VMIDs: []string{"201"}, Storages: []string{"tank"}}, signedop.Only{}, pruned, op.BackupDelete)
		restore := requestAll(w, machines[:1], savedMachine.restore)

		w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/201/config")
		answer := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/tank/prunebackups?vmid=201&prune-backups=keep-last%3D1")
		prune := answer.Text()
		if prune == "" {
			t.Fatalf("got %+v, want a task", answer)
		}
		clocktest.Pass(30 * time.Second)

		began := time.Now()
		failures := runAll(w, restore)
		if took := time.Since(began); len(failures) > 0 || took > 10*time.Second || w.Task(prune) != "running" {
			t.Errorf("got the failures %q after %s, want a quick restore during the prune", failures, took)
		}

		for w.Task(prune) == "running" && time.Since(began) < 10*time.Minute {
			clocktest.Pass(20 * time.Second)
		}
		if exit := w.Task(prune); exit != "OK" {
			t.Errorf("the prune: got %q, want OK", exit)
		}
		wantNoFailedOrUnknownOp(w)
	})
}

func TestBackupOnHealthyDatastoreEmptiesBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupServerWorld(t, ", undo: 1m, backup: exists")
		open := requestAll(w, addSavedMachines(w, 2), savedMachine.destroy)
		_, err := w.Sim.AddBackup(201, "tank")
		sitetest.NoError(t, err)
		addDatastore(w, "usb", "vault", storage.BackupServer{Hanging: true})

		forAllAtOnce(open, w.Sign)
		clocktest.Pass(3 * time.Minute)
		for vmid, want := range map[int]bool{200: true, 201: false} {
			if _, exists := w.Sim.Guest(vmid); exists != want {
				t.Errorf("guest %d exists: got %t, want %t", vmid, exists, want)
			}
		}
	})
}

func TestRestoresFromBackupServerRunSideBySide(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupServerWorld(t, "")
		injectFault(w, cluster.Fault{Kind: cluster.TaskDelay, TaskType: "qmrestore", Stage: cluster.StageStart, Delay: time.Minute, Times: -1})
		open := requestAll(w, addSavedMachines(w, 5), savedMachine.restore)

		began := time.Now()
		failures := runAll(w, open)
		if took := time.Since(began); len(failures) > 0 || took > 2*time.Minute {
			t.Errorf("got the failures %q after %s, want that no restore waits for another's task", failures, took)
		}
	})
}

func TestRestoreNamesItsDisabledDestination(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newBackupServerWorld(t, "")
		addDatastore(w, "tank", "vault", storage.BackupServer{})
		machine := addShare(w, "nas", 200)
		w.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Disabled = true })

		answer := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=200", "force=1", "archive="+url.QueryEscape(machine.archive))
		if !strings.Contains(answer.Status, "storage nas is disabled") {
			t.Errorf("got %+v, want the storage's state", answer)
		}
	})
}
