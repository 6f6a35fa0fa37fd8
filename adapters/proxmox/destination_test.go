package proxmox_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// whyNoRestoreOnto surveys a restore as its op does, and returns the error or the obstacles.
func (r *serverRig) whyNoRestoreOnto(storage string) string {
	in := proxmoxtest.RestoreOf(pvesim.QEMU, r.archive)
	in.Params.Storage = storage
	seen, err := r.Host.Executors()[in.Class].Observe(r.T.Context(), host.Attempt{Nonce: proxmoxtest.Nonce, Intent: in})
	if err != nil {
		return err.Error()
	}
	return host.Obstacles(in, seen).String()
}

func (r *serverRig) addForDisks(name string, s pvesim.Storage) {
	s.ID = name
	s.Content = []string{"images", "rootdir"}
	r.Sim.AddStorage(s)
}

func (r *serverRig) addSilentShares(n int) {
	for i := range n {
		r.addForDisks(fmt.Sprint("nas", i), pvesim.Storage{Type: "nfs", Silent: true})
	}
}

func TestDeadDestinationIsRefusedAndNamed(t *testing.T) {
	for name, dead := range map[string]pvesim.Storage{
		"volume group": {Type: "lvm", VG: "gone"},
		"thin pool":    {Type: "lvmthin", VG: "gone", ThinPool: "data"},
		"ZFS pool":     {Type: "zfspool", Pool: "gone"},
		"folder":       {Type: "dir", Path: "/mnt/gone", Offline: true},
		"share":        {Type: "nfs", Silent: true},
	} {
		for _, shares := range []int{0, 2, 3} {
			withBackupServer(t, func(t *testing.T, r *serverRig) {
				r.addForDisks("dead", dead)
				r.addSilentShares(shares)

				want := "storage dead is not active"
				if dead.Type == "lvm" && shares == 3 { // only the node's list would show it
					want = "also waits for nas0, nas1, nas2"
				}
				if why := r.whyNoRestoreOnto("dead"); !strings.Contains(why, want) {
					t.Errorf("%s beside %d silent shares: got %q, want %q", name, shares, why, want)
				}
			})
		}
	}
}

func TestNodeNeverOverrulesDestinationsFailedList(t *testing.T) {
	for name, fault := range map[string]cluster.Fault{
		"unfamiliar error": {Kind: cluster.FaultAnswer, Status: 500, Reason: "rbd error"},
		"no answer":        {Kind: cluster.FaultHold, Point: cluster.PointQueue, Delay: time.Minute},
	} {
		withBackupServer(t, func(t *testing.T, r *serverRig) {
			fault.Path = "/nodes/*/storage/ceph/content"
			fault.Times = -1
			lists, err := r.Sim.Inject(fault)
			r.must(err)

			for _, off := range []bool{true, false} {
				r.addForDisks("ceph", pvesim.Storage{Type: "rbd", Shared: true, Offline: off})
				if why := r.whyNoRestoreOnto("ceph"); !strings.Contains(why, "the check of storage ceph has failed") {
					t.Errorf("%s, off %t: got %q", name, off, why)
				}
				clocktest.Pass(time.Minute)
			}
			if fault.Kind == cluster.FaultHold && lists.Hits() != 1 {
				t.Errorf("got %d hanging lists, want 1", lists.Hits())
			}
		})
	}
}

func TestOnlyListInSameLookCountsDuringPauseAfterHang(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addForDisks("ceph", pvesim.Storage{Type: "rbd", Shared: true})
		_, err := r.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Path: "/nodes/*/storage/ceph/content", Status: 596, Reason: "Connection timed out",
		})
		r.must(err)
		r.whyNoRestoreOnto("ceph")

		again := api.FormatTime(time.Now().Add(5 * time.Minute))
		if why := r.whyNoRestoreOnto("ceph"); !strings.Contains(why, again) {
			t.Errorf("got %q, want the end of the pause, %s", why, again)
		}

		r.must(r.Sim.AddVolume(pvesim.Volume{VolID: "ceph:vm-107-disk-7", Node: "pve1", Size: 1 << 30}))
		r.Sim.EditGuest(107, map[string]string{"scsi7": "ceph:vm-107-disk-7,size=1G"})
		if why := r.whyNoRestoreOnto("ceph"); why != "" {
			t.Errorf("got %q, want that the list of the guest's disks counts", why)
		}
	})
}

func TestUnreadableBackupNeedsNamedStorage(t *testing.T) {
	for _, status := range []int{500, 596} {
		withBackupServer(t, func(t *testing.T, r *serverRig) {
			_, err := r.Sim.Inject(cluster.Fault{
				Kind: cluster.FaultAnswer, Path: "/nodes/*/vzdump/extractconfig", Status: status, Reason: "wrong key", Times: -1,
			})
			r.must(err)

			if why := r.whyNoRestoreOnto(""); !strings.Contains(why, "wrong key") {
				t.Errorf("%d without a storage: got %q, want the host's reason", status, why)
			}
			if why := r.whyNoRestoreOnto("local-lvm"); why != "" {
				t.Errorf("%d with a storage: got %q, want no obstacle", status, why)
			}

			in := proxmoxtest.RestoreOf(pvesim.QEMU, r.archive)
			in.Params.Storage = ""
			if got := fmt.Sprint(r.planWithin(0, in).Warnings()); !strings.Contains(got, op.AdviceUnproven) {
				t.Errorf("%d: got %s, want a warning about the destination", status, got)
			}
		})
	}
}

func TestNodeDecidesAboutCephWithADataPool(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addForDisks("ceph", pvesim.Storage{Type: "rbd", Shared: true})
		for path, data := range map[string]string{
			"/storage":            `[{"storage":"ceph","type":"rbd","content":"images","data-pool":"gone"}]`,
			"/nodes/pve1/storage": `[{"storage":"ceph","active":0}]`,
		} {
			_, err := r.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 200, Body: `{"data":` + data + `}`, Times: -1})
			r.must(err)
		}

		if active, err := r.Host.IsStorageActive(t.Context(), "pve1", "ceph"); active || err != nil {
			t.Errorf("got active %t and error %v", active, err)
		}
	})
}

func TestThickLVMWithGuestsDiskNeedsNoOtherStorage(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addForDisks("san", pvesim.Storage{Type: "lvm"})
		r.must(r.Sim.AddVolume(pvesim.Volume{VolID: "san:vm-107-disk-7", Node: "pve1", Size: 1 << 30}))
		r.Sim.EditGuest(107, map[string]string{"scsi7": "san:vm-107-disk-7,size=1G"})
		r.addSilentShares(3)

		if why := r.whyNoRestoreOnto("san"); why != "" {
			t.Errorf("got %q, want no obstacle", why)
		}
	})
}

func TestManyChecksOfSilentShareHoldOneWorker(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addSilentShares(1)

		began := time.Now()
		atOnce(40, func(int) {
			active, err := r.Host.IsStorageActive(t.Context(), "pve1", "nas0")
			if took := time.Since(began); active || err != nil || took > 10*time.Second {
				t.Errorf("got active %t and error %v after %s", active, err, took)
			}
		})
	})
}

func TestLackOfRoomRefusesThickStorageAndWarnsOfThin(t *testing.T) {
	thick := pvesim.Storage{Type: "lvm"}
	for name, c := range map[string]struct {
		kind    pvesim.Kind
		from    string
		to      pvesim.Storage
		percent int64
		warning string
	}{
		"full":                            {pvesim.QEMU, "local-lvm", thick, 99, "the machine is then lost"},
		"full and thin":                   {pvesim.QEMU, "local-lvm", pvesim.Storage{Type: "lvmthin"}, 99, "may not fit"},
		"enough room":                     {pvesim.QEMU, "local-lvm", thick, 1, ""},
		"a machine's old disk goes first": {pvesim.QEMU, "san", thick, 99, ""},
		"unless it is overwritten":        {pvesim.QEMU, "san", pvesim.Storage{Type: "lvm", SafeRemove: true}, 99, "don't fit"},
		"or discarded":                    {pvesim.QEMU, "san", discarding("1"), 99, "don't fit"},
		"discarded, with room for both":   {pvesim.QEMU, "san", discarding("1"), 1, ""},
		"not discarded":                   {pvesim.QEMU, "san", discarding("0"), 99, ""},
		"a container's goes last":         {pvesim.LXC, "san", thick, 99, "loses its configuration"},
	} {
		withBackupServer(t, func(t *testing.T, r *serverRig) {
			r.addForDisks("san", c.to)
			r.Sim.FillStorage("san", c.percent)
			r.Sim.DestroyGuest(107)
			r.Guest(c.kind, func(g *pvesim.Guest) { g.Disks = []string{c.from + ":50"} })
			in := proxmoxtest.RestoreOf(c.kind, r.backUp(107, "local"))
			in.Params = op.Params{Archive: in.Params.Archive, Storage: "san"}

			p := r.planWithin(0, in)
			warnings := fmt.Sprint(p.Warnings())
			warns := strings.Contains(warnings, "storage san (50 GiB needed")
			isRefused := strings.Contains(fmt.Sprint(p.Obstacles), "choose another storage")
			if warns != (c.warning != "") || !strings.Contains(warnings, c.warning) || isRefused != (warns && c.to.Type == "lvm") {
				t.Errorf("%s: got the warnings %s and the obstacles %q", name, warnings, p.Obstacles)
			}
		})
	}
}

func discarding(value string) pvesim.Storage {
	return pvesim.Storage{Type: "lvm", Options: map[string]string{"on-volume-remove": "discard=" + value}}
}

func TestFailedListOfGuestsOwnDisksNamesWayAround(t *testing.T) {
	withBackupServer(t, func(t *testing.T, r *serverRig) {
		r.addForDisks("ceph", pvesim.Storage{Type: "rbd", Shared: true})
		r.must(r.Sim.AddVolume(pvesim.Volume{VolID: "ceph:vm-107-disk-7", Node: "pve1", Size: 1 << 30}))
		r.Sim.EditGuest(107, map[string]string{"scsi7": "ceph:vm-107-disk-7,size=1G"})
		_, err := r.Sim.Inject(cluster.Fault{
			Kind: cluster.FaultAnswer, Path: "/nodes/*/storage/ceph/content", Status: 500, Reason: "rbd error", Times: -1,
		})
		r.must(err)

		why := r.whyNoRestoreOnto("ceph")
		for _, want := range []string{"ceph", "rbd error", "free VMID"} {
			if !strings.Contains(why, want) {
				t.Errorf("got %q, want %q in it", why, want)
			}
		}
	})
}
