//go:build slow || long

package service

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// A guest with the first VMID waits in the recycle bin, and one with the second outside it.
const (
	recycledVMID = 209
	plainVMID    = 1000
	shortWait    = 5 * time.Minute
)

// onShortWaitSite runs a test in simulated time, on release 9.2 and with a recycle bin of shortWait.
func onShortWaitSite(t *testing.T, test func(t *testing.T, s *binSite)) {
	t.Helper()
	t.Parallel()
	s, now := newBinSite(t), time.Now()
	policy, err := os.ReadFile(s.conf.Policy.Path)
	s.must(err)
	rules := "undo: 5m}\n      - {classes: [guest-destroy], on: {vmids: [1000]}}"
	s.must(os.WriteFile(s.conf.Policy.Path, []byte(strings.Replace(string(policy), "undo: 14d}", rules, 1)), 0o600))
	synctest.Test(t, func(t *testing.T) {
		sleep(time.Until(now.Add(time.Minute))) // the ledger was made by the real clock
		s.tb, s.guests = t, 0
		s.startInBubble()
		test(t, s)
		report, err := audit.Verify(t.Context(), audit.NewStoreReader(s.service.Store), audit.Options{})
		if err != nil || !report.Sound {
			t.Errorf("the audit: got findings %+v and %v", report.Findings, err)
		}
	})
}

// addOldGuest makes a guest with notes and snapshots, which all count for its digest.
func (s *binSite) addOldGuest(kind pvesim.Kind, vmid int) {
	_, err := s.sim.AddGuest(pvesim.Guest{
		Kind: kind, VMID: vmid, Name: "old", Disks: []string{"local-lvm:1"}, MACs: []string{"BC:24:11:00:00:01"},
		Description: "Owner: Jörg\n\n100% unused", Snapshots: []string{"second", "first"},
	})
	s.must(err)
	sleep(time.Minute)
}

// orderDestroy requests and approves a destroy.
func (s *binSite) orderDestroy(kind pvesim.Kind, vmid int) request.Request {
	spec := sitetest.Destroy105()
	spec.Intent.Target.Guest = &op.Guest{Type: op.GuestType(kind), VMID: vmid}
	if vmid == plainVMID {
		spec.In = shortWait
	}
	r, err := s.service.Desk.Make(s.tb.Context(), request.Caller{Name: "bob"}, spec)
	s.must(err)
	return sitetest.Sign(s.tb, s.service.Desk, faultSigner(), r)
}

// backUp makes a backup, whose lock is a write to the guest's configuration.
func (s *binSite) backUp(vmid int) {
	_, err := s.sim.AddBackup(vmid, "local")
	s.must(err)
}

// afterItsDay lets the wait end, and returns the request and whether its VMID is still in use.
func (s *binSite) afterItsDay(r request.Request, vmid int) (now request.Request, there bool) {
	sleep(3 * shortWait)
	now, err := s.service.Desk.Get(s.tb.Context(), request.Caller{Name: "test", ReadsAll: true}, r.Nonce)
	s.must(err)
	_, there = s.sim.Guest(vmid)
	return now, there
}

func TestWaitingGuestSurvivesItsFirstUID(t *testing.T) {
	t.Parallel()
	// Each story returns the request. It upgrades the host and writes to the guest before or after that.
	stories := map[string]func(s *binSite, order func() request.Request) request.Request{
		"requested after the upgrade": func(s *binSite, order func() request.Request) request.Request {
			s.must(s.sim.Upgrade("9.3"))
			return order()
		},
		"requested before the upgrade": func(s *binSite, order func() request.Request) request.Request {
			r := order()
			s.must(s.sim.Upgrade("9.3"))
			return r
		},
	}
	for name, story := range stories {
		for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
			for _, vmid := range []int{recycledVMID, plainVMID} {
				t.Run(fmt.Sprint(name, " ", kind, " ", vmid), func(t *testing.T) {
					onShortWaitSite(t, func(t *testing.T, s *binSite) {
						s.addOldGuest(kind, vmid)
						r := story(s, func() request.Request { return s.orderDestroy(kind, vmid) })
						s.backUp(vmid)
						if now, there := s.afterItsDay(r, vmid); there {
							t.Errorf("the guest still exists: %+v", now.Wait)
						}
					})
				})
			}
		}
	}
}

func TestChangeThatComesWithFirstUIDStrandsGuest(t *testing.T) {
	onShortWaitSite(t, func(t *testing.T, s *binSite) {
		s.addOldGuest(pvesim.LXC, recycledVMID)
		r := s.orderDestroy(pvesim.LXC, recycledVMID)
		s.must(s.sim.Upgrade("9.3"))
		s.sim.EditGuest(recycledVMID, map[string]string{"memory": "1024"})
		if now, there := s.afterItsDay(r, recycledVMID); !there || now.Wait.State != bin.StateStranded {
			t.Errorf("the guest exists: %t; want it stranded: %+v", there, now.Wait)
		}
	})
}

func TestWaitingContainerIsOnlyStrandedIfItsVariablesChange(t *testing.T) {
	t.Parallel()
	for name, after := range map[string]string{"untouched": "KEY=hunter2", "changed": "KEY=hunter3"} {
		t.Run(name, func(t *testing.T) {
			onShortWaitSite(t, func(t *testing.T, s *binSite) {
				s.addOldGuest(pvesim.LXC, recycledVMID)
				s.sim.EditGuest(recycledVMID, map[string]string{"env": "KEY=hunter2"})
				r := s.orderDestroy(pvesim.LXC, recycledVMID)

				s.must(s.sim.Upgrade("9.3"))
				s.sim.EditGuest(recycledVMID, map[string]string{"env": after})
				if now, there := s.afterItsDay(r, recycledVMID); there != (name == "changed") {
					t.Errorf("the guest exists: %t: %+v", there, now.Wait)
				}

				for e, err := range s.service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
					s.must(err)
					if strings.Contains(string(e.Data), "hunter") {
						t.Errorf("%s has a variable's value", e.Type)
					}
				}
			})
		})
	}
}

func TestRecreatedContainerIsNotTheOneThatWaits(t *testing.T) {
	onShortWaitSite(t, func(t *testing.T, s *binSite) {
		s.must(s.sim.Upgrade("9.3"))
		s.addOldGuest(pvesim.LXC, recycledVMID)
		old, _ := s.sim.Guest(recycledVMID)
		r := s.orderDestroy(pvesim.LXC, recycledVMID)
		s.sim.DestroyGuest(recycledVMID)
		// Even its creation time is the same, as for two clones of one template.
		_, err := s.sim.AddGuest(pvesim.Guest{
			Kind: pvesim.LXC, VMID: recycledVMID, Name: old.Name, Disks: []string{"local-lvm:1"}, MACs: old.MACs, Created: old.Created,
		})
		s.must(err)
		if now, there := s.afterItsDay(r, recycledVMID); !there || now.Wait.State != bin.StateGone {
			t.Errorf("the new container exists: %t; want the old one's wait ended because it is gone: %+v", there, now.Wait)
		}
	})
}

func TestDestroyEndsIfHostForbidsTheFreeVMID(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"enforce=1,unique=1", "enforce=1,lower=5000", "enforce=1,upper=200"} {
		t.Run(rule, func(t *testing.T) {
			onShortWaitSite(t, func(t *testing.T, s *binSite) {
				s.must(s.sim.Upgrade("9.3"))
				s.addOldGuest(pvesim.QEMU, recycledVMID)
				s.sim.SetOption("next-id", rule)
				r := s.orderDestroy(pvesim.QEMU, recycledVMID)
				if now, there := s.afterItsDay(r, recycledVMID); there || now.Wait.State != bin.StateGone {
					t.Errorf("the guest exists: %t; want its wait ended: %+v", there, now.Wait)
				}
			})
		})
	}
}
