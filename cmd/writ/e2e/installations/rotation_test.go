//go:build slow || long

package installations

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
)

var hourly = flag.Bool("hourly", false, "rotate snapshots every hour of the month; otherwise writ only runs for three rounds a day")

const snapshotsToKeep = 3

// A rotator is a tool that rotates the snapshots of one guest.
type rotator struct {
	*world

	guest *guest
	reads bool     // as cv4pve-autosnap does; a plain script only makes and deletes snapshots
	names []string // the oldest first
}

// runTask makes a call, and waits for its task as long as cv4pve-autosnap does.
func (r *rotator) runTask(method, path, form string) error {
	var upid string
	err := r.call(tool, method, r.guest.path()+path, form, &upid)
	for i := 0; i < 30 && err == nil; i++ {
		clocktest.Pass(time.Second)
		var task struct{ Exitstatus string }
		if err = r.call(tool, http.MethodGet, "/nodes/pve1/tasks/"+upid+"/status", "", &task); task.Exitstatus == "OK" {
			return nil
		} else if task.Exitstatus != "" {
			return errors.New(task.Exitstatus)
		}
	}
	return errors.Join(err, fmt.Errorf("%s %s has not succeeded", method, path))
}

func (r *rotator) snap() error {
	if r.reads {
		for _, path := range []string{"/version", "/cluster/resources?type=vm", r.guest.path() + "/config", r.guest.path() + "/snapshot"} {
			r.must(r.call(tool, http.MethodGet, path, "", nil))
		}
	}
	name := "autohourly" + time.Now().Format("060102150405")
	err := r.runTask(http.MethodPost, "/snapshot", "snapname="+name)
	if err == nil {
		r.names = append(r.names, name)
	}
	return err
}

// prune gives up at the first snapshot that it can't delete.
func (r *rotator) prune() error {
	for ; len(r.names) > snapshotsToKeep; r.names = r.names[1:] {
		if err := r.runTask(http.MethodDelete, "/snapshot/"+r.names[0]+"?force=1", ""); err != nil {
			return err
		}
	}
	return nil
}

// pruneWhileLocked lets a deletion time out on the guest's lock.
func (r *rotator) pruneWhileLocked() {
	release, _ := r.Sim.HoldConfigLock("pve1", r.guest.Kind, r.guest.VMID)
	defer release()
	if err := r.prune(); err == nil || !strings.Contains(err.Error(), "lock") {
		r.T.Fatalf("got %v, want a lock timeout", err)
	}
}

func (r *rotator) onHost() []string { return r.Sim.VolumeSnapshots("pve1", r.guest.disk()) }

func (r *rotator) addOlder(count int) {
	for i := range count {
		r.names = append(r.names, fmt.Sprintf("autohourly%012d", i))
		r.Sim.AddSnapshot(r.guest.VMID, r.names[i], "")
	}
}

func (w *world) newRotator(kind pvesim.Kind, vmid int, reads bool) *rotator {
	g, err := w.Sim.AddGuest(pvesim.Guest{Kind: kind, VMID: vmid, Node: "pve1", Name: "shop", Disks: []string{storage + ":1"}, MACs: []string{""}})
	w.must(err)
	return &rotator{world: w, guest: &guest{Guest: g}, reads: reads}
}

func (w *world) allowRotation(flags string) answer {
	return w.execute(alice, "gateway client add --yes --load-draft=no "+flags, tool, "--credential", toolToken, "--key", w.keys[alice])
}

func (w *world) wantRequests(count int) {
	w.T.Helper()
	if all := w.mustGet("/v1/requests"); strings.Count(all, `"asked_by"`) != count {
		w.T.Errorf("got %s, want %d requests", all, count)
	}
}

func TestSnapshotsRotateForAMonthWithoutApproval(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		tools := []*rotator{w.newRotator(pvesim.LXC, 300, true), w.newRotator(pvesim.QEMU, 301, false)}
		for _, r := range tools {
			r.addOlder(24)
			w.Sim.AddSnapshot(r.guest.VMID, "before-upgrade", "")
		}
		w.Sim.AddSnapshot(300, "automation-test", "")
		shown := w.allowRotation("--snapshots auto*").text
		for _, want := range []string{"Anyone's snapshot named auto*", "49 existing", "48 from autohourly", "automation-test of guest 300"} {
			if !strings.Contains(shown, want) || strings.Contains(shown, "before-upgrade") {
				w.T.Fatalf("the signer didn't read %q:\n%s", want, shown)
			}
		}
		if low := w.allowRotation("--snapshots autohourly* --per-day 5").text; !strings.Contains(low, "--per-day 96") {
			w.T.Errorf("got no warning about the limit:\n%s", low)
		}
		w.Sim.DropSnapshot(300, "automation-test")
		rounds, pause := 3, time.Second
		if *hourly {
			rounds, pause = 24, time.Hour
		}
		for day := range 31 {
			began := time.Now()
			w.Sim.EditGuest(300, map[string]string{"hostname": fmt.Sprint("shop-", day/10)})
			w.Sim.EditGuest(301, map[string]string{"name": fmt.Sprint("db-", day/10)})
			for round := range rounds {
				for _, r := range tools {
					if w.must(r.snap()); round == 1 && day%3 == 0 {
						r.pruneWhileLocked()
						continue
					}
					if round == 0 && day%7 == 0 {
						w.kill(w.at)
						w.startAll()
						clocktest.Pass(time.Minute)
					}
					w.must(r.prune())
				}
				clocktest.Pass(pause)
			}
			w.stopAll()
			clocktest.Pass(24*time.Hour - time.Since(began))
			w.startAll()
			clocktest.Pass(time.Minute)
		}
		w.wantRequests(0)
		for _, r := range tools {
			if r.runTask(http.MethodDelete, "/snapshot/before-upgrade", "") == nil || len(r.onHost()) != snapshotsToKeep+1 {
				w.T.Errorf("got %v, want the tool's newest snapshots and the person's", r.onHost())
			}
		}
		w.wantRequests(2)
		w.mustRun("audit verify")
	})
}

func TestOwnSnapshotSurvivesDeletionsWithoutEffect(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		r := w.newRotator(pvesim.QEMU, 300, false)
		w.allowRotation("--own-snapshots")
		for range snapshotsToKeep + 1 {
			w.must(r.snap())
		}
		r.pruneWhileLocked()
		w.kill(w.at)
		w.startAll()
		clocktest.Pass(time.Minute)
		r.pruneWhileLocked()
		w.must(r.prune())
		w.wantRequests(0)
		w.mustRun("audit verify")
	})
}

func TestSnapshotOnlyShowsWhichGuestARotationMeans(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.allowRotation("--snapshots auto*")
		w.signAndAdd(alice, terms{client: tool, snapshots: true, limit: 20, validFor: year})
		const vmid = firstVMID + 10
		w.must(w.newRotator(pvesim.QEMU, vmid, true).snap())
		w.Sim.DestroyGuest(vmid)
		heir := w.newRotator(pvesim.QEMU, vmid, false)
		heir.addOlder(snapshotsToKeep + 1)
		w.Sim.AddSnapshot(vmid, "manual", "")
		if heir.prune() == nil {
			w.T.Error("a snapshot of the earlier guest has counted for its successor")
		}
		w.must(heir.snap())
		w.must(heir.prune())
		if heir.runTask(http.MethodDelete, "/snapshot/manual", "") == nil || !slices.Contains(heir.onHost(), "manual") {
			w.T.Error("the snapshot has counted under an order that is no rotation")
		}
		if err := heir.runTask(http.MethodDelete, "", ""); err == nil || !strings.Contains(err.Error(), "now belongs to") {
			w.T.Errorf("got %v, want the destroy refused", err)
		}
	})
}

func TestKeepSaysHowRotationGoesOn(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.allowRotation("--snapshots auto*")
		// removeAndKeep returns the command that the keep prints.
		removeAndKeep := func(r *rotator) string {
			w.must(w.call(clicker, http.MethodDelete, r.guest.path(), "", nil))
			clocktest.Pass(time.Minute)
			var open struct{ Requests []struct{ Nonce string } }
			w.ask(&open, "requests --guest", strconv.Itoa(r.guest.VMID))
			w.execute(alice, "approve --yes", open.Requests[0].Nonce, "--key", w.keys[alice])
			clocktest.Pass(time.Minute)
			if err := r.snap(); err == nil || !strings.Contains(err.Error(), "pile up") {
				w.T.Fatalf("got %v, want the waiting guest's snapshot refused", err)
			}
			said := w.execute(alice, "keep", strconv.Itoa(r.guest.VMID)).text
			command := regexp.MustCompile(tool + `.* writ (standing renew .*)`).FindStringSubmatch(said)
			if command == nil {
				w.T.Fatalf("the keep doesn't name the tool and a command: %s", said)
			}
			return command[1]
		}
		rotates := func(r *rotator) bool { return errors.Join(r.snap(), r.prune()) == nil }
		first, second := w.newRotator(pvesim.QEMU, 300, true), w.newRotator(pvesim.LXC, 301, false)
		first.addOlder(snapshotsToKeep)
		second.addOlder(snapshotsToKeep)

		command := removeAndKeep(first)
		if rotates(first) || !strings.Contains(w.mustGet("/v1/requests"), command) {
			w.T.Errorf("want a request that names %q: %s", command, w.mustGet("/v1/requests"))
		}
		w.Sim.PowerGuest(300, true)
		w.mustRun(command, "--yes", "--key", w.keys[alice])
		w.Sim.PowerGuest(300, false)
		w.mustRun(removeAndKeep(second), "--yes", "--key", w.keys[alice])
		if !rotates(first) || !rotates(second) {
			w.T.Fatal("the renewals don't cover both guests")
		}
		clocktest.Pass(time.Hour) // until then, the keep refuses another removal
		plainRenewal, _, _ := strings.Cut(removeAndKeep(first), " --kept")
		clocktest.Pass(time.Minute)
		if w.mustRun(plainRenewal, "--yes", "--key", w.keys[alice]); rotates(first) || !rotates(second) {
			w.T.Error("a renewal must carry over the lifted keep, and not lift the new one")
		}
		w.mustRun("audit verify")
	})
}
