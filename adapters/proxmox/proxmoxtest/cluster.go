package proxmoxtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Listed returns the row of guest 107 in the list of all guests.
func (r *ClassRig) Listed() map[string]any {
	r.T.Helper()
	req, err := http.NewRequestWithContext(r.T.Context(), http.MethodGet, r.Conf.BaseURL+"/api2/json/cluster/resources?type=vm", nil)
	r.Add(err)
	req.Header.Set("Authorization", "PVEAPIToken="+Token+"="+Secret)
	resp, err := http.DefaultClient.Do(req)
	r.Add(err)
	defer resp.Body.Close()
	var list struct {
		Data []map[string]any `json:"data"`
	}
	r.Add(json.NewDecoder(resp.Body).Decode(&list))
	for _, row := range list.Data {
		if row["vmid"] == any(float64(107)) {
			return row
		}
	}
	return nil
}

// Broadcast makes the nodes exchange the states of their guests, which the list then shows.
func (r *ClassRig) Broadcast() { r.Shift.Add(int64(11 * time.Second)) }

// WantScope checks the gate's decision about guest 107 with the present facts.
func (r *ClassRig) WantScope(rule gate.BenignRule, kind pvesim.Kind, want gate.Reason, says string) {
	r.T.Helper()
	rule.Callers = []string{"ci"}
	for _, c := range op.Orderable() {
		if c.Benign() {
			rule.Classes = append(rule.Classes, c)
		}
	}
	p, err := gate.Compile(gate.PolicyDocument{Version: 1, Benign: []gate.BenignRule{rule}}, 1)
	r.Add(err)

	for _, class := range rule.Classes {
		if !ActsOn(class, kind) {
			continue
		}
		in := GuestIntent(class, kind)
		site := gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"}
		auth, d := gate.Authenticate(time.Now(), p, site, gate.Submission{Intent: in, Caller: "ci"})
		if auth == nil {
			r.T.Fatalf("%s: %s: %s", class, d.Reason, d.Detail)
		}

		facts, err := r.Host.Facts(r.T.Context(), in.Target)
		r.Add(err)
		if d = gate.Permit(time.Now(), p, site, auth, facts); d.Reason != want || !strings.Contains(d.Detail, says) {
			r.T.Errorf("%s by %+v: got %s (%s), want %s that says %q", class, facts, d.Reason, d.Detail, want, says)
		}
	}
}

var (
	OfVM = GuestIntent(op.GuestDestroy, pvesim.QEMU)
	OfCT = GuestIntent(op.GuestDestroy, pvesim.LXC)
	All  = []string{"images", "rootdir", "iso", "backup"}
)

// VM makes guest 107 with disks and additional configuration.
func (r *ClassRig) VM(config map[string]string, disks ...string) {
	r.T.Helper()
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = disks })
	r.Sim.EditGuest(107, config)
}

// ByFstab makes a storage on a folder where each node has mounted the same share.
func (r *ClassRig) ByFstab() {
	r.Sim.AddStorage(pvesim.Storage{ID: "mounted", Type: "dir", Path: "/mnt/nas", Shared: true, Content: All})
	r.Sim.EditStorage("mounted", func(s *pvesim.Storage) { s.Shared = false })
}

// Template makes guest 107 a linked clone of template 100.
func (r *ClassRig) Template() {
	r.T.Helper()
	r.Sim.AddStorage(pvesim.Storage{ID: "local-zfs", Type: "zfspool", Content: []string{"images", "rootdir"}})
	const base, clone = "local-zfs:base-100-disk-0", "local-zfs:base-100-disk-0/vm-107-disk-0"
	r.Volume(pvesim.Volume{VolID: base, VMID: 100})
	r.Volume(pvesim.Volume{VolID: clone, VMID: 107, Parent: base})
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) {
		g.VMID, g.Name = 100, "template"
		g.Template = true
		g.Disks = []string{base}
	})
	r.VM(nil, clone)
}

// Linstor makes a plugin's storage, where volume names don't contain the owner.
func (r *ClassRig) Linstor() {
	r.Sim.AddStorage(pvesim.Storage{ID: "linstor", Type: "drbd9", Shared: true, Content: []string{"images", "rootdir"}})
}

func (r *ClassRig) Facts(t op.Target) op.Facts {
	r.T.Helper()
	f, err := r.Host.Facts(r.T.Context(), t)
	r.Add(err)
	return f
}

// BlindTo removes the token's right to see guests' disks.
func (r *ClassRig) BlindTo() {
	r.Sim.AddRole("Guests", "VM.Audit", "VM.Backup")
	r.Sim.AddRole("Cluster", "Sys.Audit", "Sys.Syslog", "Pool.Audit", "Datastore.Audit", "Datastore.AllocateSpace")
}

func TakesAway(p op.Plan, name string) bool {
	return slices.ContainsFunc(p.TakesAway, func(i op.PlanItem) bool { return i.Name == name })
}

func Remains(p op.Plan, name string) (note string) {
	for _, i := range p.Remains {
		if i.Name == name {
			return i.Note
		}
	}
	return ""
}

// Neighbour makes a guest with a disk of its own and these drives.
func (r *ClassRig) Neighbour(vmid int, node string, kind pvesim.Kind, drives map[string]string) {
	r.T.Helper()
	r.Guest(kind, func(g *pvesim.Guest) {
		g.VMID = vmid
		g.Node = node
		g.Name = fmt.Sprint("neighbour-", vmid)
		g.Running = true
		g.Disks = []string{"local:1"}
	})
	r.Sim.EditGuest(vmid, drives)
}

// NAS makes a shared storage.
func (r *ClassRig) NAS() {
	r.Sim.AddStorage(pvesim.Storage{
		ID: "nas", Type: "nfs", Server: "nas.example", Export: "/disks", Content: []string{"images", "rootdir"},
	})
}

// Look observes an intent's target and returns also what keeps the op from running.
func (r *ClassRig) Look(in op.Intent) (op.Observed, string) {
	r.T.Helper()
	seen, err := r.executor(in.Class).Observe(r.T.Context(), host.Attempt{Intent: in})
	if err != nil {
		return seen, err.Error()
	}
	return seen, host.Obstacles(in, seen).String()
}

const shared = "nfs"

// Fit makes a guest for an op of the class on pve1 and returns the intent. Backups are on a shared storage.
func (r *ClassRig) Fit(class op.Class, kind pvesim.Kind) op.Intent {
	r.T.Helper()
	r.Sim.AddStorage(pvesim.Storage{ID: shared, Type: "nfs", Path: "/mnt/pve/nfs", Content: []string{"backup"}, Shared: true})
	switch class { //nolint:exhaustive // the others are about the guest, and at most about a snapshot
	case op.GuestDestroy:
		r.Guest(kind)
		return GuestIntent(class, kind)
	case op.RestoreOverwrite:
		r.Guest(kind)
		v, err := r.Sim.AddBackup(107, shared)
		r.Add(err)
		in := GuestIntent(class, kind)
		in.Params = op.Params{Archive: v.VolID, Storage: "local-lvm"}
		return in
	case op.BackupCreate:
		r.Guest(kind)
		in := GuestIntent(class, kind)
		in.Params.Storage = shared
		return in
	}
	return r.Live(class, kind)
}

// Obstacles returns why the engine would refuse an op at present.
func (r *ClassRig) Obstacles(in op.Intent) []string {
	r.T.Helper()
	seen, err := r.executor(in.Class).Observe(r.T.Context(), host.Attempt{Nonce: Nonce, Number: 1, Intent: in})
	if err != nil {
		r.T.Fatal(err)
	}
	return host.Obstacles(in, seen).Strings()
}

// Others makes targets that aren't guests and returns an intent for each.
func (r *ClassRig) Others() []op.Intent {
	r.T.Helper()
	r.Guest(pvesim.QEMU)
	const volid = "local-lvm:vm-300-disk-0"
	r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: volid, Node: "pve1", VMID: 300, Size: 1 << 30, Content: "images", Format: "raw"}))
	r.Pools()
	all := []op.Intent{
		{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}},
		{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: r.Backup(107)}},
	}
	for _, p := range AllPools {
		all = append(all, WipeOf(p))
	}
	return all
}

const Before, Next = "before-upgrade", "next"

// Live creates a guest with two snapshots and returns an intent of the class. Snapshot classes use the newer one.
func (r *ClassRig) Live(class op.Class, kind pvesim.Kind) op.Intent {
	r.T.Helper()
	r.Guest(kind, func(g *pvesim.Guest) {
		Powered(class)(g)
		g.Snapshots = []string{"first", Before}
	})
	return GuestIntent(class, kind)
}

// Impostor makes another guest with the same VMID, name, snapshot names and disk names.
func (r *ClassRig) Impostor(kind pvesim.Kind) {
	r.T.Helper()
	r.Rig.Guest(kind, func(g *pvesim.Guest) { g.Running, g.Snapshots = true, []string{"first", Before} })
}
