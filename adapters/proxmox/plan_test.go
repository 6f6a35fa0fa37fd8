package proxmox_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
	"github.com/writ-pve/writ/internal/golden"
)

// planNow is the time of the simulated clusters, so that plans don't depend on when a test runs.
var planNow = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

func atPlanNow(o *pvesim.Options) { o.Now = clocktest.From(planNow) }

func digestOf(t *testing.T, p op.Plan) string {
	t.Helper()
	d, err := p.Digest()
	if err != nil {
		t.Fatal(err)
	}
	return d.String()
}

func TestPlanOfEveryClass(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	yes := true
	for _, kind := range proxmoxtest.Kinds {
		for _, class := range optest.Classes() {
			if class == op.StorageWipe || (!class.ActsOnGuest() && kind == pvesim.LXC) ||
				(class.ActsOnGuest() && !proxmoxtest.ActsOn(class, kind)) {
				continue
			}
			r := proxmoxtest.NewClassRig(t, true, atPlanNow)
			in := r.Rich(class, kind)
			b.WriteString(proxmoxtest.FormatPlan(r.Plan(in)))
			if class != op.GuestDestroy {
				continue
			}
			r.Sim.SetHA(107, "started")
			in.Params.Purge = &yes
			b.WriteString("with purge, and under HA: " + proxmoxtest.FormatPlan(r.Plan(in)))
		}
	}
	golden.Compare(t, "testdata/plan/classes.txt", b.String())
}

func TestPlanOfPools(t *testing.T) {
	var b strings.Builder
	for _, p := range proxmoxtest.AllPools {
		r := proxmoxtest.NewClassRig(t, true, atPlanNow)
		r.Pools()
		s := proxmoxtest.StorageOn[p]
		s.Nodes = []string{"pve1"}
		s.Content = append(slices.Clone(s.Content), "backup")
		r.Sim.AddStorage(s)
		r.Volume(pvesim.Volume{VolID: proxmoxtest.DiskOn(p), VMID: 300, Content: "images"})
		if p.Kind == op.Directory {
			r.Volume(pvesim.Volume{VolID: s.ID + ":iso/a.iso", Content: "iso", Format: "iso"})
			r.Rig.Guest(pvesim.QEMU)
			if _, err := r.Sim.AddBackup(107, s.ID); err != nil {
				t.Fatal(err)
			}
		}
		b.WriteString(proxmoxtest.FormatPlan(r.Plan(proxmoxtest.WipeOf(p, proxmoxtest.WithCleanup))))
	}
	for _, change := range []func(*pvesim.Disk){proxmoxtest.Partitions, func(d *pvesim.Disk) { d.Used = "mounted" }} {
		r := proxmoxtest.NewClassRig(t, true, atPlanNow)
		r.WithDisk(change)
		b.WriteString(proxmoxtest.FormatPlan(r.Plan(proxmoxtest.WipeDisk())))
	}
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Plug()
	b.WriteString("without the password of root: " + proxmoxtest.FormatPlan(r.Plan(proxmoxtest.WipeDisk())))
	golden.Compare(t, "testdata/plan/pools.txt", b.String())
}

// An inactive qcow2 image in a logical volume only has an approximate size.
func TestPlanOfVolumeGroupWithInactiveImage(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Pools()
	s := proxmoxtest.StorageOn[proxmoxtest.LVMPool]
	r.Sim.AddStorage(s)
	r.Volume(pvesim.Volume{VolID: s.ID + ":vm-300-disk-0.qcow2", VMID: 300, Format: "qcow2"})
	p := r.Plan(proxmoxtest.WipeOf(proxmoxtest.LVMPool))
	if len(p.Unknown) > 0 || !strings.Contains(proxmoxtest.FormatPlan(p), "vm-300-disk-0.qcow2 size=4194304") {
		t.Errorf("got %s", proxmoxtest.FormatPlan(p))
	}
}

func TestPlanNamesLinkedClones(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Rig.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks, g.Template = []string{"local:1,format=qcow2"}, true })
	g, _ := r.Sim.Guest(107)
	clone := "local:107/base-107-disk-0.qcow2/108/vm-108-disk-0.qcow2"
	r.Volume(pvesim.Volume{VolID: clone, VMID: 108, Parent: g.Disks[0]})
	r.Neighbour(108, "pve1", pvesim.QEMU, map[string]string{"scsi5": clone})
	p := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
	if !slices.ContainsFunc(p.Remains, func(i op.PlanItem) bool { return i.Kind == op.PlanClone && i.Name == clone }) {
		t.Errorf("remains: got %+v, want the clone %s", p.Remains, clone)
	}
	if len(p.Obstacles) != 1 || !strings.Contains(p.Obstacles[0].Text, clone) {
		t.Errorf("obstacles: got %q, want the clone alone", p.Obstacles)
	}
}

func TestPlanNamesMissingPrivileges(t *testing.T) {
	cases := []struct {
		name, guests, cluster, root, says string
		lost                              bool
	}{
		{
			"pools", "VM.Audit VM.Config.Disk VM.Backup",
			"Sys.Audit Datastore.Audit Datastore.AllocateSpace", "", "Pool.Audit on /pool", true,
		},
		{
			"the access control", "VM.Audit VM.Config.Disk VM.Backup",
			"Pool.Audit Datastore.Audit Datastore.AllocateSpace", "Sys.Audit", "Sys.Audit on /access", true,
		},
		{"storages", "VM.Audit VM.Config.Disk VM.Backup", "Sys.Audit Pool.Audit", "", "Datastore.Audit on /storage", false},
		{"backups", "VM.Audit VM.Config.Disk", "Sys.Audit Pool.Audit Datastore.Audit", "", "VM.Backup on /vms/107", false},
		{
			"a disk's size", "VM.Audit VM.Backup", "Sys.Audit Pool.Audit Datastore.Audit", "",
			"Datastore.Audit on /storage/local-lvm and VM.Config.Disk on /vms/107", true,
		},
		{"all guests", "", "Sys.Audit Pool.Audit Datastore.Audit Datastore.AllocateSpace", "", "VM.Audit on /vms, with propagate", false},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, atPlanNow)
			in := r.Rich(op.GuestDestroy, pvesim.QEMU)
			if c.name != "a disk's size" {
				r.Sim.EditGuest(107, map[string]string{"unused0": ""}) // whose size the storage alone says
			}
			// Other roles of the names take the place of those that were granted.
			r.Sim.AddRole("Guests", strings.Fields(c.guests)...)
			r.Sim.AddRole("Cluster", strings.Fields(c.cluster)...)
			r.Sim.AddRole("Root", strings.Fields(c.root)...)
			r.Sim.Grant("/", "svc@pve", "Root", false)
			r.Sim.AddRole("One", "VM.Audit")
			r.Sim.Grant("/vms/107", "svc@pve", "One", false)
			if c.guests != "" {
				r.Sim.Revoke("/vms/107", "svc@pve")
			}
			p := r.Plan(in)
			i := slices.IndexFunc(p.Unknown, func(g op.PlanGap) bool { return strings.Contains(g.Why, c.says) && g.TakenAway == c.lost })
			if i < 0 {
				t.Fatalf("unknown: got %+v, want one that says %q and is about what is taken away: %t", p.Unknown, c.says, c.lost)
			}
			if _, err := p.Digest(); (err != nil) != c.lost {
				t.Errorf("digest: got error %v, want one: %t", err, c.lost)
			}
		})
	}
}

// Plans are the same with a shared token and with one for each attempt.
func TestPlanOnlyReads(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	in := r.Rich(op.GuestDestroy, pvesim.QEMU)
	asked := len(r.Sim.Requests())
	effects := len(r.Sim.Effects())
	first := proxmoxtest.FormatPlan(r.Plan(in))
	for _, q := range r.Sim.Requests()[asked:] {
		if q.Method != "GET" {
			t.Errorf("request: got %s %s, want GET alone", q.Method, q.Path)
		}
	}
	if got := len(r.Sim.Effects()); got != effects {
		t.Errorf("effects: got %d, want %d", got, effects)
	}
	r.Host = proxmoxtest.NewHost(t, r.Conf)
	if again := proxmoxtest.FormatPlan(r.Plan(in)); again != first {
		t.Errorf("with a shared token: got\n%swant\n%s", again, first)
	}
}

// The node may be left out. A missing guest is an obstacle.
func TestPlanFindsTheGuest(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	in := r.Rich(op.GuestStop, pvesim.QEMU)
	in.Target.Node = ""
	if p := r.Plan(in); p.Target.Node != "pve1" || len(p.Stops) != 1 || len(p.Obstacles) > 0 {
		t.Errorf("got %+v, want a guest on pve1 that is stopped", p)
	}
	for _, g := range []op.Guest{{Type: op.QEMU, VMID: 999}, {Type: op.LXC, VMID: 107}} {
		for _, node := range []string{"", "pve1"} {
			in.Target = op.Target{Node: node, Guest: &g}
			p := r.Plan(in)
			if len(p.Obstacles) != 1 || !strings.Contains(p.Obstacles[0].Text, "guest "+fmt.Sprint(g.VMID)) || len(p.TakesAway) > 0 {
				t.Errorf("%v on %q: got %+v, want one obstacle and nothing taken", g, node, p)
			}
		}
	}
	in.Target = op.Target{Node: "pve1", Volume: "local-lvm:x"}
	if _, err := r.Host.Plan(t.Context(), in); err == nil {
		t.Error("a stop of a volume: got no error")
	}
}

// Only the snapshot's configuration names the volume with its memory.
func TestPlanIncludesSnapshotMemory(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Rig.Guest(pvesim.QEMU, proxmoxtest.Running)
	r.AsRoot("POST", "/nodes/pve1/qemu/107/snapshot?snapname=live&vmstate=1")
	const memory = "local-lvm:vm-107-state-live"
	takesIt := func(p op.Plan) bool {
		return slices.ContainsFunc(p.TakesAway, func(i op.PlanItem) bool {
			return i.Kind == op.PlanVolume && i.Name == memory && i.Size != nil && *i.Size > 0
		})
	}
	for class, want := range map[op.Class]bool{op.GuestDestroy: true, op.SnapshotDelete: true, op.SnapshotRollback: false} {
		in := proxmoxtest.GuestIntent(class, pvesim.QEMU)
		if class != op.GuestDestroy {
			in.Params.Snapshot = "live"
		}
		p := r.Plan(in)
		if takesIt(p) != want {
			t.Errorf("%s takes away %+v, want %s among it: %t", class, p.TakesAway, memory, want)
		}
		digestOf(t, p)
	}
}

// A size that the configuration doesn't state comes from the storage.
func TestPlanReadsSizes(t *testing.T) {
	const onStorage = 1 << 30
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Rig.Guest(pvesim.QEMU)
	for text, want := range map[string]int64{
		"32G": 32 << 30, "528K": 528 << 10, "1.5M": 3 << 19, "2T": 2 << 40, "4194304": 4 << 20, "0": 0,
		"much": onStorage, "": onStorage, "G": onStorage, "-1G": onStorage, "NaN": onStorage,
		"Inf": onStorage, "99999999T": onStorage, "1e400": onStorage, "1G1": onStorage,
	} {
		r.Sim.EditGuest(107, map[string]string{"scsi0": "local-lvm:vm-107-disk-0,size=" + text})
		p := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
		i := slices.IndexFunc(p.TakesAway, func(i op.PlanItem) bool { return i.Name == "local-lvm:vm-107-disk-0" })
		if i < 0 || p.TakesAway[i].Size == nil || *p.TakesAway[i].Size != want {
			t.Errorf("size=%s: got %+v, want a disk of %d bytes", text, p.TakesAway, want)
		}
	}
}

func TestPlanNamesOfflineNode(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	in := r.Rich(op.GuestDestroy, pvesim.QEMU)
	was := digestOf(t, r.Plan(in))
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})
	p := r.Plan(in)
	var away []string
	for _, g := range p.Unknown {
		if strings.Contains(g.What, "of node pve2") && !g.TakenAway {
			away = append(away, g.What)
		}
	}
	if len(away) != 2 {
		t.Errorf("unknown: got %+v, want the backups on two storages of pve2", p.Unknown)
	}
	if got := digestOf(t, p); got != was {
		t.Errorf("digest: got %s, it was %s", got, was)
	}
}
