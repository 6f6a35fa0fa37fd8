package proxmox_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A serverRig is a node with the backup server "pbs", in a bubble. Guest 107 has one backup there.
type serverRig struct {
	*proxmoxtest.Rig

	archive string
	lists   atomic.Int64 // that have ended, of storages whose names begin with pbs
}

func withBackupServer(t *testing.T, test func(t *testing.T, r *serverRig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		clocktest.Pass(26 * 365 * 24 * time.Hour) // a bubble begins in 2000, which writ rejects as a node's time
		r := &serverRig{Rig: &proxmoxtest.Rig{T: t}}
		sim, err := pvesim.New(pvesim.Options{Nodes: []string{"pve1"}})
		r.must(err)
		t.Cleanup(sim.Close)
		server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:8006", Plain: true, Within: true})
		r.must(err)
		t.Cleanup(func() { _ = server.Close() })

		sim.AddUser("svc@pve", "")
		sim.Grant("/", "svc@pve", "Administrator", true)
		_, err = sim.AddToken(proxmoxtest.Token, pvesim.Token{Secret: proxmoxtest.Secret})
		r.must(err)

		count := func(_ context.Context, _, path string, _ time.Time, _ int, _ error) {
			if strings.Contains(path, "/storage/pbs") {
				r.lists.Add(1)
			}
		}
		r.Sim, r.Host = sim, proxmoxtest.NewHost(t, proxmox.Config{BaseURL: server.URL, Dial: server.Dial, Observe: count})
		r.addServer("pbs", "vault", "aa")
		r.archive = r.backedUpGuest(107)
		test(t, r)
	})
}

func (r *serverRig) must(err error) {
	r.T.Helper()
	if err != nil {
		r.T.Fatal(err)
	}
}

// addServer adds a storage. Those with the same fingerprint show the same datastore.
func (r *serverRig) addServer(name, address, fingerprint string) {
	r.Sim.AddStorage(pvesim.Storage{
		ID: name, Type: "pbs", Server: address, On: fingerprint, Shared: true, Content: []string{"backup"},
		Options: map[string]string{"fingerprint": fingerprint, "datastore": fingerprint},
	})
}

func (r *serverRig) set(condition storage.BackupServer, names ...string) {
	for _, name := range names {
		r.Sim.EditStorage(name, func(s *pvesim.Storage) { s.BackupServer = condition })
	}
}

func (r *serverRig) backUp(vmid int, to string) string {
	backup, err := r.Sim.AddBackup(vmid, to)
	r.must(err)
	return backup.VolID
}

func (r *serverRig) backedUpGuest(vmid int) (archive string) {
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID = vmid })
	return r.backUp(vmid, "pbs")
}

// planWithin makes a plan as the service does, and checks how long that takes.
func (r *serverRig) planWithin(limit time.Duration, in op.Intent) op.Plan {
	r.T.Helper()
	began := time.Now()
	p, err := r.Host.Plan(r.Host.ReadOnce(r.T.Context()), in)
	if took := time.Since(began); err != nil || took > limit {
		r.T.Errorf("plan of %s: got error %v after %s, want a plan within %s", in.Class, err, took, limit)
	}
	return p
}

func (r *serverRig) wantLists(want int64) {
	r.T.Helper()
	if got := r.lists.Load(); got != want {
		r.T.Errorf("got %d lists of the backup server, want %d", got, want)
	}
}

func showsBackup(p op.Plan, volid string) bool {
	return strings.Contains(proxmoxtest.Remains(p, volid), "of this guest")
}

func atOnce(n int, do func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

func TestHangingDatastoreHoldsOneWorker(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addServer("pbs-admin", "vault", "aa")
		r.addServer("pbs-by-address", "192.0.2.9", "aa")
		r.addServer("offsite", "far", "bb")
		local, offsite := r.backUp(107, "local"), r.backUp(107, "offsite")
		r.set(storage.BackupServer{Hanging: true}, "pbs", "pbs-admin", "pbs-by-address")

		atOnce(3, func(int) {
			p := r.planWithin(16*time.Second, proxmoxtest.OfVM)
			if !slices.ContainsFunc(p.Unknown, op.PlanGap.AboutBackups) || !showsBackup(p, local) || !showsBackup(p, offsite) {
				t.Errorf("got\n%s\nwant that only the hanging server's backups are unknown", proxmoxtest.FormatPlan(p))
			}
		})

		clocktest.Pass(100 * time.Second)
		r.planWithin(0, proxmoxtest.OfVM)
		found, err := r.Host.FindBackup(t.Context(), host.BackupQuery{Target: proxmoxtest.OfVM.Target})
		if err == nil || r.Host.HasNoBackups(t.Context(), "pbs", []int{108}) {
			t.Errorf("got %+v and error %v, want that no backup counts as absent", found, err)
		}
		r.wantLists(1)

		r.set(storage.BackupServer{}, "pbs", "pbs-admin", "pbs-by-address")
		clocktest.Pass(15 * time.Second)
		if p := r.planWithin(0, proxmoxtest.OfVM); len(p.Unknown) > 0 {
			t.Errorf("after two minutes, got the gaps %v", p.Unknown)
		}
	})
}

func TestAbandonedReadKeepsItsWorkerUntilItIsAnswered(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.set(storage.BackupServer{PerBackup: 5 * time.Second}, "pbs")
		began := time.Now()
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, abandoned := r.Host.ReadVolume(brief, "pve1", r.archive)

		_, _, err := r.Host.ReadVolume(t.Context(), "pve1", r.archive)
		if took := time.Since(began); abandoned == nil || err != nil || took != 10*time.Second {
			t.Errorf("got the errors %v and %v after %s, want the second list right after the first", abandoned, err, took)
		}
	})
}

func TestBrokenConnectionDoesNotHideBackupsForMinutes(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/*/storage/pbs/content", Status: 596, Reason: "Broken pipe"})
		for _, want := range []bool{false, true} {
			if got := showsBackup(r.planWithin(0, proxmoxtest.OfVM), r.archive); got != want {
				t.Errorf("the plan shows the backup: got %t, want %t", got, want)
			}
		}
	})
}

func TestRestorePassesHangingReads(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addServer("pbs-broken", "vault", "bb")
		r.set(storage.BackupServer{Hanging: true}, "pbs-broken")

		for _, archive := range []string{r.archive, r.archive, r.backUp(107, "local")} {
			p := r.planWithin(2*time.Second, proxmoxtest.RestoreOf(pvesim.QEMU, archive))
			if !showsBackup(p, archive) || len(p.Obstacles) > 0 {
				t.Errorf("got\n%s\nwant a restore of %s", proxmoxtest.FormatPlan(p), archive)
			}
		}
	})
}

func TestRestoresHoldOneMoreWorker(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.set(storage.BackupServer{Hanging: true}, "pbs")
		r.planWithin(16*time.Second, proxmoxtest.OfVM)

		atOnce(3, func(int) { _, _ = r.Host.Plan(t.Context(), proxmoxtest.RestoreOf(pvesim.QEMU, r.archive)) })
		r.wantLists(2)
	})
}

func TestOpListsOnlyItsVMID(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.backedUpGuest(108)
		r.set(storage.BackupServer{PerBackup: time.Second}, "pbs")

		r.planWithin(time.Second, proxmoxtest.OfVM)
		r.planWithin(time.Second, proxmoxtest.RestoreOf(pvesim.QEMU, r.archive))
		r.planWithin(time.Second, proxmoxtest.BackupDeletionOf(r.archive))
		rows, err := r.Host.BackupsLike(t.Context(), "pve1", "pbs", 107)
		if len(rows) != 1 {
			t.Errorf("got %d backups and error %v, want the guest's own", len(rows), err)
		}

		r.lists.Store(0)
		times, _ := r.Host.BackupTimes(t.Context(), "pbs", []int{107, 108})
		if len(times) != 2 {
			t.Errorf("got the times %v, want those of both guests", times)
		}
		r.wantLists(1)
	})
}

func TestLargeBatchShowsEachGuestsBackups(t *testing.T) {
	slowtest.OnlyInCI(t)
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		var archives []string
		for i := range 100 {
			archives = append(archives, r.backedUpGuest(200+i))
		}
		r.set(storage.BackupServer{PerBackup: 300 * time.Millisecond}, "pbs")

		atOnce(len(archives), func(i int) {
			p := r.planWithin(time.Minute, op.Intent{Class: op.GuestDestroy, Target: proxmoxtest.Target(op.QEMU, 200+i)})
			if proxmoxtest.Remains(p, archives[i]) == "" {
				t.Errorf("the plan lacks %s, and has the gaps %v", archives[i], p.Unknown)
			}
		})
	})
}

func TestServerThatIsOffDelaysOnlyItsOwnList(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.set(storage.BackupServer{Silent: true}, "pbs")
		in := proxmoxtest.OfVM
		in.Params.DestroyUnreferencedDisks = new(true)

		atOnce(4, func(int) {
			if gaps := fmt.Sprint(r.planWithin(7*time.Second, in).Unknown); !strings.Contains(gaps, "Can't connect") {
				t.Errorf("got the gaps %s, want the host's reason", gaps)
			}
		})
	})
}

func TestStorageWithoutContentForDisksHasAState(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		for _, off := range []bool{false, true} {
			r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Content: []string{"iso"}, Offline: off})
			active, err := r.Host.IsStorageActive(t.Context(), "pve1", "nas")
			if err != nil || active == off {
				t.Errorf("offline %t: got active %t and error %v", off, active, err)
			}
		}
	})
}

func TestShelfNeedsNoRightToPrune(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.PruneBackups, s.BackupServer.NoPrune = "keep-last=1", true })
		shelf, err := r.Host.Shelf(t.Context(), "pve1", "pbs", 107)
		if err != nil || len(shelf.Backups) != 1 {
			t.Errorf("got %+v and error %v, want one backup", shelf, err)
		}
	})
}

func TestDeletedBackupRemainsOnlyAsARealCopy(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addServer("pbs-admin", "vault", "aa")
		r.addServer("pbs-by-address", "192.0.2.9", "aa")
		r.addServer("offsite", "far", "bb")
		synced := strings.Replace(r.archive, "pbs:", "offsite:", 1)
		r.must(r.Sim.AddVolume(pvesim.Volume{VolID: synced, Node: "pve1", VMID: 107, Size: 1 << 30, Content: "backup"}))

		p := r.planWithin(0, proxmoxtest.BackupDeletionOf(r.archive))
		if len(p.Remains) != 1 || p.Remains[0].Name != synced {
			t.Errorf("got %+v, want that only %s remains", p.Remains, synced)
		}
	})
}

func TestBackupsShowAgainOnceServerHasRecovered(t *testing.T) {
	for name, trouble := range map[string]storage.BackupServer{"off": {Silent: true}, "slow": {PerBackup: 20 * time.Second}} {
		withBackupServer(t, func(t *testing.T, r *serverRig) {
			r.set(trouble, "pbs")
			_, _, _ = r.Host.ReadVolume(t.Context(), "pve1", r.archive)

			r.set(storage.BackupServer{}, "pbs")
			if p := r.planWithin(0, proxmoxtest.OfVM); !showsBackup(p, r.archive) {
				t.Errorf("after the server was %s, got the gaps %v", name, p.Unknown)
			}
		})
	}
}

func TestRetriesOfHangingRestoreLeaveOtherDatastoresAlone(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addServer("copy", "vault", "bb")
		copied := r.backUp(107, "copy")
		r.set(storage.BackupServer{Hanging: true}, "pbs")
		restore := func(archive string) error {
			_, err := r.Host.Plan(t.Context(), proxmoxtest.RestoreOf(pvesim.QEMU, archive))
			return err
		}

		_ = restore(r.archive)
		if got := fmt.Sprint(restore(copied)); !strings.Contains(got, "storage pbs") || !strings.Contains(got, "free VMID") {
			t.Errorf("got %s, want the hanging storage and the way around it", got)
		}

		for retry := range 10 {
			clocktest.Pass(100 * time.Second)
			_ = restore(r.archive)

			r.must(restore(copied))
			if _, _, err := r.Host.ReadVolume(t.Context(), "pve1", copied); err != nil {
				t.Fatalf("after retry %d: %v", retry, err)
			}
		}
	})
}

func TestQueueAtBackupServerSkipsNoCheck(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.Sim.EditStorage("local-lvm", func(s *pvesim.Storage) { s.Disabled = true })
		r.set(storage.BackupServer{PerRead: 5 * time.Second}, "pbs")

		atOnce(6, func(int) {
			if why := r.whyNoRestoreOnto(""); !strings.Contains(why, "storage local-lvm is disabled") {
				t.Errorf("got %q, want a refusal of the destination in the backup", why)
			}
		})
	})
}
