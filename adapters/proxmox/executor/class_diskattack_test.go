package executor_test

import (
	"bytes"
	"log/slog"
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

// beside plugs a second disk in.
func beside(change ...func(*pvesim.Disk)) func(*proxmoxtest.ClassRig) {
	return func(r *proxmoxtest.ClassRig) {
		r.Plug(append([]func(*pvesim.Disk){func(d *pvesim.Disk) { d.DevPath, d.ByIDLink = "/dev/sdc", "" }}, change...)...)
	}
}

// Disks in an enclosure can share a serial number, and with multipath one disk has two names, but mounts only show at one.
func TestWipeDiskWithSharedNumber(t *testing.T) {
	cases := map[string]struct {
		do   func(*proxmoxtest.ClassRig)
		want string // empty: it may be wiped
	}{
		"all numbers equal":      {beside(), "/dev/sdc has the same size and serial number or WWN"},
		"serial number equal":    {beside(func(d *pvesim.Disk) { d.WWN = "0x5002538e00000002" }), "/dev/sdc has the same size"},
		"WWN equal":              {beside(func(d *pvesim.Disk) { d.Serial = "S5XYZ" }), "/dev/sdc has the same size"},
		"another size":           {beside(func(d *pvesim.Disk) { d.Size++ }), ""},
		"other numbers":          {beside(otherDisk), ""},
		"neither has any number": {func(r *proxmoxtest.ClassRig) { r.Plug(noNumber); beside(noNumber)(r) }, ""}, // can't be signed for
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
	t.Run("plugged in before the launch", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, true)
		r.WithDisk()
		o := r.Order(proxmoxtest.WipeDisk())
		beside()(r)
		o.Play().Want(t, "definite", op.EffectNone, "/dev/sdc has the same size")
	})
}

func noNumber(d *pvesim.Disk) { d.Serial, d.WWN = "", "" }

// The host would wipe a disk that a running guest has open.
func TestWipeDiskOfAGuest(t *testing.T) {
	cases := map[string]struct {
		kind       pvesim.Kind
		key, value string
		want       string
	}{
		"its slot":                     {pvesim.QEMU, "scsi3", "/dev/disk/by-path/pci-0000:00:1f.2-ata-2,size=1T", "qemu/107 scsi3"},
		"its file system":              {pvesim.QEMU, "scsi3", "/dev/disk/by-uuid/5a1c-22", "qemu/107 scsi3"},
		"its partition's id":           {pvesim.QEMU, "scsi3", "/dev/disk/by-partuuid/5a1c-22", "qemu/107 scsi3"},
		"a detour":                     {pvesim.QEMU, "scsi3", "/dev/../dev//sdb", "qemu/107 scsi3"},
		"arguments of the machine":     {pvesim.QEMU, "args", "-drive file=/dev/sdb,format=raw", "qemu/107 args"},
		"a device of a container":      {pvesim.LXC, "dev0", "/dev/sdb1,mode=0660", "lxc/107 dev0"},
		"a device of one, by name":     {pvesim.LXC, "dev0", "path=/dev/sdb", "lxc/107 dev0"},
		"words about it":               {pvesim.QEMU, "description", "its disk was /dev/sdb", ""},
		"arguments about another disk": {pvesim.QEMU, "args", "-drive file=/dev/sdc", ""},
		"another disk's number":        {pvesim.QEMU, "scsi3", "/dev/disk/by-id/ata-Samsung_870_S5XYZ", ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.WithDisk()
			r.Guest(c.kind)
			r.Sim.EditGuest(107, map[string]string{c.key: c.value})
			got := r.Order(proxmoxtest.WipeDisk()).L.Observed.Disk.Used
			if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("used: got %q, want %q", got, c.want)
			}
		})
	}
}

func TestWipeDiskWithLVMLabels(t *testing.T) {
	group := func(r *proxmoxtest.ClassRig) {
		r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
			Node: "pve1", Kind: storage.PoolLVM, Name: "vg1", Size: 1 << 30, Members: []string{"/dev/mapper/mpatha"},
		}))
	}
	cases := map[string]struct {
		used string
		do   func(*proxmoxtest.ClassRig)
		want string
	}{
		"of an exported ZFS pool":                       {"zfs_member", func(*proxmoxtest.ClassRig) {}, "ZFS"},
		"of LVM, and a group lies on it for all we see": {"LVM2_member", group, "volume group vg1 may be"},
		"of LVM, left behind":                           {"LVM2_member", func(*proxmoxtest.ClassRig) {}, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.WithDisk(func(d *pvesim.Disk) { d.Used = c.used })
			c.do(r)
			got := r.Order(proxmoxtest.WipeDisk()).L.Observed.Disk.Used
			if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
				t.Errorf("used: got %q, want %q", got, c.want)
			}
		})
	}
}

// Some enclosures report their own number for any disk.
func TestWipeDiskExchangedInItsEnclosure(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.WithDisk()
	o := r.Order(proxmoxtest.WipeDisk())
	r.Plug(func(d *pvesim.Disk) { d.Model = "WDC_WD10" })
	o.Play().Want(t, "definite", op.EffectNone, "another disk than before")
}

// A proxy may deliver the request twice and return the second answer.
func TestWipeDiskDeliveredTwice(t *testing.T) {
	for _, text := range []string{"disk/partition '/dev/sdb' has a holder", "not a valid block device"} {
		t.Run(text, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk()
				o := r.Order(proxmoxtest.WipeDisk())
				r.Fault(wipeFault(cluster.Fault{Kind: cluster.FaultAnswer, After: true, Status: 500, Reason: text}))
				e := o.Play()
				e.Want(t, "ambiguous", op.EffectUnknown, ":wipedisk:sdb:root@pam:")
				if e.Adopted {
					t.Error("a task was taken for the attempt's own")
				}
			})
		})
	}
}

// Another wipe makes the device busy. On an empty disk, only the other task shows that.
func TestWipeDiskBusyBesideAnotherWipe(t *testing.T) {
	for name, text := range map[string]string{
		"busy":           "error wiping '/dev/sdb': wipefs: error: /dev/sdb: probing initialization failed: Device or resource busy",
		"without a size": "Couldn't get the size of the device sdb",
	} {
		t.Run(name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.WithDisk(blank)
				o := r.Order(proxmoxtest.WipeDisk())
				r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "wipedisk", Stage: cluster.StageWipe, Text: text})
				second := r.Fault(wipeFault(cluster.Fault{Kind: cluster.FaultRepeat, Delay: time.Nanosecond}))
				upid, err := o.Launch(t.Context())
				<-second.Reached()
				for limit := time.Now().Add(20 * time.Second); o.Wipes() < 2; {
					if time.Now().After(limit) {
						t.Fatal("the second task never began")
					}
				}
				e := proxmoxtest.Ending{Err: err, Upid: upid}
				if e.Task, err = r.Host.Task(t.Context(), upid); err != nil {
					t.Fatal(err)
				}
				o.Conclude(&e)
				e.Want(t, "none", op.EffectUnknown, ":wipedisk:sdb:root@pam:")
			})
		})
	}
}

// The answer to a login may contain the password, which must not get into the log or the record.
func TestWipeDiskLoginKeepsThePassword(t *testing.T) {
	cases := map[string]cluster.Fault{
		"in the reason": {Status: 401, Reason: "authentication failure for " + proxmoxtest.RootPassword},
		"in the text":   {Status: 500, Reason: "x", Body: `{"data":null,"message":"got ` + proxmoxtest.RootPassword + `\n"}`},
		"of a parameter": {
			Status: 400, Reason: "Parameter verification failed.",
			Body: `{"data":null,"errors":{"password":"bad value '` + proxmoxtest.RootPassword + `'"}}`,
		},
		"as it was sent":   {Status: 502, Reason: "password=a+horse+of+root"},
		"with a ticket":    {Status: 200, Body: `{"data":{"username":"` + proxmoxtest.RootPassword + `","ticket":"PVE:root@pam:SECRET"}}`},
		"with no JSON":     {Status: 200, Body: proxmoxtest.RootPassword + " PVE:root@pam:SECRET"},
		"sent to another":  {Status: 308, Reason: "Permanent Redirect"},
		"and found there":  {Status: 301, Reason: "Moved " + proxmoxtest.RootPassword},
		"ticket in reason": {Status: 503, Reason: "ticket PVE:root@pam:SECRET"},
	}
	for name, f := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.WithDisk()
			var log bytes.Buffer
			r.Conf.TokenID, r.Conf.Secret = proxmoxtest.Token, proxmoxtest.Secret
			h, err := proxmox.New(r.Conf, slog.New(slog.NewTextHandler(&log, nil)))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(h.Close)
			r.Host = h
			o := r.Order(proxmoxtest.WipeDisk())
			f.Kind, f.Method, f.Path = cluster.FaultAnswer, "POST", "/access/ticket"
			r.Fault(f)
			_, err = o.Launch(t.Context())
			if !host.IsDefinite(err) {
				t.Fatalf("got %v, want a definite error", err)
			}
			told := err.Error() + log.String()
			for _, hidden := range []string{proxmoxtest.RootPassword, "a+horse+of+root", "SECRET"} {
				if strings.Contains(told, hidden) {
					t.Errorf("told: %s", told)
				}
			}
			if got := o.Kinds(); len(got) > 0 {
				t.Errorf("effects: got %v", got)
			}
		})
	}
}

// The credential depends on the ordered target, and the request on the announced one.
func TestWipeDiskAnnouncedForAnotherOrder(t *testing.T) {
	for name, with := range map[string]bool{"with the password": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Plug()
			if with {
				r.WithDisk()
			}
			x := r.Host.Executors()[op.StorageWipe]
			a := host.Attempt{Nonce: proxmoxtest.Nonce, Number: 1, Intent: proxmoxtest.WipeDisk(), ExpiresAt: time.Now().Add(time.Hour)}
			seen, err := x.Observe(t.Context(), a)
			if err != nil {
				t.Fatal(err)
			}
			l := &op.Launching{
				Header: op.Header{OpID: "1", Nonce: proxmoxtest.Nonce, Attempt: 1, Class: op.StorageWipe, Target: a.Intent.Target},
				Node:   "pve1", Observed: seen,
				Request:    op.Request{Method: "PUT", Path: "/nodes/pve1/disks/wipedisk", Query: "disk=%2Fdev%2Fsdb"},
				Credential: r.Host.Credential(),
			}
			a.Intent.Target = op.Target{Node: "pve1", Pool: &op.Pool{Kind: op.ZFS, Name: "tank"}}
			if _, err := x.Launch(t.Context(), a, l); !host.IsDefinite(err) {
				t.Errorf("launch: got %v, want a definite error", err)
			}
			if got := r.Sim.Requests()[r.Asked:]; len(got) > 0 {
				t.Errorf("mutating requests: got %v, want none", got)
			}
		})
	}
}

// net/http quotes malformed answers in its errors.
func TestWipeDiskLoginWithoutAnAnswer(t *testing.T) {
	r := proxmoxtest.NewRawHost(t).On("POST /access/ticket", proxmoxtest.Raw("password=a+horse+of+root\r\n\r\n"))
	h := proxmoxtest.NewHost(t, proxmox.Config{BaseURL: r.URL(), WipePassword: proxmoxtest.RootPassword})
	seen := op.Observed{Found: true, Node: "pve1", Disk: &op.DiskSeen{Path: "/dev/sdb", Serial: "S4EWNX0M", Size: 1 << 40}}
	a := host.Attempt{Nonce: proxmoxtest.Nonce, Number: 1, Intent: proxmoxtest.WipeDisk(), ExpiresAt: time.Now().Add(time.Hour)}
	l := &op.Launching{
		Header: op.Header{OpID: "1", Nonce: proxmoxtest.Nonce, Attempt: 1, Class: op.StorageWipe, Target: a.Intent.Target},
		Node:   "pve1", Credential: "root@pam", Observed: seen,
		Request: op.Request{Method: "PUT", Path: "/nodes/pve1/disks/wipedisk", Query: "disk=%2Fdev%2Fsdb"},
	}
	_, err := h.Executors()[op.StorageWipe].Launch(t.Context(), a, l)
	if !host.IsDefinite(err) || strings.Contains(err.Error(), "horse") {
		t.Errorf("got %v, want a definite error without the password", err)
	}
	if got := r.Requests(); len(got) != 1 {
		t.Errorf("requests: got %q, want one login and nothing else", got)
	}
}
