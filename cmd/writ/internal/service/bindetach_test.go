//go:build slow || long

package service

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func (s *binSite) removeWorker() {
	s.tb.Helper()
	s.must(s.sim.AddVolume(sitetest.Claimed("a")))
	s.createVM("scsi0", "local-lvm:1", "scsi1", sitetest.Claimed("a").VolID)
	s.remove()
}

// detach lets writ lift the protection, and runs a function in place of the caller's call.
func (s *binSite) detach(ctx context.Context, typ op.GuestType, drive string, call func()) (bool, error) {
	return s.service.Desk.Detach(ctx, keeper.Detach{
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: typ, VMID: 105}}, Drives: []string{drive}, By: "csi",
		Send: func(string, func(bool)) { call() },
	})
}

func (s *binSite) mustDetach(call func()) {
	s.tb.Helper()
	if sent, err := s.detach(s.tb.Context(), op.QEMU, "scsi1", call); !sent || err != nil {
		s.tb.Fatalf("got %t, %v; want the call sent", sent, err)
	}
}

func (s *binSite) unlink() { s.call("PUT", onPVE1+"/unlink", "idlist", "scsi1") }

func (s *binSite) wantProtection(want bool) {
	s.tb.Helper()
	if g, _ := s.sim.Guest(105); g.Protection != want {
		s.tb.Fatalf("protected: got %t, want %t", g.Protection, want)
	}
}

func (s *binSite) inject(f cluster.Fault) *cluster.InjectedFault {
	s.tb.Helper()
	injected, err := s.sim.Inject(f)
	s.must(err)
	return injected
}

// crashedDetach records that a detach has begun, as a process that then crashes does.
func (s *binSite) crashedDetach() {
	s.tb.Helper()
	g := s.loadWait(105)
	plan, err := s.service.Host.PlanDetach(s.tb.Context(), g.Order.Target, []string{"scsi1"})
	s.must(err)
	began := g.BeginDetach("csi", plan)
	began.Header = g.Began.Header
	began.At = clock.System{}.Now().UTC()
	_, err = bin.Append(s.tb.Context(), s.service.Store, clock.System{}, g, began)
	s.must(err)
}

func TestWaitGoesOnAfterDetach(t *testing.T) {
	withDisks(t, "a machine", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(s.unlink)
		s.wantProtection(true)
		s.wantOnItsDay("")
		if !slices.ContainsFunc(s.sim.Volumes(), func(v pvesim.Volume) bool { return v.VolID == sitetest.Claimed("a").VolID }) {
			s.tb.Error("the volume went with the guest")
		}
	})
	withDisks(t, "the only drive in the boot order", func(s *binSite) {
		s.must(s.sim.AddVolume(sitetest.Claimed("a")))
		s.createVM("scsi0", "local-lvm:1", "scsi1", sitetest.Claimed("a").VolID, "boot", "order=scsi1")
		s.remove()
		s.mustDetach(s.unlink)
		s.wantOnItsDay("")
	})
	withDisks(t, "a container", func(s *binSite) {
		s.must(s.sim.AddVolume(sitetest.Claimed("a")))
		_, err := s.sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 105, Name: "ct", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		s.must(err)
		s.sim.EditGuest(105, map[string]string{"mp0": sitetest.Claimed("a").VolID + ",mp=/srv,size=1G"})
		spec := sitetest.Destroy105()
		spec.Intent.Target.Guest.Type = op.LXC
		s.requestApproved(spec)
		_, err = s.detach(s.tb.Context(), op.LXC, "mp0", func() { s.call("PUT", "/nodes/pve1/lxc/105/config", "delete", "mp0") })
		s.must(err)
		s.wantOnItsDay("")
	})
	withDisks(t, "the host refuses the call", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(func() {})
		s.wantProtection(true)
		s.wantOnItsDay("")
	})
	withDisks(t, "the day comes during the call", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(func() {
			s.pass(diskUndo + 10*time.Second)
			s.wantState(bin.GuestStream(105), bin.StateWaiting, "")
			s.unlink()
		})
		s.wantOnItsDay("")
	})
	withDisks(t, "the protection can't be set for a while", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(func() {
			s.unlink()
			s.inject(cluster.Fault{Kind: cluster.FaultAnswer, Method: "PUT", Path: onPVE1 + "/config", Status: 500, Times: 6})
		})
		s.wantProtection(false)
		s.wantOnItsDay("")
	})
	withDisks(t, "the lift arrives late", func(s *binSite) {
		s.removeWorker()
		s.inject(cluster.Fault{
			Kind: cluster.FaultHold, Method: "PUT", Path: onPVE1 + "/config", Point: cluster.PointArrival, ClientGone: true, Delay: 5 * time.Second,
		})
		if sent, err := s.detach(s.tb.Context(), op.QEMU, "scsi1", s.unlink); sent || err == nil {
			s.tb.Fatalf("got %t, %v; want an error", sent, err)
		}
		s.pass(time.Minute)
		s.wantOnItsDay("")
	})
	for name, lost := range map[string]map[string]string{
		"a crash before the call": {"protection": ""}, "a crash after the call": {"protection": "", "scsi1": ""},
	} {
		withDisks(t, name, func(s *binSite) {
			s.removeWorker()
			s.crashedDetach()
			s.sim.EditGuest(105, lost)
			s.wantProtection(false)
			s.check()
			s.wantProtection(true)
			s.pass(time.Minute)
			s.wantOnItsDay("")
		})
	}
}

func TestOtherChangesDuringDetachStillCount(t *testing.T) {
	withDisks(t, "another option", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(func() { s.call("PUT", onPVE1+"/config", "delete", "scsi1", "cores", "3") })
		s.wantProtection(true)
		s.wantOnItsDay("its configuration has changed")
	})
	withDisks(t, "an earlier change", func(s *binSite) {
		s.removeWorker()
		s.sim.EditGuest(105, map[string]string{"cores": "3"})
		s.mustDetach(s.unlink)
		s.wantOnItsDay("its configuration has changed")
	})
	withDisks(t, "a stranded guest", func(s *binSite) {
		s.removeWorker()
		s.sim.EditGuest(105, map[string]string{"cores": "3"})
		s.check()
		s.mustDetach(s.unlink)
		s.wantProtection(true)
		s.wantOnItsDay("its configuration has changed")
	})
	for name, use := range map[string]func(*binSite){
		"people turn the protection off": func(s *binSite) { s.call("PUT", onPVE1+"/config", "protection", "0") },
		"people start it":                func(s *binSite) { s.call("POST", onPVE1+"/status/start") },
		"people start and stop it": func(s *binSite) {
			s.call("POST", onPVE1+"/status/start")
			s.call("POST", onPVE1+"/status/stop")
		},
	} {
		withDisks(t, name, func(s *binSite) {
			s.removeWorker()
			s.mustDetach(func() { use(s) })
			s.pass(10 * time.Second)
			s.wantState(bin.GuestStream(105), bin.StateKept, "")
			s.wantProtection(false)
		})
	}
	withDisks(t, "people remove the protection right before writ", func(s *binSite) {
		s.removeWorker()
		s.inject(cluster.Fault{Kind: cluster.FaultHold, Method: "PUT", Path: onPVE1 + "/config", Point: cluster.PointArrival, Delay: 4 * time.Second})
		var person sync.WaitGroup
		person.Go(func() {
			s.pass(time.Second)
			s.call("PUT", onPVE1+"/config", "delete", "protection")
		})
		if sent, _ := s.detach(s.tb.Context(), op.QEMU, "scsi1", s.unlink); sent {
			s.tb.Error("the call was sent")
		}
		person.Wait()
		s.pass(10 * time.Second)
		s.wantState(bin.GuestStream(105), bin.StateKept, "")
	})
}

// loseDestroy lets the request of the guest's destroy get lost, as after a crash right before it, and waits for the fence.
func (s *binSite) loseDestroy() op.Op {
	s.tb.Helper()
	s.inject(cluster.Fault{Kind: cluster.FaultCut, Method: "DELETE", Path: onPVE1})
	for range 600 {
		s.pass(time.Second)
		o, err := journal.LoadOp(s.tb.Context(), s.service.Store, s.service.Store.LedgerID(), s.loadWait(105).Request)
		s.must(err)
		if o.FenceStands() {
			return o
		}
	}
	s.tb.Fatal("no fence was raised")
	return op.Op{}
}

func TestDetachNeverLiftsFence(t *testing.T) {
	for name, void := range map[string]bool{"the fence stands": false, "its op was voided": true} {
		withDisks(t, name, func(s *binSite) {
			s.removeWorker()
			o := s.loseDestroy()
			if void {
				s.service.Engine.Void(s.tb.Context(), o.Nonce, op.No{By: "(gate)", Reason: "a test"})
			}
			s.pass(10 * time.Second)
			sent, err := s.detach(s.tb.Context(), op.QEMU, "scsi1", func() {})
			if sent || err == nil || !strings.Contains(err.Error(), "stays protected") {
				s.tb.Errorf("got %t, %v; want the protection to stay", sent, err)
			}
		})
	}
}

// The attempt has removed the protection, and the host doesn't show whether a person wanted that too.
func TestLostDestroyStrandsGuestInRecycleBin(t *testing.T) {
	withDisks(t, "after the fence", func(s *binSite) {
		s.removeWorker()
		s.loseDestroy()

		for _, pause := range []time.Duration{10 * time.Second, 15 * time.Minute} {
			s.pass(pause)
			s.wantState(bin.GuestStream(105), bin.StateStranded, bin.HiddenKeep)
			s.wantProtection(true)
		}
	})
}
