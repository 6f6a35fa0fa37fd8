//go:build slow || long

package gateway

import (
	"fmt"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// makeWait lets a person request that a machine be destroyed in two weeks. With undo in the policy, it goes into the recycle bin.
func makeWait(w *servicetest.World, vmid int) {
	w.T.Helper()
	a := sitetest.Destroy105()
	a.Intent.Target.Guest.VMID, a.In = vmid, 14*24*time.Hour
	if _, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, a); err != nil {
		w.T.Fatal(err)
	}
}

// askedBecause returns the request of a call that must wait for people. Its reason must contain a text.
func askedBecause(w *servicetest.World, a sitetest.Answer, why string) request.Request {
	w.T.Helper()
	if a.Text() == "" {
		w.T.Fatalf("got %+v, want a task that waits", a)
	}
	log := taskLog(w, a.Text())
	for _, r := range w.Requests() {
		if !strings.Contains(log, "waiting for approval: writ approve "+r.Nonce.Short()) {
			continue
		}
		if !strings.Contains(string(r.Document), why) {
			w.T.Errorf("the request doesn't say %q: %s", why, r.Document)
		}
		return r
	}
	w.T.Fatalf("people aren't asked; the task's log: %s", log)
	return request.Request{}
}

func observeGuest(w *servicetest.World, vmid int) op.Observed {
	w.T.Helper()
	g, _ := w.Sim.Guest(vmid)
	seen, err := w.Service.Host.ReadGuest(w.T.Context(), op.Target{Node: g.Node, Guest: &op.Guest{Type: op.GuestType(g.Kind), VMID: vmid}})
	if err != nil {
		w.T.Fatal(err)
	}
	return seen
}

// pastTheGateway orders the deletion of a snapshot under a standing order, so that only the engine can stop it.
func pastTheGateway(w *servicetest.World, vmid int, snapshot string) job.Answer {
	w.T.Helper()
	seen := observeGuest(w, vmid)
	a, err := w.Service.StandingDesk.Order(w.T.Context(), standing.ClientOp{
		Client: "terraform@pve!tf", Nonce: servicetest.NewNonce(), Seen: seen,
		Intent: op.Intent{
			Class: op.SnapshotDelete, Params: op.Params{Snapshot: snapshot},
			Target: op.Target{Node: seen.Node, Guest: &op.Guest{Type: seen.Type, VMID: vmid}},
		},
	})
	if err != nil {
		w.T.Fatal(err)
	}
	return w.Service.Engine.Wait(w.T.Context(), a.Nonce)
}

func TestStandingOrderSparesGuestThatWaitsForALaterDay(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guest = "/nodes/pve1/qemu/105"
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(105, "monday", "")
		w.Allow(signedop.On{VMIDs: []string{"100-9999"}}, signedop.Only{}, 50, op.GuestDestroy, op.SnapshotDelete, op.SnapshotRollback)
		w.Call(w.Gateway, "GET", guest+"/config")
		makeWait(w, 105)
		if got := pastTheGateway(w, 105, "monday"); !strings.Contains(got.Detail, "so no standing order covers this") {
			t.Errorf("the engine: got %s: %s", got.Outcome, got.Detail)
		}
		askedBecause(w, w.Call(w.Gateway, "POST", guest+"/snapshot/monday/rollback"), "waits for the day of request")
		destroy := w.Call(w.Gateway, "DELETE", guest)
		r := askedBecause(w, destroy, "waits for the day of request")
		if again := w.Call(w.Gateway, "DELETE", guest); again.Text() != destroy.Text() || !r.GuestWaits {
			t.Errorf("the retry got %+v, and guest_waits is %t; want the same task, and true", again, r.GuestWaits)
		}
		if got := w.Approved(r, destroy.Text()); got != "OK" {
			t.Errorf("after the approval, the task is %q", got)
		}
		w.WantSound()
	})
}

func TestStandingOrderSparesPartsOfGuestInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const image, content = "local:iso/user-data-300.iso", "/nodes/pve1/storage/local/content/"
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		allowAll(w)
		w.Allow(signedop.On{Storages: []string{"local"}}, signedop.Only{}, 50, op.BackupDelete)
		aMinuteAgo(w, func() {
			awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=300", "scsi0=local-lvm:1", "scsi1=local-lvm:1").Text())
		})
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=scsi1")
		addFile(w, image)
		w.Sim.AddSnapshot(300, "monday", "")
		backup, others := backUp(w, 300), backUp(w, 105)
		w.Behind.Store(0)
		makeWait(w, 300)
		volumes := len(w.Sim.Volumes())
		for _, path := range []string{
			"/nodes/pve1/qemu/300/snapshot/monday", content + backup.VolID, "/nodes/pve1/storage/local-lvm/content/" + configValue(w, 300, "unused0"),
		} {
			if r := askedBecause(w, w.Call(w.Gateway, "DELETE", path), "is in the recycle bin"); !r.GuestInBin {
				t.Errorf("%s: guest_in_bin is false", path)
			}
		}
		if len(w.Sim.Volumes()) != volumes {
			t.Errorf("got %d of %d volumes", len(w.Sim.Volumes()), volumes)
		}
		// The tool's own cloud-init image is an exception, and other guests aren't held.
		for _, id := range []string{image, others.VolID} {
			if a := w.Call(w.Gateway, "DELETE", content+id); a.Text() == "" || w.Ended(a.Text()) != "OK" || hasVolume(w, id) {
				t.Errorf("%s: got %+v, want it deleted", id, a)
			}
		}
		w.WantSound()
	})
}

// Without the wait, this needs no op at all: the tool has made the guest, which has never run.
func TestToolNeedsApprovalForUnusedDiskOfWaitingGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addPastTask(w)
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=300", "scsi0=local-lvm:1", "scsi1=local-lvm:1").Text())
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=scsi1")
		makeWait(w, 300)
		askedBecause(w, w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "delete=unused0"), "waits for the day of request")
	})
}

func TestCallFromBeforeTheWaitBecomesANewRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const snapshot = "/nodes/pve1/qemu/105/snapshot/monday"
		w := servicetest.NewWorld(t)
		w.Sim.AddSnapshot(105, "monday", "")
		first := askedBecause(w, w.Call(w.Gateway, "DELETE", snapshot), "")
		makeWait(w, 105)
		during := w.Call(w.Gateway, "DELETE", snapshot)
		if again := askedBecause(w, during, "waits for the day of request"); again.Nonce == first.Nonce {
			t.Error("the call has joined the request from before the wait")
		}
		// The keep withdraws that request, which the tool must not get as a refusal for the next hour.
		w.Keep(105)
		w.Ended(during.Text())
		askedBecause(w, w.Call(w.Gateway, "DELETE", snapshot), "was kept by bob")
	})
}

func TestApprovedRemovalOfAStorageSparesGuestThatWaitsSince(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		policy, err := os.ReadFile(w.Conf.Policy.Path)
		if err == nil {
			err = os.WriteFile(w.Conf.Policy.Path, []byte(strings.Replace(string(policy), ", undo: 14d", "", 1)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.Start()
		alice := pageOf(w, "alice")
		w.Sign(alice.asks("DELETE", "/storage/local-lvm", ""))
		makeWait(w, 911)
		alice.wantRefused("DELETE", "/storage/local-lvm", "", "target began to wait after this was requested")
	})
}

func TestGatewayRefusesToAttachDiskOfWaitingGuest(t *testing.T) {
	for name, newWorld := range map[string]func(*testing.T) *servicetest.World{
		"in the recycle bin": func(t *testing.T) *servicetest.World { t.Helper(); return servicetest.NewRecyclingWorld(t) },
		"for a later day":    func(t *testing.T) *servicetest.World { t.Helper(); return servicetest.NewWorld(t) },
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				const why = "no other guest can get its disks: keep it first (writ keep 911)"
				w := newWorld(t)
				disk, _, _ := strings.Cut(configValue(w, 911, "scsi0"), ",")
				makeWait(w, 911)
				for _, c := range [][3]string{
					{"PUT", "/nodes/pve1/qemu/105/config", "scsi3=" + disk},
					{"POST", "/nodes/pve1/qemu", "vmid=300&virtio0=" + disk},
					{"POST", "/nodes/pve1/qemu/911/move_disk", "disk=scsi0&target-disk=scsi5&target-vmid=105"},
				} {
					if a := w.Call(w.Gateway, c[0], c[1], c[2]); !strings.Contains(a.Status, why) {
						t.Errorf("%v: got %+v", c, a)
					}
				}
				if a := w.CallAs("nobody@pve!x", w.Gateway, "PUT", "/nodes/pve1/qemu/105/config",
					"scsi3="+disk); !strings.HasPrefix(a.Status, "401") {
					t.Errorf("an unknown caller got %+v", a)
				}
				w.Keep(911)
				if a := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/105/config", "scsi3="+disk); configValue(w, 105, "scsi3") == "" {
					t.Errorf("after the keep: got %+v", a)
				}
			})
		})
	}
}

// liftKeep adds a standing order for snapshots, and for more classes on the storage local, that lists a guest under kept.
func liftKeep(w *servicetest.World, guest op.Observed, signedAt time.Time, more ...op.Class) {
	w.T.Helper()
	id, err := signedop.IdentityOf(guest)
	if err != nil {
		w.T.Fatal(err)
	}
	on := signedop.On{VMIDs: []string{"100-9999"}}
	if len(more) > 0 {
		on.Storages = []string{"local"}
	}
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: servicetest.NewNonce(), Audience: w.Service.Audience, Client: "terraform@pve!tf",
		Classes: append(more, op.SnapshotDelete), On: on,
		Kept: []signedop.GuestIdentity{id}, SignedAt: signedAt.Truncate(time.Second), Limits: []signedop.Limit{{Ops: 50}},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "rotation",
	}, w.Bob)
	if err == nil {
		_, err = w.Service.StandingDesk.Add(w.T.Context(), "laptop", "", raw)
	}
	if err != nil {
		w.T.Fatalf("add the standing order: %v", err)
	}
}

// soon is a time of signing that lies after everything so far, and within the allowed skew.
func soon() time.Time { return time.Now().Add(20 * time.Second) }

// newRotatingWorld returns a world with a recycle bin, in which guest 105 has the snapshots day0 to day2.
func newRotatingWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewRecyclingWorld(t)
	for day := range 3 {
		w.Sim.AddSnapshot(105, fmt.Sprint("day", day), "")
	}
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
	return w
}

func TestStandingOrderLiftsOnlyTheKeepThatItLists(t *testing.T) {
	const howToLift = "sign a new standing order with kept: [{type: qemu, vmid: 105}]"
	for name, play := range map[string]func(*servicetest.World){
		"not listed": func(w *servicetest.World) {
			keptByPeople(w, 105)
			allowAll(w)
		},
		"signed before the keep": func(w *servicetest.World) {
			signedAt := time.Now()
			keptByPeople(w, 105)
			liftKeep(w, observeGuest(w, 105), signedAt)
		},
		"added before the keep, by a clock that is ahead": func(w *servicetest.World) {
			liftKeep(w, observeGuest(w, 105), soon())
			keptByPeople(w, 105)
		},
		"kept again": func(w *servicetest.World) {
			keptByPeople(w, 105)
			liftKeep(w, observeGuest(w, 105), soon())
			w.Keep(105)
		},
		"another guest with the VMID is listed": func(w *servicetest.World) {
			keptByPeople(w, 105)
			other := observeGuest(w, 911)
			other.VMID = 105
			liftKeep(w, other, soon())
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newRotatingWorld(t)
				play(w)
				askedBecause(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105/snapshot/day0"), howToLift)
				if got := pastTheGateway(w, 105, "day1"); !strings.Contains(got.Detail, "doesn't lift that keep") {
					t.Errorf("the engine: got %s: %s", got.Outcome, got.Detail)
				}
			})
		})
	}
}

func TestStandingOrderCoversKeptGuestThatItLists(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const snapshot = "/nodes/pve1/qemu/105/snapshot/"
		w := newRotatingWorld(t)
		backup := backUp(w, 105)
		w.Behind.Store(0)
		keptByPeople(w, 105)
		allowAll(w)
		wantAsked(w, w.Call(w.Gateway, "DELETE", snapshot+"day0"))
		liftKeep(w, observeGuest(w, 105), soon(), op.BackupDelete)
		allowAll(w) // a newer order without the list
		for _, path := range []string{snapshot + "day0", snapshot + "day1", "/nodes/pve1/storage/local/content/" + backup.VolID} {
			if a := w.Call(w.Gateway, "DELETE", path); a.Text() == "" || w.Ended(a.Text()) != "OK" {
				t.Errorf("%s: got %+v, want it deleted", path, a)
			}
		}
		// The order doesn't lift the bar for classes that it lacks, nor the hold of a new wait.
		askedBecause(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"), "")
		makeWait(w, 105)
		askedBecause(w, w.Call(w.Gateway, "DELETE", snapshot+"day2"), "is in the recycle bin")
		w.WantSound()
	})
}

func TestStandingOrderCoversKeptContainerThatItLists(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		mustAddGuest(w, pvesim.Guest{
			Kind: pvesim.LXC, VMID: 300, Name: "cache", Disks: []string{"local-lvm:1"}, MACs: []string{""}, Snapshots: []string{"day0"},
		})
		w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/300/config")
		a, alice := sitetest.Destroy105(), request.Caller{Name: "alice"}
		a.Intent.Target.Guest, a.In = &op.Guest{Type: op.LXC, VMID: 300}, time.Hour
		r, err := w.Service.Desk.Make(t.Context(), alice, a)
		if err == nil {
			_, err = w.Service.Desk.Withdraw(t.Context(), alice, r.Nonce, "the wrong one")
		}
		if err != nil {
			t.Fatal(err)
		}
		w.Allow(signedop.On{VMIDs: []string{"300"}}, signedop.Only{}, 5, op.SnapshotDelete)
		askedBecause(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/300/snapshot/day0"), "kept: [{type: lxc, vmid: 300}]")
		liftKeep(w, observeGuest(w, 300), soon())
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/300/snapshot/day0"); a.Text() == "" || w.Ended(a.Text()) != "OK" {
			t.Errorf("got %+v, want the snapshot deleted", a)
		}
		w.WantSound()
	})
}

// Without a uid, a guest with only new values would count as its own successor, which no wait holds.
func TestToolCannotGiveWaitingGuestAnotherIdentity(t *testing.T) {
	const container, machine = "/nodes/pve1/lxc/300", "/nodes/pve1/qemu/911"
	const newMAC = "net0=name%3Deth0,hwaddr%3DBC:24:11:00:00:02"
	for release, refuses := range map[string]bool{"9.2": true, "9.3": false} {
		t.Run(release, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				addPastTask(w)
				if release == "9.3" {
					upgradeHost(w)
					w.Call(w.Host, "PUT", machine+"/config", "cores=2") // which gives it a uid
				}
				w.AllowOwn(5, op.GuestDestroy)
				aMinuteAgo(w, func() { makeContainer(w, w.Gateway) })
				makeWait(w, 911)
				a := sitetest.Destroy105()
				a.Intent.Target.Guest, a.In = &op.Guest{Type: op.LXC, VMID: 300}, time.Hour
				if _, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, a); err != nil {
					t.Fatal(err)
				}
				for _, c := range []struct {
					guest, form string
					changes     bool
				}{
					{container, "hostname=ci", false},
					{machine, "smbios1=" + url.QueryEscape(configValue(w, 911, "smbios1")), false},
					{container, "delete=hostname", true},
					{container, "hostname=other&" + newMAC, true},
					{machine, "delete=smbios1", true},
					{machine, "vmgenid=1&smbios1=uuid%3D11111111-2222-3333-4444-555555555555", true},
				} {
					got := w.Call(w.Gateway, "PUT", c.guest+"/config", c.form)
					if refused := strings.Contains(got.Status, "keep it first"); refused != (refuses && c.changes) {
						t.Errorf("%s: got %+v", c.form, got)
					}
				}
				askedBecause(w, w.Call(w.Gateway, "DELETE", container), "waits for the day of request")
			})
		})
	}
}

func TestKeptBindsToUID(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const guest = "/nodes/pve1/qemu/105"
		w := newRotatingWorld(t)
		keptByPeople(w, 105)
		upgradeHost(w)
		backup := backUp(w, 105) // which gives it a uid
		w.Behind.Store(0)
		w.Call(w.Gateway, "GET", guest+"/config")
		liftKeep(w, observeGuest(w, 105), soon())
		if a := w.Call(w.Gateway, "DELETE", guest+"/snapshot/day0"); a.Text() == "" || w.Ended(a.Text()) != "OK" {
			t.Fatalf("got %+v, want the snapshot deleted", a)
		}
		// The copy has the same UUID and uid, and only another rtime.
		destroyAndRestore(w, 105, backup.VolID)
		w.Sim.AddSnapshot(105, "later", "")
		if got := pastTheGateway(w, 105, "later"); !strings.Contains(got.Detail, "doesn't lift that keep") {
			t.Errorf("for the restored copy, got %s: %s", got.Outcome, got.Detail)
		}
		w.WantSound()
	})
}

func TestWipeBecomesARequestWhileAGuestWaits(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		editPolicy(w, func(text string) string {
			return strings.Replace(text, "backup-delete]", "backup-delete, storage-wipe]", 1)
		})
		if err := w.Sim.AddDiskPool(pvesim.DiskPool{Node: "pve1", Kind: "zfs", Name: "tank", Size: 1 << 40}); err != nil {
			t.Fatal(err)
		}
		w.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Pool: "tank", Content: []string{"images"}})
		w.Start()
		const pool = "/nodes/pve1/disks/zfs/tank?cleanup-config=1"
		before := askedBecause(w, w.Call(w.Gateway, "DELETE", pool), "")
		makeWait(w, 105)
		if during := askedBecause(w, w.Call(w.Gateway, "DELETE", pool), "waits for the day of request"); during.Nonce == before.Nonce {
			t.Error("the call has joined the request from before the wait")
		}
	})
}
