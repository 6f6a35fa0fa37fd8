package proxmox_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// backupOf backs guest 107 up, a minute after the last backup.
func backupOf(r *proxmoxtest.ClassRig) string {
	r.Shift.Add(int64(time.Minute))
	return r.Backup(107)
}

// reused assigns VMID 107 to another guest. An empty name keeps the old one.
func reused(r *proxmoxtest.ClassRig, kind pvesim.Kind, name string) {
	r.Sim.DestroyGuest(107)
	r.Rig.Guest(kind, func(g *pvesim.Guest) {
		if name != "" {
			g.Name = name
		}
	})
}

// remains returns the kind and the note of a backup in a plan.
func remains(t *testing.T, p op.Plan, volid string) (op.PlanKind, string) {
	t.Helper()
	for _, i := range p.Remains {
		if i.Name == volid {
			return i.Kind, i.Note
		}
	}
	t.Fatalf("remains: got %+v, want %s among it", p.Remains, volid)
	return "", ""
}

func wantBackup(t *testing.T, p op.Plan, volid string, kind op.PlanKind, says string) {
	t.Helper()
	if k, note := remains(t, p, volid); k != kind || !strings.Contains(note, says) {
		t.Errorf("%s: got %s (%s), want %s that says %q", volid, k, note, kind, says)
	}
}

func TestPlanShowsOwnersOfBackups(t *testing.T) {
	same := func(change map[string]string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, change) }
	}
	cases := map[string]struct {
		kind  pvesim.Kind
		since func(*proxmoxtest.ClassRig)
		want  op.PlanKind
		says  string
	}{
		"unchanged VM": {pvesim.QEMU, same(nil), op.PlanBackup, "of this guest"},
		"renamed VM":   {pvesim.QEMU, same(map[string]string{"name": "shop"}), op.PlanBackup, "of this guest"},
		"rolled back VM": {
			pvesim.QEMU, same(map[string]string{"vmgenid": "5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f"}), op.PlanBackup, "of this guest",
		},
		"VM with another UUID": {
			pvesim.QEMU, same(map[string]string{"smbios1": "uuid=5c6f0f0e-7a3b-4d1c-9e2f-0a1b2c3d4e5f"}),
			op.PlanBackup, `can't tell whose it is: of virtual machine "web"`,
		},
		"another VM": {
			pvesim.QEMU, func(r *proxmoxtest.ClassRig) { reused(r, pvesim.QEMU, "shop") },
			op.PlanOtherBackup, `of another guest, virtual machine "web"`,
		},
		"another VM of the same name": {
			pvesim.QEMU, func(r *proxmoxtest.ClassRig) { reused(r, pvesim.QEMU, "") },
			op.PlanOtherBackup, `of another guest, virtual machine "web"`,
		},
		"a container in a VM's place": {
			pvesim.QEMU, func(r *proxmoxtest.ClassRig) { reused(r, pvesim.LXC, "") },
			op.PlanOtherBackup, `of another guest, virtual machine "web"`,
		},
		"unchanged container": {pvesim.LXC, same(nil), op.PlanBackup, "of this guest"},
		"another container": {
			pvesim.LXC, func(r *proxmoxtest.ClassRig) { reused(r, pvesim.LXC, "shop") },
			op.PlanOtherBackup, `of another guest, container "web"`,
		},
		"a container of the same name": {
			pvesim.LXC, func(r *proxmoxtest.ClassRig) { reused(r, pvesim.LXC, "") },
			op.PlanBackup, `can't tell whose it is: of container "web" (other MAC addresses)`,
		},
		"a container with the same MAC": {
			pvesim.LXC, same(map[string]string{"hostname": "shop"}), op.PlanBackup,
			`can't tell whose it is: of container "web" (same MAC addresses; other name)`,
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(c.kind)
			archive := backupOf(r)
			c.since(r)
			g, _ := r.Sim.Guest(107)
			wantBackup(t, r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, g.Kind)), archive, c.want, c.says)
		})
	}
}

func TestPlanWithUnreadableBackups(t *testing.T) {
	for says, change := range map[string]func(*proxmoxtest.ClassRig){
		"Permission check failed (/vms/107, VM.Backup) for token svc@pve!writ": func(r *proxmoxtest.ClassRig) {
			r.Sim.AddRole("Guests", "VM.Audit", "VM.Config.Disk") // and all of the storage
		},
		"ERROR: archive contains no configuration file": func(r *proxmoxtest.ClassRig) {
			v := r.Sim.Volumes()
			i := slices.IndexFunc(v, func(v pvesim.Volume) bool { return v.Content == "backup" })
			r.Sim.DropVolume(v[i].Node, v[i].VolID)
			v[i].Archive = nil
			r.Volume(v[i])
		},
		"proxmox-backup-client failed: missing key": func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/vzdump/extractconfig",
				Status: 500, Reason: "proxmox-backup-client failed: missing key",
			})
		},
		"the configuration in the backup is empty": func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{
				Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/vzdump/extractconfig", Status: 200, Body: `{"data":""}`,
			})
		},
	} {
		t.Run(says, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(pvesim.QEMU)
			archive := backupOf(r)
			change(r)
			wantBackup(t, r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)),
				archive, op.PlanBackup, "can't tell whose it is: "+says)
		})
	}
}

func TestPlanShowsDisksMissingInBackups(t *testing.T) {
	const disk1 = "local-lvm:vm-107-disk-1,size=1G"
	cases := map[string]struct {
		kind          pvesim.Kind
		before, since map[string]string
		lacks         string // empty: nothing
	}{
		"all of a VM": {pvesim.QEMU, nil, nil, ""},
		"backup=0":    {pvesim.QEMU, map[string]string{"scsi1": disk1 + ",backup=0"}, nil, "scsi1"},
		"backup=0 until yesterday": {
			pvesim.QEMU, map[string]string{"scsi1": disk1 + ",backup=0"}, map[string]string{"scsi1": disk1}, "scsi1",
		},
		"detached disk":                {pvesim.QEMU, map[string]string{"scsi1": "", "unused0": "local-lvm:vm-107-disk-1"}, nil, "unused0"},
		"disk added since":             {pvesim.QEMU, nil, map[string]string{"scsi2": "local-lvm:vm-107-disk-2,size=1G"}, "scsi2"},
		"disk on another bus since":    {pvesim.QEMU, nil, map[string]string{"scsi1": "", "virtio1": disk1}, ""},
		"disk moved since":             {pvesim.QEMU, nil, map[string]string{"scsi1": "local:107/vm-107-disk-0.qcow2,size=1G"}, ""},
		"disk replaced by a new one":   {pvesim.QEMU, nil, map[string]string{"scsi1": "local:107/vm-107-disk-0.qcow2,size=9G"}, "scsi1"},
		"disk for cloud-init":          {pvesim.QEMU, map[string]string{"ide2": "local-lvm:vm-107-cloudinit,media=cdrom"}, nil, ""},
		"mount point":                  {pvesim.LXC, nil, nil, "mp0"},
		"mount point with backup=1":    {pvesim.LXC, map[string]string{"mp0": disk1 + ",mp=/data,backup=1"}, nil, ""},
		"mount point and a bind mount": {pvesim.LXC, map[string]string{"mp1": "/srv,mp=/srv"}, nil, "mp0"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(c.kind)
			r.Sim.EditGuest(107, c.before)
			archive := backupOf(r)
			r.Sim.EditGuest(107, c.since)
			_, note := remains(t, r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, c.kind)), archive)
			if _, lacks, _ := strings.Cut(note, "WITHOUT "); lacks != c.lacks {
				t.Errorf("got %q, want it to lack %q", note, c.lacks)
			}
		})
	}
}

func TestPlanMarksDisksWithoutBackup(t *testing.T) {
	for kind, drive := range map[pvesim.Kind]string{pvesim.QEMU: "scsi1", pvesim.LXC: "mp0"} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(kind)
		r.Sim.EditGuest(107, map[string]string{drive: "local-lvm:vm-107-disk-1,size=1G,backup=0"})
		for _, i := range r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, kind)).TakesAway {
			if i.Kind == op.PlanVolume && strings.Contains(i.Note, "backups leave it out") != strings.HasPrefix(i.Note, drive) {
				t.Errorf("%s %s: got %q, want it to be said of %s alone", kind, i.Name, i.Note, drive)
			}
		}
	}
}

// The plan also shows a restored backup of another VMID, and the disks that it lacks.
func TestPlanOfRestoreShowsBackup(t *testing.T) {
	for kind, says := range map[pvesim.Kind]string{
		pvesim.QEMU: `this one is restored; of another guest, virtual machine "saved"`,
		pvesim.LXC:  `this one is restored; of another guest, container "saved"; WITHOUT mp0; comes back EMPTY: mp0`,
	} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(kind)
		r.Rig.Guest(kind, func(g *pvesim.Guest) { g.VMID, g.Name = 106, "saved" })
		foreign, own := r.Backup(106), backupOf(r)
		p := r.Plan(proxmoxtest.RestoreOf(kind, foreign))
		wantBackup(t, p, foreign, op.PlanOtherBackup, says)
		wantBackup(t, p, own, op.PlanBackup, "of this guest")
	}
}

func TestPlanOfBackupDeleteShowsOwner(t *testing.T) {
	for says, since := range map[string]func(*proxmoxtest.ClassRig){
		`of virtual machine "web", which is guest 107 now (same SMBIOS uuid`: func(*proxmoxtest.ClassRig) {},
		`of virtual machine "web", and guest 107 is another one now: virtual machine "shop"`: func(r *proxmoxtest.ClassRig) {
			reused(r, pvesim.QEMU, "shop")
		},
		`of virtual machine "web"; token svc@pve!writ sees no guest 107 now`: func(r *proxmoxtest.ClassRig) { r.Sim.DestroyGuest(107) },
	} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU)
		older, archive := backupOf(r), backupOf(r)
		since(r)
		p := r.Plan(op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: archive}})
		if len(p.TakesAway) != 1 || !strings.Contains(p.TakesAway[0].Note, says) {
			t.Errorf("taken away: got %+v, want it to say %q", p.TakesAway, says)
		}
		wantBackup(t, p, older, op.PlanBackup, "of the same guest")
	}
}

// Archives are read until one is the guest's, and never right before a launch.
func TestPlanReadsFewArchives(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	var all []string
	for range 20 {
		all = append(all, backupOf(r))
	}
	in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	reads := func(do func()) int {
		before := r.Calls.Number("/vzdump/extractconfig")
		do()
		return r.Calls.Number("/vzdump/extractconfig") - before
	}
	var p op.Plan
	if n := reads(func() { p = r.Plan(in) }); n != 3 {
		t.Errorf("archives read: got %d, want the newest 3", n)
	}
	wantBackup(t, p, all[19], op.PlanBackup, "of this guest")
	wantBackup(t, p, all[0], op.PlanBackup, "not checked whose it is")
	reused(r, pvesim.QEMU, "shop")
	if n := reads(func() { p = r.Plan(in) }); n != 12 {
		t.Errorf("archives of another guest read: got %d, want 12", n)
	}
	if n := reads(func() {
		if _, err := r.Host.Executors()[op.GuestDestroy].Observe(t.Context(), host.Attempt{Intent: in, Planned: true}); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("archives read before a launch: got %d, want none", n)
	}
}

func TestBackupsAreListedWithoutTheirGuest(t *testing.T) {
	const noted = "local:backup/vzdump-qemu-107-2020_01_01-00_00_00.vma.zst"
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU)
	archive := backupOf(r)
	r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: noted, Node: "pve1", VMID: 107, Size: 1, Content: "backup", CTime: 1577836800, Notes: "old shop"}))
	r.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Shared: true, Offline: true, Content: []string{"backup"}})

	for _, item := range r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)).Remains {
		if item.HostNotes != "" {
			t.Errorf("the plan of a destroy has the notes of %s", item.Name)
		}
	}

	r.Sim.DestroyGuest(107)
	p, err := r.Host.PlanBackups(t.Context(), 107)
	if err != nil {
		t.Fatal(err)
	}

	wantBackup(t, p, archive, op.PlanBackup, `of virtual machine "web"`)
	if !slices.ContainsFunc(p.Remains, func(i op.PlanItem) bool { return i.Name == noted && i.HostNotes == "old shop" && i.Time == 1577836800 }) {
		t.Errorf("got %+v, want the older backup with its date and notes", p.Remains)
	}
	if len(p.Unknown) != 1 || !strings.Contains(p.Unknown[0].What, "storage nas") {
		t.Errorf("got %+v, want the storage that is off", p.Unknown)
	}
}
