package executor_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func blank(d *pvesim.Disk)     { d.Used = "" }
func otherDisk(d *pvesim.Disk) { d.Serial, d.WWN = "S5XYZ", "0x5002538e00000002" }

// wipeFault is a fault of the request.
func wipeFault(f cluster.Fault) cluster.Fault {
	f.Method, f.Path = "PUT", "/nodes/*/disks/wipedisk"
	return f
}

func TestWipeDisk(t *testing.T) {
	cases := map[string]struct {
		change func(*pvesim.Disk)
		holds  []string
	}{
		"a file system":                      {func(*pvesim.Disk) {}, []string{"/dev/sdb ext4"}},
		"partitions":                         {proxmoxtest.Partitions, []string{"/dev/sdb GPT", "/dev/sdb1 ext4", "/dev/sdb2 xfs"}},
		"blank":                              {blank, nil},
		"a label of LVM that no group knows": {func(d *pvesim.Disk) { d.Used = "LVM" }, []string{"/dev/sdb LVM"}},
		"no serial number":                   {func(d *pvesim.Disk) { d.Serial = "" }, []string{"/dev/sdb ext4"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk(c.change)
				o := r.Order(proxmoxtest.WipeDisk())
				plugged := proxmoxtest.OldDisk
				c.change(&plugged)
				want := op.DiskSeen{
					Path: "/dev/sdb", Serial: plugged.Serial, WWN: plugged.WWN, Model: "Samsung_870", Size: 1 << 40, Holds: c.holds,
				}
				if got := *o.L.Observed.Disk; fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("observed: got %+v, want %+v", got, want)
				}
				if o.L.Credential != "root@pam" {
					t.Errorf("credential: got %s, want root's", o.L.Credential)
				}
				e := o.Play()
				e.Want(t, "none", op.EffectDone, "holds nothing that the node knows")
				if !strings.HasSuffix(e.Upid, ":wipedisk:sdb:root@pam:") {
					t.Errorf("task: got %s", e.Upid)
				}
				if got := o.Kinds(); !slices.Equal(got, []cluster.EffectKind{cluster.DiskWiped}) {
					t.Errorf("effects: got %v", got)
				}
			})
		})
	}
}

// The host would only refuse some of these.
func TestWipeDiskInUse(t *testing.T) {
	cases := map[string]struct {
		do   func(*proxmoxtest.ClassRig)
		want string
	}{
		"mounted": {func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Mounted = true }) }, "mounted (/dev/sdb)"},
		"a mounted partition": {func(r *proxmoxtest.ClassRig) {
			r.Plug(proxmoxtest.Partitions, func(d *pvesim.Disk) { d.Partitions[1].Mounted = true })
		}, "mounted (/dev/sdb2)"},
		"of the node's start": {func(r *proxmoxtest.ClassRig) {
			r.Plug(proxmoxtest.Partitions, func(d *pvesim.Disk) { d.Partitions[0].Used = "EFI" })
		}, "boot partition (/dev/sdb1)"},
		"swap": {func(r *proxmoxtest.ClassRig) {
			r.Plug(proxmoxtest.Partitions, func(d *pvesim.Disk) { d.Partitions[0].Used = "swap" })
		}, "swap (/dev/sdb1)"},
		"a holder": {func(r *proxmoxtest.ClassRig) { r.Plug(blank, func(d *pvesim.Disk) { d.Held = true }) }, "device mapper (/dev/sdb)"},
		"a ZFS pool": {func(r *proxmoxtest.ClassRig) {
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
				Node: "pve1", Kind: storage.PoolZFS, Name: "tank", Size: 1 << 40, Members: []string{"/dev/sdb"},
			}))
		}, "ZFS (a pool"},
		"a volume group without volumes": {func(r *proxmoxtest.ClassRig) {
			r.Plug(proxmoxtest.Partitions)
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
				Node: "pve1", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/sdb2"},
			}))
		}, "volume group vg1 (/dev/sdb2)"},
		"a volume group on what the node does not list": {func(r *proxmoxtest.ClassRig) {
			r.Plug(func(d *pvesim.Disk) { d.Used = "LVM" })
			r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
				Node: "pve1", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/mapper/mpatha"},
			}))
		}, "volume group vg1 may be: it lies on /dev/mapper/mpatha"},
		"a guest, by its path":       {passed("/dev/sdb"), "passed to qemu/107 scsi3"},
		"a guest, by a partition":    {passed("/dev/sdb2"), "passed to qemu/107 scsi3"},
		"a guest, by its link":       {passed("/dev/disk/by-id/ata-Samsung_870_S4EWNX0M-part1"), "passed to qemu/107 scsi3"},
		"a guest, by its number":     {passed("/dev/disk/by-id/scsi-SATA_S4EWNX0M"), "passed to qemu/107 scsi3"},
		"a guest, by its WWN":        {passed("/dev/disk/by-id/wwn-0x5002538e00000001"), "passed to qemu/107 scsi3"},
		"another disk of a guest":    {passed("/dev/sdbc"), ""},
		"another number of a guest":  {passed("/dev/disk/by-id/wwn-0x5002538e00000009"), ""},
		"a volume group beside":      {besideGroup, ""},
		"a file system that is idle": {func(*proxmoxtest.ClassRig) {}, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.WithDisk()
			c.do(r)
			got := r.Order(proxmoxtest.WipeDisk()).L.Observed.Disk.Used
			if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("used: got %q, want %q", got, c.want)
			}
		})
	}
}

func passed(device string) func(*proxmoxtest.ClassRig) {
	return func(r *proxmoxtest.ClassRig) {
		r.Guest(pvesim.QEMU)
		r.Sim.EditGuest(107, map[string]string{"scsi3": device + ",size=1T"})
	}
}

func besideGroup(r *proxmoxtest.ClassRig) {
	r.Plug(func(d *pvesim.Disk) { d.Used = "LVM" })
	r.Add(r.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdc", Size: 1 << 30}))
	r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
		Node: "pve1", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/sdc"},
	}))
}

func TestWipeDiskNotSeen(t *testing.T) {
	cases := map[string]struct {
		do    func(*proxmoxtest.ClassRig)
		wants string // empty: it is no error that there is none
	}{
		"the node's disks": {func(r *proxmoxtest.ClassRig) { r.Sim.AddRole("Cluster", "Datastore.Audit") }, "403"},
		"guests":           {func(r *proxmoxtest.ClassRig) { r.Sim.Revoke("/vms", "svc@pve") }, "does not see all guests"},
		"absent":           {func(r *proxmoxtest.ClassRig) { r.Sim.RemoveDisk("pve1", "/dev/sdb") }, ""},
		"a partition": {func(r *proxmoxtest.ClassRig) {
			r.Sim.RemoveDisk("pve1", "/dev/sdb")
			r.Add(r.Sim.AddDisk(partOfAnother()))
		}, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.WithDisk()
			c.do(r)
			seen, err := r.Host.Executors()[op.StorageWipe].Observe(t.Context(), host.Attempt{Intent: proxmoxtest.WipeDisk()})
			if (err == nil) != (c.wants == "") || (err != nil && !strings.Contains(err.Error(), c.wants)) || seen.Found {
				t.Errorf("got %+v, %v, want an error with %q", seen, err, c.wants)
			}
		})
	}
}

// partOfAnother is a disk with a partition where the wanted disk was.
func partOfAnother() pvesim.Disk {
	return pvesim.Disk{
		Node: "pve1", DevPath: "/dev/sda", Size: 1 << 30, Partitions: []storage.Partition{{DevPath: "/dev/sdb", Size: 1 << 20}},
	}
}

// Without root's password, disks can be observed but not wiped.
func TestWipeDiskIsOffByDefault(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		r.Plug()
		x := r.Host.Executors()[op.StorageWipe]
		a := host.Attempt{Nonce: proxmoxtest.Nonce, Number: 1, Intent: proxmoxtest.WipeDisk(), ExpiresAt: time.Now().Add(time.Hour)}
		seen, err := x.Observe(t.Context(), a)
		if err != nil || seen.Disk == nil || seen.Disk.Serial != proxmoxtest.OldDisk.Serial {
			t.Fatalf("observe: got %+v, %v, want the disk", seen, err)
		}
		_, _, err = x.Request(a, seen)
		if !errors.Is(err, host.ErrNoExecutor) || !strings.Contains(err.Error(), "host.proxmox.wipe_password_file") {
			t.Errorf("request: got %v, want that there is no executor, and the key that is missing", err)
		}
		l := &op.Launching{
			Header: op.Header{OpID: "1", Nonce: proxmoxtest.Nonce, Attempt: 1, Class: op.StorageWipe, Target: a.Intent.Target},
			Node:   "pve1", Credential: "root@pam", Observed: seen,
			Request: op.Request{Method: "PUT", Path: "/nodes/pve1/disks/wipedisk", Query: "disk=%2Fdev%2Fsdb"},
		}
		if _, err := x.Launch(t.Context(), a, l); !host.IsDefinite(err) {
			t.Errorf("launch: got %v, want a definite error", err)
		}
		if got := r.Sim.Requests()[r.Asked:]; len(got) > 0 {
			t.Errorf("mutating requests: got %v, want none", got)
		}
	})
}

func TestWipeDiskRefused(t *testing.T) {
	early := map[string]struct {
		do   func(*proxmoxtest.ClassRig)
		says string
	}{
		"a wrong password": {func(r *proxmoxtest.ClassRig) { r.Sim.AddUser("root@pam", "changed") }, "log in as root@pam"},
		"swapped under its name": {
			func(r *proxmoxtest.ClassRig) { r.Plug(otherDisk) }, "there is another disk than before: model Samsung_870, serial S5XYZ",
		},
		"another size": {func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Size++ }) }, "another disk"},
		"pulled":       {func(r *proxmoxtest.ClassRig) { r.Sim.RemoveDisk("pve1", "/dev/sdb") }, "there is no disk /dev/sdb"},
		"mounted before the launch": {
			func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Mounted = true }) }, "in use by now: mounted",
		},
		"something else on it": {
			func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Used = "xfs" }) }, "no longer holds the same",
		},
		"the document expires first": {nil, "the signed document expired"},
	}
	for name, c := range early {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk()
				o := r.Order(proxmoxtest.WipeDisk())
				if c.do == nil {
					o.A.ExpiresAt = time.Now()
				} else {
					c.do(r)
				}
				o.Play().Want(t, "definite", op.EffectNone, c.says)
			})
		})
	}
	late := map[string]struct {
		change func(*pvesim.Disk)
		says   string
	}{
		"mounted at the last moment": {func(d *pvesim.Disk) { d.Mounted = true }, "disk/partition '/dev/sdb' is mounted"},
		"a holder at the last":       {func(d *pvesim.Disk) { d.Held = true }, "disk/partition '/dev/sdb' has a holder"},
		"pulled at the last":         {nil, "not a valid block device"},
	}
	for name, c := range late {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk()
				o := r.Order(proxmoxtest.WipeDisk())
				o.PlayAfter(func() {
					if c.change == nil {
						r.Sim.RemoveDisk("pve1", "/dev/sdb")
						return
					}
					r.Plug(c.change)
				}).Want(t, "definite", op.EffectNone, c.says)
			})
		})
	}
	t.Run("status 500 of unknown origin", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.WithDisk()
		o := r.Order(proxmoxtest.WipeDisk())
		r.Fault(wipeFault(cluster.Fault{Kind: cluster.FaultAnswer, Status: 500, Reason: "something went wrong"}))
		o.Play().Want(t, "ambiguous", op.EffectUnknown, "as it did before")
	})
	for name, text := range map[string]string{
		"a device that can't be had": "error wiping '/dev/sdb': wipefs: error: /dev/sdb: probing initialization failed: Device or resource busy",
		"a device without a size":    "Couldn't get the size of the device sdb",
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.WithDisk()
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "wipedisk", Stage: cluster.StageWipe, Text: text})
			r.Order(proxmoxtest.WipeDisk()).Play().Want(t, "none", op.EffectNone, text)
		})
	}
}

// Partitions before the busy one may be wiped.
func TestWipeDiskBusyPartition(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.WithDisk(proxmoxtest.Partitions)
	r.Fault(cluster.Fault{
		Kind: cluster.TaskFail, TaskType: "wipedisk", Stage: cluster.StageWipe,
		Text: "error wiping '/dev/sdb': wipefs: error: /dev/sdb2: probing initialization failed: Device or resource busy",
	})
	r.Order(proxmoxtest.WipeDisk()).Play().Want(t, "none", op.EffectUnknown, "parts of it may have been overwritten")
}

// People must settle an op whose answer is lost: there is no fence, and the task may be an administrator's.
func TestWipeDiskAnswerLost(t *testing.T) {
	cases := map[string]struct {
		fault cluster.Fault
		done  bool
		says  string
	}{
		"cut before": {cluster.Fault{Kind: cluster.FaultCut}, false, "as it did before"},
		"cut after":  {cluster.Fault{Kind: cluster.FaultCut, After: true}, true, "can't tell who changed it"},
		"596, executed": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 596, Reason: "Connection timed out", After: true},
			true, "can't tell who changed it",
		},
		"596, not executed": {
			cluster.Fault{Kind: cluster.FaultAnswer, Status: 596, Reason: "Connection timed out"}, false, "as it did before",
		},
		"the task can't be listed": {cluster.Fault{Kind: cluster.FaultActiveLock}, true, "can't tell who changed it"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk()
				o := r.Order(proxmoxtest.WipeDisk())
				in := r.Fault(wipeFault(c.fault))
				e := o.Play()
				e.Want(t, "ambiguous", op.EffectUnknown, c.says)
				if in.Hits() != 1 || e.Adopted || e.Fence.Confirmed ||
					!strings.Contains(strings.Join(e.Fence.Reasons, "; "), "still waiting on node pve1") {
					t.Errorf("hits %d, adopted %v, fence %+v; want one, no task taken for its own, and no fence",
						in.Hits(), e.Adopted, e.Fence)
				}
				s, err := o.X.FindTasks(t.Context(), o.L)
				named := strings.Contains(strings.Join(s.Reasons, "; "), ":wipedisk:sdb:root@pam:")
				if err != nil || len(s.UPIDs) > 0 || named != c.done {
					t.Errorf("tasks: got %+v, %v, want it named %v for people", s, err, c.done)
				}
			})
		})
	}
	t.Run("and it was blank before", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.WithDisk(blank)
		o := r.Order(proxmoxtest.WipeDisk())
		r.Fault(wipeFault(cluster.Fault{Kind: cluster.FaultCut, After: true}))
		o.Play().Want(t, "ambiguous", op.EffectUnknown, "can't tell whether it was wiped")
	})
}

// The probe doesn't need root's password.
func TestWipeDiskIsSettledWithoutThePassword(t *testing.T) {
	proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
		r.WithDisk()
		o := r.Order(proxmoxtest.WipeDisk())
		upid, err := o.Launch(t.Context())
		r.Conf.WipePassword = ""
		if r.Own {
			r.Host = r.Another(func(*proxmox.Config) {})
		} else {
			r.Host = proxmoxtest.NewHost(t, r.Conf)
		}
		o.X = r.Host.Executors()[op.StorageWipe]
		o.Settle(upid, err).Want(t, "none", op.EffectDone)
	})
}

func TestWipeDiskEndsEarly(t *testing.T) {
	cases := []struct {
		stage      string
		kill, fail op.Effect
		says       string
	}{
		{cluster.StageStart, op.EffectUnknown, "", "as it did before, but parts of it may have been overwritten"},
		{cluster.StageWipe, op.EffectUnknown, op.EffectUnknown, "as it did before, but parts of it may have been overwritten"},
		{cluster.StageZero, op.EffectUnknown, op.EffectPartial, "sign another wipe of /dev/sdb"},
		{cluster.StageEnd, op.EffectUnknown, op.EffectPartial, "sign another wipe of /dev/sdb"},
	}
	for _, c := range cases {
		for kind, want := range map[cluster.FaultKind]op.Effect{cluster.TaskKill: c.kill, cluster.TaskFail: c.fail} {
			if want == "" {
				continue
			}
			t.Run(string(kind)+" at "+c.stage, func(t *testing.T) {
				proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
					r.WithDisk(proxmoxtest.Partitions)
					o := r.Order(proxmoxtest.WipeDisk())
					r.Fault(cluster.Fault{Kind: kind, TaskType: "wipedisk", Stage: c.stage, Text: "error wiping '/dev/sdb': exit code 1"})
					e := o.Play()
					e.Want(t, "none", want, c.says)
					if still := e.Finding.MayStillAct; still != (kind == cluster.TaskKill) {
						t.Errorf("may still act: got %v; %s", still, e.Reasons())
					}
				})
			})
		}
	}
}

func TestWipeDiskAfterwards(t *testing.T) {
	cases := map[string]struct {
		do     func(*proxmoxtest.ClassRig)
		effect op.Effect
		says   string
	}{
		"in use again": {
			func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Used = "xfs" }) },
			op.EffectDone, "and since: /dev/sdb (model Samsung_870, serial S4EWNX0M",
		},
		"pulled": {
			func(r *proxmoxtest.ClassRig) { r.Sim.RemoveDisk("pve1", "/dev/sdb") }, op.EffectUnknown,
			"lists no disk at /dev/sdb any more: it was model Samsung_870, serial S4EWNX0M",
		},
		"another under its name": {func(r *proxmoxtest.ClassRig) { r.Plug(otherDisk) }, op.EffectUnknown, "check both"},
		"as if nothing had happened": {
			func(r *proxmoxtest.ClassRig) { r.Plug() }, op.EffectUnknown, "as it did before; yet the task ended",
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.WithDisk()
			r.Host.SyncTimeout = 100 * time.Millisecond
			o := r.Order(proxmoxtest.WipeDisk())
			upid, err := o.Launch(t.Context())
			c.do(r)
			o.Settle(upid, err).Want(t, "none", c.effect, c.says)
		})
	}
}

// Others wipe or use the disk at the same time.
func TestWipeDiskBesideOthers(t *testing.T) {
	t.Run("blanked at the last moment", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.WithDisk()
		r.Order(proxmoxtest.WipeDisk()).PlayAfter(func() { r.Plug(blank) }).Want(t, "none", op.EffectDone)
	})
	t.Run("used after a failure", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.WithDisk()
		o := r.Order(proxmoxtest.WipeDisk())
		r.Fault(cluster.Fault{
			Kind: cluster.TaskFail, TaskType: "wipedisk", Stage: cluster.StageZero, Text: "error wiping '/dev/sdb': exit code 1",
		})
		upid, err := o.Launch(t.Context())
		r.Plug(func(d *pvesim.Disk) { d.Used = "xfs" })
		o.Settle(upid, err).Want(t, "none", op.EffectUnknown, "someone has used it since")
	})
}

// A ticket of root@pam is used for one request only.
func TestWipeDiskLogsInForEachWipe(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.WithDisk()
	for range 2 {
		r.Plug()
		o := r.Order(proxmoxtest.WipeDisk())
		if _, err := o.Launch(t.Context()); err != nil {
			t.Error(err)
		}
	}
	var got []string
	for _, q := range r.Sim.Requests()[r.Asked:] {
		got = append(got, strings.TrimSpace(q.Auth+" "+q.Method+" "+strings.TrimPrefix(q.Path, "/api2/json")))
	}
	const login, wipe = "POST /access/ticket", "root@pam PUT /nodes/pve1/disks/wipedisk"
	if want := []string{login, wipe, login, wipe}; !slices.Equal(got, want) {
		t.Errorf("mutating requests: got %q, want %q", got, want)
	}
}
