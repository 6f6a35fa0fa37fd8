//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// slowly returns an executor that takes 20 seconds, and calls meanwhile before Send.
func slowly(t *testing.T, meanwhile func()) inprocess.Executor {
	return func(ctx context.Context, call inprocess.Call) (string, error) {
		<-within(t, 20*time.Second).Done()
		meanwhile()
		return inprocess.Send(ctx, call)
	}
}

func wantNoEffect(t *testing.T, r inprocess.JobResult, kind op.FailureKind, says string) {
	t.Helper()
	wantError(t, r)
	if f := r.Answer.Failure; f == nil || f.Kind != kind || f.Effect != op.EffectNone || !strings.Contains(f.Message, says) {
		t.Errorf("got %q with %+v, want %s without effect, with %q", r.Err, f, kind, says)
	}
}

const spareVolume = "local-lvm:vm-300-disk-0"

// addSpares adds a volume, a disk and a pool that no guest uses.
func (s *site) addSpares() {
	sitetest.NoError(s.t, s.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: spareVolume, Size: 1 << 30}))
	sitetest.NoError(s.t, s.Sim.AddDisk(proxmoxtest.OldDisk))
	sitetest.NoError(s.t, s.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdd", Size: 1 << 30, Serial: "S-sdd"}))
	pool := pvesim.DiskPool{Node: "pve1", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/sdd"}}
	sitetest.NoError(s.t, s.Sim.AddDiskPool(pool))
}

func (s *site) removeDB1(opened *inprocess.Service) (writ []byte) {
	c, removal := opened.Client(inprocesstest.Person), client.Removal("qemu", 101, "db-1", "retired")
	made := must(c.Request(s.t.Context(), removal))
	must(c.Sign(s.t.Context(), made, removal, s.Key))
	return must(signedop.Cosign(must(signedop.Assemble(made.Document)), s.Key))
}

func TestSlowExecutorSucceedsIfNothingChanges(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		s.addSpares()
		s.Sim.PowerGuest(100, true)
		wantExecuted(t, opened.RunJob(t.Context(), snapshot("old"), nil, slowly(t, func() {})))
		web1, old := destroy(100).Target, op.Params{Snapshot: "old"}
		for _, intent := range []op.Intent{
			{Class: op.GuestStop, Target: web1},
			{Class: op.SnapshotRollback, Target: web1, Params: old},
			{Class: op.SnapshotDelete, Target: web1, Params: old},
			{Class: op.RestoreOverwrite, Target: web1, Params: op.Params{Archive: must(s.Sim.AddBackup(100, "local")).VolID}},
			destroy(100), proxmoxtest.DeletionOf(spareVolume), proxmoxtest.WipeDisk(), proxmoxtest.WipeOf(proxmoxtest.LVMPool),
		} {
			if r := opened.RunJob(t.Context(), intent, s.Sign(intent), slowly(t, func() {})); !r.Executed {
				t.Errorf("%s: %v", intent.Class, r.Err)
			}
		}
	})
}

func TestSendNoticesChangesDuringSlowExecutor(t *testing.T) {
	attach := func(vmid int, volume string) func(*site, *inprocess.Service) {
		return func(s *site, _ *inprocess.Service) { s.Sim.EditGuest(vmid, map[string]string{"scsi1": volume}) }
	}
	for name, c := range map[string]struct {
		intent op.Intent
		change func(*site, *inprocess.Service)
		says   string
	}{
		"new disk":        {destroy(100), attach(100, "local-lvm:vm-100-disk-1"), "vm-100-disk-1"},
		"shared disk":     {destroy(100), attach(101, "local-lvm:vm-100-disk-0"), "101"},
		"attached volume": {proxmoxtest.DeletionOf(spareVolume), attach(101, spareVolume), "101"},
		"swapped disk": {proxmoxtest.WipeDisk(), func(s *site, _ *inprocess.Service) {
			other := proxmoxtest.OldDisk
			other.Serial = "ANOTHER"
			s.Sim.RemoveDisk("pve1", other.DevPath)
			sitetest.NoError(s.t, s.Sim.AddDisk(other))
		}, "ANOTHER"},
		"wipe after a removal": {proxmoxtest.WipeOf(proxmoxtest.LVMPool), func(s *site, o *inprocess.Service) { s.removeDB1(o) }, "db-1"},
		"wipe after a keep": {proxmoxtest.WipeDisk(), func(s *site, o *inprocess.Service) {
			s.removeDB1(o)
			must(o.Client(inprocesstest.Person).Keep(s.t.Context(), "qemu", 101, ""))
		}, "was kept"},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
				s.addSpares()
				r := opened.RunJob(t.Context(), c.intent, s.Sign(c.intent), slowly(t, func() { c.change(s, opened) }))
				wantNoEffect(t, r, op.KindPrecondition, c.says)
				for _, got := range s.Sim.Requests() {
					if (got.Method == http.MethodDelete && strings.Contains(got.Path, "/nodes/")) || strings.HasSuffix(got.Path, "/wipedisk") {
						t.Errorf("the host got %s %s", got.Method, got.Path)
					}
				}
			})
		})
	}
}

func TestSendComparesDisksWithAnnouncementWithoutWrit(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		detach := func() { s.Sim.EditGuest(100, map[string]string{"scsi0": ""}) }
		wantNoEffect(t, opened.RunJob(t.Context(), snapshot("nightly"), nil, slowly(t, detach)), op.KindPrecondition, "disks changed")
	})
}

func TestWritRunsAgainAfterSendHeldItBack(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		run := func(exec inprocess.Executor) inprocess.JobResult {
			return opened.RunJob(t.Context(), destroy(100), s.writ, exec)
		}
		reload := func(old, with string) {
			s.edit("policy.yaml", old, with)
			sitetest.NoError(t, opened.ReloadPolicy(t.Context()))
		}
		wantRefused(t, run(slowly(t, func() { reload("max_lifetime: 24h", "max_lifetime: 1h") })), gate.LifetimeTooLong)
		reload("max_lifetime: 1h", "max_lifetime: 24h")

		wantNoEffect(t, run(slowly(t, func() { <-within(t, time.Minute).Done() })), op.KindRejected, "401") // the token has expired

		wantNoEffect(t, run(func(ctx context.Context, call inprocess.Call) (string, error) {
			defer s.Sim.PowerGuest(100, false)
			_, _ = slowly(t, func() { s.Sim.PowerGuest(100, true) })(ctx, call)
			return "", inprocess.ErrNotSent
		}), op.KindInterrupted, "executor")

		wantNoEffect(t, run(func(ctx context.Context, call inprocess.Call) (string, error) {
			silence := must(s.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Path: "/nodes/*/qemu/100/config", Times: -1}))
			_, _ = slowly(t, func() {})(within(t, 21*time.Second), call)
			silence.Release()
			return inprocess.Send(ctx, call) // a retry gets the first error
		}), op.KindInterrupted, "while Send was checking")

		s.wantDestroys(0)
		wantExecuted(t, run(inprocess.Send))
	})
}

func TestSlowDestroyFromRecycleBinCanStillBeStopped(t *testing.T) {
	hidesError := func(ctx context.Context, call inprocess.Call) (string, error) {
		_, _ = inprocess.Send(ctx, call)
		return "", errors.New("it didn't work")
	}
	for _, c := range []struct {
		exec inprocess.Executor
		kind op.FailureKind // empty: people leave the guest alone
		says string
	}{
		{exec: inprocess.Send},
		{inprocess.Send, op.KindPrecondition, "protect"},
		{hidesError, op.KindInterrupted, "executor"},
		{func(context.Context, inprocess.Call) (string, error) { return "", errors.New("no backup") }, op.KindInterrupted, "executor"},
	} {
		unprotects := c.kind != ""
		bubbletest.Run(t, func(t *testing.T) {
			s, released := newSite(t), make(chan struct{})
			s.edit("policy.yaml", "undo: 14d", "undo: 1m")
			release := sync.OnceFunc(func() { close(released) })
			s.watchLedger(func(eventType string) {
				if eventType == bin.TypeReleased {
					release()
					<-within(t, time.Second).Done() // so that the program claims the op before the keeper does
				}
			})
			isProtected := func() bool {
				g, _ := s.Sim.Guest(101)
				return g.Protection
			}
			opened := s.open(inprocess.Options{})
			writ := s.removeDB1(opened)
			select {
			case <-released:
			case <-within(t, 10*time.Minute).Done():
				t.Fatal("the guest was not released")
			}
			r := opened.RunJob(t.Context(), destroy(101), writ, func(ctx context.Context, call inprocess.Call) (string, error) {
				<-within(t, 20*time.Second).Done()
				if !isProtected() {
					t.Error("the guest is unprotected while the executor is working")
				}
				if unprotects {
					s.Sim.EditGuest(101, map[string]string{"protection": ""})
				}
				return c.exec(ctx, call)
			})
			if unprotects {
				wantNoEffect(t, r, c.kind, c.says)
				<-within(t, 2*time.Minute).Done()
			} else {
				wantExecuted(t, r)
			}
			if _, exists := s.Sim.Guest(101); exists != unprotects {
				t.Errorf("people removed the protection: %v; the guest exists: %v", unprotects, exists)
			}
			s.wantSound(opened)
		})
	}
}

func TestConcurrentSendsLookAndSendOnce(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		wantExecuted(t, opened.RunJob(t.Context(), destroy(100), s.writ, func(ctx context.Context, call inprocess.Call) (string, error) {
			held := s.faultInDestroy(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply})
			var all sync.WaitGroup
			for range 4 {
				all.Go(func() { _, _ = slowly(t, func() {})(ctx, call) })
			}
			<-within(t, 21*time.Second).Done() // the clock advances while three of them wait
			held.Release()
			all.Wait()
			return "", nil
		}))
		s.wantDestroys(1)
	})
}

func TestConcurrentSendStopsLookingWhenExecutorReturns(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		var silence *cluster.InjectedFault
		var sending sync.WaitGroup
		r := opened.RunJob(t.Context(), destroy(100), s.writ, func(_ context.Context, call inprocess.Call) (string, error) {
			silence = must(s.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Path: "/nodes/*/qemu/100/config"}))
			sending.Go(func() { _, _ = slowly(t, func() {})(t.Context(), call) })
			<-within(t, 21*time.Second).Done()
			return "", inprocess.ErrNotSent
		})
		silence.Release()
		sending.Wait()
		wantNoEffect(t, r, op.KindInterrupted, "executor")
		s.wantDestroys(0)
	})
}
