package proxmoxtest

import (
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Dump orders a backup of guest 107.
func (r *ClassRig) Dump(kind pvesim.Kind, change ...func(*pvesim.Guest)) *Order {
	r.T.Helper()
	r.Guest(kind, change...)
	return r.Order(op.Intent{
		Class: op.BackupCreate, Target: Target(op.GuestType(kind), 107), Params: op.Params{Storage: "local"},
	})
}

func (r *ClassRig) Backups() int {
	n := 0
	for _, v := range r.Sim.Volumes() {
		if v.Content == "backup" {
			n++
		}
	}
	return n
}

// Backup makes a backup of a guest on local.
func (r *ClassRig) Backup(vmid int) string {
	r.T.Helper()
	v, err := r.Sim.AddBackup(vmid, "local")
	if err != nil {
		r.T.Fatal(err)
	}
	return v.VolID
}

// Restore orders a restore over guest 107 from a backup of guest 106 of the same kind.
func (r *ClassRig) Restore(kind pvesim.Kind, change ...func(*pvesim.Guest)) *Order {
	r.T.Helper()
	r.Guest(kind, change...)
	r.Guest(kind, func(g *pvesim.Guest) {
		g.VMID, g.Name = 106, "saved"
		g.Disks = []string{"local-lvm:1"}
	})
	return r.Order(RestoreOf(kind, r.Backup(106)))
}

func RestoreOf(kind pvesim.Kind, archive string) op.Intent {
	return op.Intent{
		Class: op.RestoreOverwrite, Target: Target(op.GuestType(kind), 107),
		Params: op.Params{Archive: archive, Storage: "local-lvm"},
	}
}

func (r *ClassRig) DropBackup() {
	for _, v := range r.Sim.Volumes() {
		if v.Content == "backup" {
			r.Sim.DropVolume(v.Node, v.VolID)
		}
	}
}

// SwapBackup replaces the backup by one of another size.
func (r *ClassRig) SwapBackup() {
	r.T.Helper()
	for _, v := range r.Sim.Volumes() {
		if v.Content != "backup" {
			continue
		}
		r.Sim.DropVolume(v.Node, v.VolID)
		v.Size++
		if err := r.Sim.AddVolume(v); err != nil {
			r.T.Fatal(err)
		}
	}
}

// PlayAt plays an order and calls do before a stage of its task.
func (o *Order) PlayAt(stage string, do func()) Ending {
	o.r.T.Helper()
	held := o.r.Fault(cluster.Fault{Kind: cluster.TaskHold, Auth: o.L.Credential, Stage: stage})
	upid, err := o.Launch(o.r.T.Context())
	if err != nil {
		o.r.T.Fatal(err)
	}
	<-held.Reached()
	do()
	held.Release()
	return o.Settle(upid, err)
}

// Tasks returns the tasks found for an order.
func (r *ClassRig) Tasks(o *Order) host.TaskSearch {
	r.T.Helper()
	s, err := o.X.FindTasks(r.T.Context(), o.L)
	if err != nil {
		r.T.Fatal(err)
	}
	return s
}

// AgedProbe probes an order with a successful task as if it had been announced a minute ago.
func (o *Order) AgedProbe() host.Finding {
	o.r.T.Helper()
	l := *o.L
	l.At = l.At.Add(-time.Minute)
	f, err := o.X.Probe(o.r.T.Context(), &l, "OK", nil)
	if err != nil {
		o.r.T.Fatal(err)
	}
	if f.Evidence.Effect != op.EffectDone {
		o.r.T.Fatalf("got %+v, want done", f)
	}
	return f
}
