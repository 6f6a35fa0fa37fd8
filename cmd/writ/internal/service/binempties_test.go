//go:build slow || long

package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const diskOf105 = "local-lvm:vm-105-disk-0"

// wantAttention checks what status says about the recycle bin and its leftovers. Empty means that all is well.
func (s *binSite) wantAttention(want string) {
	s.tb.Helper()
	l := look{service: s.service, now: time.Now(), askHost: true}
	guests, err := l.bin(s.tb.Context())
	s.must(err)
	orders, err := l.requests(s.tb.Context())
	s.must(err)
	guests = append(guests, orders...)
	disks, err := l.leftovers(s.tb.Context())
	s.must(err)
	if got := fmt.Sprint(guests, disks); !strings.Contains(got, want) || (want == "" && len(guests)+len(disks) > 0) {
		s.tb.Fatalf("status lists %s, want %q", got, want)
	}
}

func (s *binSite) keep(typ op.GuestType, vmid int) request.Request {
	s.tb.Helper()
	r, err := s.service.Desk.Keep(s.tb.Context(), request.Caller{Name: "bob", Voids: true}, op.Guest{Type: typ, VMID: vmid}, "needed")
	s.must(err)
	return r
}

func TestGuestWaitsForItsStorageAndGoesWithinAMinute(t *testing.T) {
	for _, cause := range []string{"is disabled", "is not active"} {
		for _, away := range []time.Duration{31 * time.Second, 5 * time.Minute} {
			withDisks(t, fmt.Sprint(cause, " for ", away), func(s *binSite) {
				s.createVM("scsi0", "local-lvm:1")
				s.remove()
				s.sim.EditStorage("local-lvm", func(st *pvesim.Storage) {
					st.Disabled = cause == "is disabled"
					st.Offline = !st.Disabled
				})
				s.pass(away)
				s.wantAttention(cause)
				s.wantAttention("writ checks again by ")
				s.sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Disabled, st.Offline = false, false })
				s.pass(time.Minute)
				s.wantState(bin.GuestStream(105), bin.StateGone, "")
				s.wantAttention("")
			})
		}
	}
}

func TestDestroyIsRetriedIfTheHostRefusesToLiftTheProtection(t *testing.T) {
	withDisks(t, "twice", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		s.inject(cluster.Fault{Kind: "answer", Status: 500, Reason: "unable to write", Method: "PUT", Path: onPVE1 + "/config", Times: 2})
		s.pass(diskUndo + 5*time.Second)
		s.wantProtection(true)
		s.wantOnItsDay("")
	})
}

func TestApproversCanAgreeToLeaveADiskBehind(t *testing.T) {
	withDisks(t, "with a new request", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		s.sim.EditStorage("local-lvm", func(st *pvesim.Storage) { st.Disabled = true })
		s.pass(time.Minute)
		s.wantAttention("would stay behind")
		s.remove()
		s.wantOnItsDay("")
		s.wantAttention(diskOf105) // although its storage can't be listed
	})
}

func TestLeftoverIsListedUntilItIsGoneOrDismissed(t *testing.T) {
	for name, end := range map[string]func(*binSite){
		"deleted": func(s *binSite) { s.sim.DropVolume("pve1", diskOf105) },
		"deleted, and its name reused": func(s *binSite) {
			s.sim.DropVolume("pve1", diskOf105)
			s.createVM("scsi0", "local-lvm:1")
		},
		"dismissed": func(s *binSite) {
			_, err := s.service.leftovers().Dismiss(s.tb.Context(), "bob", diskOf105)
			s.must(err)
		},
	} {
		withDisks(t, name, func(s *binSite) {
			s.createVM("scsi0", "local-lvm:1")
			s.remove()
			s.inject(cluster.Fault{Kind: cluster.VolumeBusy, Volume: diskOf105, Times: -1})
			s.wantOnItsDay("")
			s.wantAttention(diskOf105 + " behind on node pve1")
			end(s)
			s.wantAttention("")
		})
	}
}

func TestStatusListsGuestWhoseProtectionIsLifted(t *testing.T) {
	withDisks(t, "the host refuses to set it again", func(s *binSite) {
		s.removeWorker()
		s.mustDetach(func() {
			g := s.loadWait(105)
			if seen, err := s.service.Host.ReadGuest(s.tb.Context(), g.Order.Target); err != nil || g.KeepPending(seen, false) {
				s.tb.Errorf("the detach counts as a keep, or: %v", err)
			}
			s.inject(cluster.Fault{Kind: "answer", Status: 500, Reason: "unable to write", Method: "PUT", Path: onPVE1 + "/config", Times: -1})
		})
		s.wantProtection(false)
		s.wantAttention("may be unprotected")
	})
}

func TestStatusNoticesProtectionRemovedOnTheHost(t *testing.T) {
	withDisks(t, "before the daily check", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		s.sim.EditGuest(105, map[string]string{"protection": "0"})
		s.wantAttention("")
		s.wantState(bin.GuestStream(105), bin.StateKept, "in use again")
	})
}

func TestStatusChecksProtectionOfFullBinOnceAMinute(t *testing.T) {
	withDisks(t, "300 guests", func(s *binSite) {
		s.createVM("scsi0", "local-lvm:1")
		s.remove()
		guests, _, err := s.service.Desk.ListBin(s.tb.Context(), request.Caller{Name: "status", ReadsAll: true})
		s.must(err)
		stranded := request.Recycled{Request: request.Request{
			Status: &request.Status{Phase: request.PhaseStranded, Guest: bin.StateStranded}, Wait: &keeper.Wait{State: bin.StateStranded},
		}}
		guests = append(guests, slices.Repeat([]request.Recycled{stranded}, 299)...)
		began := time.Now()
		checkAfter := func(d time.Duration) {
			look{service: s.service, now: began.Add(d), askHost: true}.unprotected(s.tb.Context(), guests)
		}
		checkAfter(0)
		s.sim.EditGuest(105, map[string]string{"protection": "0"})
		checkAfter(59 * time.Second)
		s.wantState(bin.GuestStream(105), bin.StateWaiting, "")
		checkAfter(time.Minute)
		s.wantState(bin.GuestStream(105), bin.StateKept, "in use again")
	})
}

func TestKeepChecksStaticIPAddresses(t *testing.T) {
	for successor, want := range map[string]string{
		"ip=10.0.0.5/16": "has 10.0.0.5", "ip6=FD00:0::5/64": "has fd00::5", "ip=10.0.0.50/24,gw=10.0.0.5": "", "ip=dhcp": "",
	} {
		withDisks(t, successor, func(s *binSite) {
			s.createVM("scsi0", "local-lvm:1", "net0", "virtio,bridge=vmbr0", "onboot", "1")
			s.sim.EditGuest(105, map[string]string{"ipconfig0": "ip=10.0.0.5/24,ip6=fd00::5/64", "ipconfig1": "ip=dhcp"})
			s.remove()
			s.createSuccessor("vmbr0," + successor)
			says := s.keep(op.QEMU, 105).Wait.Why
			if !strings.Contains(says, want) || strings.Contains(says, "autostart stays off") != (want != "") {
				s.tb.Errorf("people read %q, want %q", says, want)
			}
		})
	}
}

// withTool runs a test in which a tool removes guests under a standing order.
func withTool(t *testing.T, name string, destroyTakes time.Duration, test func(s *binSite, remove func(vmid int) error)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		s := newCISite(t, 0)
		s.nodes, s.pace = []string{"pve1", "pve2"}, pvesim.Pace{Volume: destroyTakes}
		s.inBubble(t, func(t *testing.T) {
			s.sim.AddZFS()
			s.sim.AddStorage(pvesim.Storage{ID: "rbd", Type: "rbd", Content: []string{"images"}})
			s.allowRemovals(s.service.StandingDesk, s.service.Audience, ciClient, time.Now())
			tool := ciTool{"", handlerTransport{s.startGateway()}, ciPoll, tokenHeader()}
			test(s, func(vmid int) error { return tool.remove(t.Context(), vmid) })
		})
	})
}

func TestTemplateFollowsItsLinkedClone(t *testing.T) {
	keep := func(s *binSite) { s.keep(op.QEMU, 106) }
	for name, c := range map[string]struct {
		storage   string
		meanwhile func(*binSite)
		want      bin.State
	}{
		"both go":                       {"local-zfs", func(*binSite) {}, bin.StateGone},
		"the clone is kept":             {"local-zfs", keep, bin.StateDue},
		"both go on files":              {"files", func(*binSite) {}, bin.StateGone},
		"the clone is kept on files":    {"files", keep, bin.StateDue},
		"the clone is kept on LVM-thin": {"local-lvm", keep, bin.StateGone},
		"the clone leaves its disk": {"local-zfs", func(s *binSite) {
			s.inject(cluster.Fault{Kind: cluster.VolumeBusy, Volume: "local-zfs:*/vm-106-disk-0", Times: -1})
		}, bin.StateDue},
	} {
		withTool(t, name, 0, func(s *binSite, remove func(int) error) {
			s.sim.AddStorage(pvesim.Storage{ID: "files", Type: "nfs", Content: []string{"images"}})
			s.createVM("scsi0", c.storage+":1")
			s.call("POST", onPVE1+"/template")
			s.call("POST", onPVE1+"/clone", "newid", "106")
			if c.storage != "local-lvm" && remove(105) == nil {
				s.tb.Fatal("the template was removed before its clone")
			}
			s.must(remove(106))
			s.must(remove(105))
			c.meanwhile(s)
			wantHeld := func() {
				got, err := s.service.Desk.Status(s.tb.Context(), request.Caller{ReadsAll: true}, s.loadWait(105).Request)
				held := !got.WillRun && strings.Contains(got.Remedy, "writ keep 105")
				if err != nil || held != (strings.Contains(name, "kept") && c.want == bin.StateDue) {
					s.tb.Errorf("the template's status is %+v, %v", got, err)
				}
			}
			wantHeld()
			sleep(ciUndo + 15*time.Second)
			wantHeld()
			if g := s.loadWait(105); g.State != c.want || (c.want == bin.StateDue && g.Attempt > 0) {
				s.tb.Errorf("the template is %s after %d attempts (%s), want %s", g.State, g.Attempt, g.Reason, c.want)
			}
		})
	}
}

func TestGuestsWhoseSurveysHangHoldNoOther(t *testing.T) {
	for name, hanging := range map[string][]string{"one on its storage": {"local-lvm:1"}, "five on another": slices.Repeat([]string{"rbd:1"}, 5)} {
		withTool(t, name, 0, func(s *binSite, remove func(int) error) {
			for i, disk := range append(hanging, "local-lvm:1") {
				_, err := s.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, Node: "pve1", VMID: 104 + i, Disks: []string{disk}})
				s.must(err)
				s.sim.AddSnapshot(104+i, "before", "")
				s.must(remove(104 + i))
			}
			sleep(ciUndo - time.Minute)
			for i := range hanging {
				path := fmt.Sprintf("/nodes/pve1/qemu/%d/snapshot", 104+i)
				s.inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Path: path, Delay: time.Minute, Times: -1})
			}
			sleep(time.Minute + 20*time.Second)
			if held, next := s.loadWait(104).State, s.loadWait(104+len(hanging)).State; held != bin.StateDue || next != bin.StateGone {
				s.tb.Errorf("the first guest that hangs is %s, and the healthy one is %s", held, next)
			}
		})
	}
}

func TestBinEmptiesOneGuestAtATimeOnEachStorage(t *testing.T) {
	for name, c := range map[string]struct {
		storages     [2]string
		secondNode   string
		takes, after time.Duration
		want         string // the states of both guests
	}{
		"one storage":      {[2]string{"local-lvm", "local-lvm"}, "pve1", time.Minute, 30 * time.Second, "destroying due"},
		"the first ends":   {[2]string{"local-lvm", "local-lvm"}, "pve1", time.Minute, 90 * time.Second, "gone destroying"},
		"the first hangs":  {[2]string{"local-lvm", "local-lvm"}, "pve1", time.Hour, 16 * time.Minute, "destroying destroying"},
		"two storages":     {[2]string{"local-lvm", "rbd"}, "pve1", time.Minute, 30 * time.Second, "destroying destroying"},
		"two nodes":        {[2]string{"local-lvm", "local-lvm"}, "pve2", time.Minute, 30 * time.Second, "destroying destroying"},
		"a shared storage": {[2]string{"rbd", "rbd"}, "pve2", time.Minute, 30 * time.Second, "destroying due"},
	} {
		withTool(t, name, c.takes, func(s *binSite, _ func(int) error) {
			for i, node := range []string{"pve1", c.secondNode} {
				_, err := s.sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, Node: node, VMID: 106 - i, Disks: []string{c.storages[i] + ":1"}})
				s.must(err)
				spec := sitetest.Destroy105()
				spec.Intent.Target.Node, spec.Intent.Target.Guest.VMID = node, 106-i
				s.requestApproved(spec)
			}
			sleep(ciUndo + c.after)
			first, second := s.loadWait(106), s.loadWait(105)
			if got := fmt.Sprint(first.State, " ", second.State); got != c.want {
				s.tb.Errorf("got %s, want %s", got, c.want)
			}
			s.wantAttention(map[string]string{"the first hangs": "waiting for Proxmox VE to finish it"}[name])
		})
	}
}

func TestStrandedGuestNamesWhatHasChanged(t *testing.T) {
	for want, change := range map[string]map[string]string{
		"tags went from lab, old to lab":      {"tags": "lab"},
		"BC:24:11:00:00:09":                   {"net3": "virtio=BC:24:11:00:00:09,bridge=vmbr0"},
		"a new disk, local-lvm:vm-105-disk-7": {"scsi7": "local-lvm:vm-105-disk-7,size=1G"},
	} {
		withDisks(t, want, func(s *binSite) {
			s.createVM("scsi0", "local-lvm:1", "tags", "lab;old")
			s.remove()
			s.sim.EditGuest(105, change)
			s.wantOnItsDay(want)
		})
	}
}

func (s *binSite) loadWait(vmid int) bin.Guest {
	s.tb.Helper()
	g, err := bin.Load(s.tb.Context(), s.service.Store, bin.GuestStream(vmid))
	s.must(err)
	return g
}
