package proxmoxtest

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

const shared107 = "local-lvm:vm-107-disk-1"

// Rich makes guest 107 with everything that a plan can show, and returns an intent of a class on it, its disk or its
// backup.
func (r *ClassRig) Rich(c op.Class, kind pvesim.Kind) op.Intent {
	r.T.Helper()
	in := GuestIntent(c, kind)
	about := in.About()
	running := c == op.SnapshotRollback || about.Requires(class.Running)
	r.Rig.Guest(kind, func(g *pvesim.Guest) {
		g.Snapshots = []string{"first", Before}
		g.Running = running
		g.Pool = "team"
		g.Paused = about.Requires(class.Asleep)
	})

	r.Rig.Guest(kind, func(g *pvesim.Guest) {
		g.VMID, g.Name = 106, "neighbour"
		g.Disks = []string{"local-lvm:1"}
	})
	shared, foreign := "scsi5", "scsi7"
	if kind == pvesim.LXC {
		shared, foreign = "mp5", "mp7"
	}
	r.Sim.EditGuest(106, map[string]string{shared: shared107})

	r.Volume(pvesim.Volume{VolID: "local-lvm:vm-107-disk-9", VMID: 107, Size: 3 << 30})
	r.Sim.EditGuest(107, map[string]string{"unused0": "local-lvm:vm-107-disk-9", foreign: "local-lvm:vm-106-disk-0,size=1G"})
	r.Sim.AddStorage(pvesim.Storage{
		ID: "vault", Type: "nfs", Path: "/mnt/pve/vault", Content: []string{"backup"}, Shared: true, Nodes: []string{"pve2"},
	})
	r.Sim.AddStorage(pvesim.Storage{
		ID: "attic", Type: "nfs", Path: "/mnt/pve/attic", Content: []string{"backup"}, Shared: true, Disabled: true,
	})

	own := r.Backup(107)
	r.Add(r.Sim.AddVolume(pvesim.Volume{
		VolID: "local:backup/vzdump-" + string(kind) + "-107-2026_11_01-02_00_00.tar.zst",
		Node:  "pve2", VMID: 107, Size: 5, Content: "backup",
		Format: "tar.zst", Protected: true,
	}))
	r.Backup(106)

	if r.Sim.AddReplication(107, "pve2") == "" || r.Sim.AddReplication(106, "pve2") == "" {
		r.T.Fatal("no replication job")
	}
	r.Sim.AddBackupJob(106, 107)
	r.Sim.AddBackupJob(107)
	r.Sim.AddBackupJob(106)

	r.Sim.AddUser("owner@pve", "")
	r.Sim.Grant("/vms/107", "owner@pve", "PVEVMAdmin", true)
	r.Sim.Grant("/vms/106", "owner@pve", "PVEVMUser", true)

	switch c { //nolint:exhaustive // the others need nothing more
	case op.RestoreOverwrite:
		in.Params.Archive, in.Params.Storage = own, "local-lvm"
	case op.VolumeDelete:
		in.Target = op.Target{Node: "pve1", Volume: shared107}
	case op.BackupDelete, op.BackupProtect:
		in.Target = op.Target{Node: "pve1", Volume: own}
	}
	return in
}

func (r *ClassRig) Plan(in op.Intent) op.Plan {
	r.T.Helper()
	p, err := r.Host.Plan(r.T.Context(), in)
	if err != nil {
		r.T.Fatal(err)
	}
	return p
}

// FormatPlan returns a plan as lines.
func FormatPlan(p op.Plan) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", p.Class, p.Target)
	list := func(title string, items []op.PlanItem) {
		for _, i := range items {
			fmt.Fprintf(&b, "  %s %s %s", title, i.Kind, i.Name)
			if i.Size != nil {
				fmt.Fprintf(&b, " size=%d", *i.Size)
			}
			if i.Time != 0 {
				fmt.Fprintf(&b, " time=%d", i.Time)
			}
			if i.Note != "" {
				fmt.Fprintf(&b, " (%s)", i.Note)
			}
			if len(i.Users) > 0 {
				fmt.Fprintf(&b, " users=%s", strings.Join(i.Users, ","))
			}
			b.WriteByte('\n')
		}
	}

	list("takes", p.TakesAway)
	list("stops", p.Stops)
	list("leaves", p.Remains)
	for _, o := range p.Obstacles {
		fmt.Fprintf(&b, "  obstacle %s\n", o)
	}
	for _, g := range p.Unknown {
		fmt.Fprintf(&b, "  unknown %s: %s (taken away: %t)\n", g.What, g.Why, g.TakenAway)
	}

	if d, err := p.Digest(); err != nil {
		fmt.Fprintf(&b, "  no digest: %v\n", err)
	} else {
		fmt.Fprintf(&b, "  digest %s\n", d)
	}
	return b.String()
}
