//go:build slow || long

package service

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

const (
	fixedMAC     = "BC:24:11:00:00:05"
	addressAlarm = "next (lxc 107) has the same MAC address (" + fixedMAC + ") on vnet1"
)

// createSuccessor creates a container with the fixed MAC address on the other node, whose guests can't use local disks of pve1.
func (s *binSite) createSuccessor(bridge string) {
	s.tb.Helper()
	_, err := s.sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, Node: "pve2", VMID: 107, Name: "next", Disks: []string{"local-lvm:1"}})
	s.must(err)
	s.sim.EditGuest(107, map[string]string{"net0": "name=eth0,bridge=" + bridge + ",hwaddr=" + strings.ToLower(fixedMAC)})
}

func TestDestroyThatDeletesSuccessorsAddressNeedsWarnedApprovers(t *testing.T) {
	withDisks(t, "the successor comes during the wait", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1", "net0", "virtio="+fixedMAC+",bridge=vnet1")
		r := s.requestApproved(sitetest.Destroy105())
		s.createSuccessor("vnet1")
		s.wantOnItsDay(addressAlarm)
		if got := r.Plan.AddressWarnings(); len(got) > 0 {
			s.tb.Errorf("the first request warns: %q", got)
		}
		before, err := bin.Load(s.tb.Context(), s.service.Store, bin.GuestStream(105))
		s.must(err)

		again := s.requestApproved(sitetest.Destroy105())
		if got := again.Plan.AddressWarnings(); len(got) != 1 || !strings.HasPrefix(got[0], addressAlarm) {
			s.tb.Errorf("the second request warns: %q", got)
		}
		if !again.Wait.Since.Equal(before.Began.Since) {
			s.tb.Errorf("its days count from %s, want %s", again.Wait.Since, before.Began.Since)
		}
		s.wantOnItsDay("")
	})
	withDisks(t, "approvers see a new successor before they sign", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1", "net0", "virtio="+fixedMAC+",bridge=vnet1")
		r, err := s.service.Desk.Make(s.tb.Context(), loadCaller, sitetest.Destroy105())
		s.must(err)
		s.createSuccessor("vnet1")
		if got := s.service.Desk.Obstacles(s.tb.Context(), r); !got.Has(op.FieldAddress) || !strings.Contains(got.String(), addressAlarm) {
			s.tb.Errorf("got the obstacles %q", got)
		}
	})
	for name, bridges := range map[string][2]string{"a plain bridge": {"vmbr0", "vmbr0"}, "another VNet": {"vnet1", "vnet2"}} {
		withDisks(t, name, func(s *binSite) {
			s.createVM("scsi0", "local-lvm:1", "net0", "virtio="+fixedMAC+",bridge="+bridges[0])
			s.remove()
			s.createSuccessor(bridges[1])
			s.wantOnItsDay("")
			s.mu.Lock()
			defer s.mu.Unlock()
			readsOtherNode := s.requests["/nodes/pve2/lxc/N/pending"] > 0
			if want := bridges[0] == "vnet1"; readsOtherNode != want {
				s.tb.Errorf("the other node's guests were read: got %t, want %t", readsOtherNode, want)
			}
		})
	}
	withDisks(t, "the successor is in the recycle bin, too", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1", "net0", "virtio="+fixedMAC+",bridge=vnet1")
		s.remove()
		s.createSuccessor("vnet1")
		s.sim.EditGuest(107, map[string]string{
			"protection": "1", "description": inventory.BinLine(strings.Repeat("a", 32), op.Guest{Type: op.LXC, VMID: 107}, "2030-01-01"),
		})
		s.wantOnItsDay("")
	})
}

// The request warns of the successor, but a standing order has no approvers who read that.
func TestStandingOrderLeavesDestroyOfSuccessorsAddressToPeople(t *testing.T) {
	t.Parallel()
	s := newCISite(t, 3)
	s.inBubble(t, func(t *testing.T) {
		for _, vmid := range []int{firstInBin, firstInBin + 1} {
			s.sim.EditGuest(vmid, map[string]string{"net0": "virtio=" + fixedMAC + ",bridge=vnet1"})
		}
		s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
		s.must(ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}.remove(t.Context(), firstInBin))
		s.wantWaiting(1)
		sleep(ciUndo + time.Minute)
		if g := s.loadWait(firstInBin); g.State != bin.StateStranded ||
			!strings.Contains(g.Reason, "has the same MAC address") {
			t.Errorf("the guest is %s (%s), want it stranded", g.State, g.Reason)
		}
	})
}
