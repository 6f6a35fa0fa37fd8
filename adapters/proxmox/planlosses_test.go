package proxmox_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// taken returns the only item of a kind that a plan takes away.
func taken(t *testing.T, p op.Plan, kind op.PlanKind, name string) {
	t.Helper()
	var names []string
	for _, i := range p.TakesAway {
		if i.Kind == kind {
			names = append(names, i.Name)
		}
	}
	if !slices.Contains(names, name) {
		t.Errorf("taken away of kind %s: got %q, want %q among it", kind, names, name)
	}
}

// Removing a whole backup job changes the digest, compared with removing a guest from it.
func TestPlanOfBackupJobs(t *testing.T) {
	yes := true
	plan := func(vmids ...int) op.Plan {
		r := proxmoxtest.NewClassRig(t, true, atPlanNow)
		r.Rig.Guest(pvesim.QEMU)
		r.Sim.AddBackupJob(vmids...)
		in := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
		in.Params.Purge = &yes
		return r.Plan(in)
	}
	place, whole := plan(106, 107), plan(107)
	taken(t, place, op.PlanBackupJob, "backup-1")
	taken(t, whole, op.PlanBackupJob, "backup-1 as a whole")
	if digestOf(t, place) == digestOf(t, whole) {
		t.Error("digest: got one for a place in a job and for the job, want two")
	}
}

// Removing a storage's definition changes the digest, compared with removing a node from it.
func TestPlanOfStorageDefinitions(t *testing.T) {
	plan := func(nodes ...string) op.Plan {
		r := proxmoxtest.NewClassRig(t, true, atPlanNow)
		r.Pools()
		s := proxmoxtest.StorageOn[proxmoxtest.LVMPool]
		s.Nodes = nodes
		r.Sim.AddStorage(s)
		return r.Plan(proxmoxtest.WipeOf(proxmoxtest.LVMPool, proxmoxtest.WithCleanup))
	}
	whole, place := plan("pve1"), plan("pve1", "pve2")
	taken(t, whole, op.PlanStorage, "on-vg1")
	taken(t, place, op.PlanStorage, "on-vg1 on node pve1")
	if digestOf(t, place) == digestOf(t, whole) {
		t.Error("digest: got one for both, want two")
	}
}

// A rollback discards changes to every disk in the snapshot, including those of other guests.
func TestRollbackPlanIncludesForeignDisks(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Rig.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.VMID, g.Name, g.Disks = 106, "neighbour", []string{"local-lvm:1"} })
	r.Rig.Guest(pvesim.QEMU)
	r.Sim.EditGuest(107, map[string]string{"scsi7": "local-lvm:vm-106-disk-0,size=1G", "ide2": "local:iso/a.iso,media=cdrom"})
	if !r.Sim.AddSnapshot(107, proxmoxtest.Before, "") {
		t.Fatal("no snapshot")
	}
	in := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	in.Params.Snapshot = proxmoxtest.Before
	p := r.Plan(in)
	taken(t, p, op.PlanContent, "local-lvm:vm-106-disk-0")
	digestOf(t, p)
	for _, i := range p.TakesAway {
		if strings.Contains(i.Name, "iso") {
			t.Errorf("taken away: got %+v, and an image in a CD drive stays as it is", i)
		}
	}
}

func TestPlanReportsHiddenPools(t *testing.T) {
	for name, hide := range map[string]func(r *proxmoxtest.ClassRig){
		"something else said on the pool": func(r *proxmoxtest.ClassRig) { r.Sim.Grant("/pool/team", "svc@pve", "Other", true) },
		"not passed on":                   func(r *proxmoxtest.ClassRig) { r.Sim.Grant("/pool", "svc@pve", "Pools", false) },
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true, atPlanNow)
			r.Rig.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Pool = "team" })
			r.Sim.AddRole("Other", "VM.Audit")
			r.Sim.AddRole("Pools", "Pool.Audit")
			hide(r)
			p := r.Plan(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
			if _, err := p.Digest(); err == nil || !strings.Contains(err.Error(), "Pool.Audit on /pool") {
				t.Errorf("digest: got error %v with %+v, want that the token does not see all pools", err, p.TakesAway)
			}
		})
	}
}

// A missing or hidden target has no digest. It would mean that nothing is lost.
func TestPlanOfMissingTargetHasNoDigest(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Rig.Guest(pvesim.QEMU)
	away := proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)
	away.Target.Guest = &op.Guest{Type: op.QEMU, VMID: 999}
	nowhere := away
	nowhere.Target.Node = ""
	snapshot := proxmoxtest.GuestIntent(op.SnapshotRollback, pvesim.QEMU)
	snapshot.Params.Snapshot = "nosuch"
	volume := op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: "local-lvm:vm-999-disk-0"}}
	for _, in := range []op.Intent{away, nowhere, snapshot, volume} {
		p := r.Plan(in)
		if d, err := p.Digest(); err == nil || len(p.Obstacles) == 0 {
			t.Errorf("%s of %s: got digest %s, obstacles %q, want an obstacle and no digest", in.Class, in.Target, d, p.Obstacles)
		}
	}
	// Right before a launch it is still an answer, not an error that is tried again.
	seen, err := r.Host.Executors()[op.SnapshotRollback].Observe(t.Context(), host.Attempt{Intent: snapshot, Planned: true})
	if err != nil || seen.Snapshot != nil || !seen.Found {
		t.Errorf("look again: got %+v, %v, want the guest without the snapshot", seen, err)
	}
}

// The host refuses to destroy a replicated guest without purge.
func TestReplicationBlocksDestroyWithoutPurge(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		r := proxmoxtest.NewClassRig(t, true, atPlanNow)
		r.Rig.Guest(kind)
		if r.Sim.AddReplication(107, "pve2") == "" {
			t.Fatal("no replication job")
		}
		in := proxmoxtest.GuestIntent(op.GuestDestroy, kind)
		want := []string{"replication: the guest is replicated (107-0 to pve2); remove that first, or order it with purge"}
		if got := r.Plan(in).Obstacles.Strings(); !slices.Equal(got, want) {
			t.Errorf("%s: obstacles: got %q, want %q", kind, got, want)
		}
		purge := true
		in.Params.Purge = &purge
		p := r.Plan(in)
		if len(p.Obstacles) > 0 {
			t.Errorf("%s with purge: obstacles: got %q, want none", kind, p.Obstacles)
		}
		taken(t, p, op.PlanReplication, "107-0 to pve2")
	}
}

// The service needs further privileges only for writs with a plan.
func TestPrivilegesForPlansAreEnough(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true, atPlanNow)
	r.Pools()
	r.Sim.AddStorage(proxmoxtest.StorageOn[proxmoxtest.LVMPool])
	classes := map[op.Class]access.Reach{op.StorageWipe: {}}
	r.SetUp(classes)
	planned := func() error {
		a := host.Attempt{Intent: proxmoxtest.WipeOf(proxmoxtest.LVMPool, proxmoxtest.WithCleanup), Planned: true}
		_, err := r.Host.Executors()[op.StorageWipe].Observe(t.Context(), a)
		return err
	}
	if err := planned(); err == nil || !strings.Contains(err.Error(), "Datastore.Allocate on /storage/on-vg1") {
		t.Errorf("without: got error %v, want it to name the right", err)
	}
	plans := access.PlanNeeds(r.Host.Mode(), classes)
	if lacks, err := r.Host.Access.MissingPrivileges(t.Context(), plans); err != nil || len(lacks) != 1 || lacks[0].Must {
		t.Errorf("what is missing: got %+v, %v, want one that nothing else needs", lacks, err)
	}
	r.Sim.AddRole("Plans", "Datastore.Allocate", "Datastore.Audit")
	r.Sim.Grant("/storage", proxmoxtest.ServiceUser, "Plans", true)
	if lacks, err := r.Host.Access.MissingPrivileges(t.Context(), plans); err != nil || len(lacks) > 0 {
		t.Errorf("what is missing once it is given: got %+v, %v, want nothing", lacks, err)
	}
	if err := planned(); err != nil {
		t.Errorf("with it: got error %v", err)
	}
	needs := slices.Concat(access.Needs(r.Host.Mode(), classes), plans)
	if more, err := r.Host.Access.ExcessPrivileges(t.Context(), needs); err != nil || len(more) > 0 {
		t.Errorf("what is too much: got %+v, %v, want nothing", more, err)
	}
}
