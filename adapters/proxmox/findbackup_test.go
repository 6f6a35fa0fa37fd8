package proxmox_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A recycledRig has guest 107 in the recycle bin, and the backup server pbs.
type recycledRig struct {
	*proxmoxtest.ClassRig

	query host.BackupQuery
}

func newRecycledRig(t *testing.T, kind pvesim.Kind, options map[string]string) *recycledRig {
	t.Helper()
	r := &recycledRig{ClassRig: proxmoxtest.NewClassRig(t, true)}
	r.Sim.AddStorage(pvesim.Storage{ID: "pbs", Type: "pbs", Content: []string{"backup"}})
	r.Guest(kind)
	r.Sim.EditGuest(107, options)
	r.query.Target = proxmoxtest.Target(op.GuestType(kind), 107)
	r.Sim.EditGuest(107, map[string]string{"protection": "1", "description": "writ-id:" + string(setAside)})
	seen, err := r.Host.ReadGuest(t.Context(), r.query.Target)
	r.Add(err)
	r.query.Since, r.query.Volumes = time.Now(), seen.Volumes
	return r
}

// save backs up the guest, a minute later.
func (r *recycledRig) save(storage string) pvesim.Volume {
	r.T.Helper()
	r.Shift.Add(int64(time.Minute))
	v, err := r.Sim.AddBackup(107, storage)
	r.Add(err)
	return v
}

// saveAs makes a backup with another configuration.
func (r *recycledRig) saveAs(values map[string]string) {
	r.T.Helper()
	v := r.save("pbs")
	r.Sim.DropVolume(v.Node, v.VolID)
	for key, value := range values {
		v.Archive.Config[key] = value
	}
	r.Add(r.Sim.AddVolume(v))
}

func TestFindBackupWithTheRightsThatDoctorGrants(t *testing.T) {
	r := newRecycledRig(t, pvesim.QEMU, nil)
	r.save("pbs")
	r.SetUp(map[op.Class]access.Reach{op.GuestDestroy: {Pools: []string{"team"}}})
	if got, err := r.Host.FindBackup(t.Context(), r.query); got.Seen == nil || err != nil {
		t.Errorf("got %+v, %v; want the backup", got, err)
	}
}

func TestFindBackup(t *testing.T) {
	savedMount := map[string]string{"mp0": "local-lvm:vm-107-disk-1,mp=/data,size=1G,backup=1"}
	for name, c := range map[string]struct {
		kind     pvesim.Kind // empty: a virtual machine
		options  map[string]string
		verified bool
		play     func(*recycledRig)
		lacks    string // why there is none
		unknown  string // why the search failed
	}{
		"a machine":   {play: func(r *recycledRig) { r.save("pbs") }},
		"a container": {kind: pvesim.LXC, options: savedMount, play: func(r *recycledRig) { r.save("pbs") }},
		"in a file":   {play: func(r *recycledRig) { r.save("local") }},
		"verified": {verified: true, play: func(r *recycledRig) {
			v := r.save("pbs")
			r.Add(r.Sim.VerifyBackup(v.Node, v.VolID, "ok"))
			r.save("pbs") // a newer one that isn't
		}},
		"with a disk for cloud-init": {
			options: map[string]string{"ide2": "local-lvm:vm-107-cloudinit,media=cdrom,size=4M"},
			play:    func(r *recycledRig) { r.save("pbs") },
		},
		"with sizes that a migration has corrected since": {
			options: map[string]string{
				"scsi0": "local-lvm:vm-107-disk-0,size=65M", "scsi1": "", "tpmstate0": "local-lvm:vm-107-disk-1,size=8M",
			},
			play: func(r *recycledRig) {
				r.save("pbs")
				r.Sim.EditGuest(107, map[string]string{
					"scsi0": "local-lvm:vm-107-disk-0,size=68M", "tpmstate0": "local-lvm:vm-107-disk-1,size=4M",
				})
			},
		},
		"another storage is offline": {play: func(r *recycledRig) {
			r.save("local")
			r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.Offline = true })
		}},

		"none": {play: func(*recycledRig) {}, lacks: "none was made since"},
		"made before": {
			play: func(r *recycledRig) { r.save("pbs"); r.query.Since = time.Now().Add(time.Hour) }, lacks: "none was made since",
		},
		"made before, by a wrong clock": {
			play: func(r *recycledRig) { r.saveAs(map[string]string{"protection": "0"}) }, lacks: "none was made since",
		},
		"of another cluster's guest": {play: func(r *recycledRig) {
			r.saveAs(map[string]string{
				"smbios1": "uuid=aa99ce69-9a02-40fc-81e7-be62f6ab0604",
				"vmgenid": "fddfb1e4-b238-422a-a801-d6c739ed9de5", "net0": "virtio=BC:24:11:AA:BB:CC",
			})
		}, lacks: "none was made since"},
		"of its copy in another cluster": {
			play:  func(r *recycledRig) { r.saveAs(map[string]string{"vmgenid": "fddfb1e4-b238-422a-a801-d6c739ed9de5"}) },
			lacks: "none was made since",
		},
		"of another container": {
			kind: pvesim.LXC, options: savedMount, play: func(r *recycledRig) {
				r.saveAs(map[string]string{"description": "writ-id:" + strings.Repeat("0a", 16)})
			}, lacks: "none was made since",
		},
		"without an excluded disk": {
			options: map[string]string{"scsi1": "local-lvm:vm-107-disk-1,backup=0,size=1G"},
			play:    func(r *recycledRig) { r.save("pbs") }, lacks: "lacks scsi1 (local-lvm:vm-107-disk-1)",
		},
		"without a mount point": {
			kind: pvesim.LXC, play: func(r *recycledRig) { r.save("pbs") }, lacks: "lacks mp0 (local-lvm:vm-107-disk-1)",
		},
		"without an unused disk": {
			options: map[string]string{"unused0": "local-lvm:vm-107-disk-5"},
			play:    func(r *recycledRig) { r.save("pbs") }, lacks: "lacks unused0 (local-lvm:vm-107-disk-5)",
		},
		"without a disk that no configuration names": {play: func(r *recycledRig) {
			r.save("pbs")
			r.query.Volumes = append(r.query.Volumes, "local-lvm:vm-107-disk-9")
		}, lacks: "lacks local-lvm:vm-107-disk-9"},
		"with a disk that was resized since": {play: func(r *recycledRig) {
			r.save("pbs")
			r.Sim.EditGuest(107, map[string]string{"scsi1": "local-lvm:vm-107-disk-1,size=2G"})
		}, lacks: "lacks scsi1"},
		"not finished": {play: func(r *recycledRig) {
			r.Shift.Add(int64(time.Minute))
			r.Fault(cluster.Fault{Kind: cluster.TaskHold, TaskType: "vzdump", Stage: cluster.StageStore})
			r.AsRoot("POST", "/nodes/pve1/vzdump?vmid=107&storage=pbs")
		}, lacks: "none was made since"},
		"not verified":                      {verified: true, play: func(r *recycledRig) { r.save("pbs") }, lacks: "is not verified yet"},
		"in a file, which nothing verifies": {verified: true, play: func(r *recycledRig) { r.save("local") }, lacks: "is not verified yet"},
		"damaged": {play: func(r *recycledRig) {
			v := r.save("pbs")
			r.Add(r.Sim.VerifyBackup(v.Node, v.VolID, "failed"))
		}, lacks: "is damaged"},
		"on a disabled storage": {play: func(r *recycledRig) {
			r.save("pbs")
			r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.Disabled = true })
		}, lacks: "none was made since"},

		"the storage is offline": {play: func(r *recycledRig) {
			r.save("pbs")
			r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.Offline = true })
		}, unknown: "storage 'pbs' is not online"},
		"the backup can't be read": {play: func(r *recycledRig) {
			v := r.save("pbs")
			r.Sim.DropVolume(v.Node, v.VolID)
			v.Archive = nil
			r.Add(r.Sim.AddVolume(v))
		}, unknown: "can't be read: "},
		"no right to see backups": {play: func(r *recycledRig) {
			r.save("pbs")
			r.Sim.AddRole("Cluster", "Sys.Audit", "Pool.Audit", "Datastore.Audit")
		}, unknown: "give token svc@pve!writ Datastore.AllocateSpace on /storage/pbs and VM.Backup on /vms/107"},
		"a node is off": {
			play:    func(r *recycledRig) { r.Node("pve2", pvesim.NodeControl{Up: new(bool)}) },
			unknown: "on storage local of node pve2 can't be listed: the node is not online",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.kind == "" {
				c.kind = pvesim.QEMU
			}
			r := newRecycledRig(t, c.kind, c.options)
			c.play(r)
			r.query.Verified = c.verified
			found, err := r.Host.FindBackup(t.Context(), r.query)
			got, lacks := found.Seen, found.Lacks
			switch {
			case c.unknown != "":
				if got != nil || err == nil || !strings.Contains(err.Error(), c.unknown) {
					t.Errorf("got %+v, %q, %v; want an error: %s", got, lacks, err, c.unknown)
				}
			case c.lacks != "":
				if got != nil || err != nil || !strings.Contains(lacks, c.lacks) {
					t.Errorf("got %+v, %q, %v; want none: %s", got, lacks, err, c.lacks)
				}
			case got == nil || err != nil || got.Began <= r.query.Since.Unix() ||
				len(got.Volumes) != len(r.query.Volumes) || (c.verified && !got.Verified):
				t.Errorf("got %+v, %q, %v; want a backup of %v", got, lacks, err, r.query.Volumes)
			}
		})
	}
}

func TestVolumeAttachedTwiceAlwaysGetsTheSameVerdict(t *testing.T) {
	const volume = "local-lvm:vm-107-disk-1"
	for options, lacks := range map[string]string{",backup=1": "", "": "mp0 (" + volume + ")"} {
		r := newRecycledRig(t, pvesim.LXC, map[string]string{
			"mp0": volume + ",mp=/a,size=2G" + options, "mp1": volume + ",mp=/b,size=1G" + options, "mp2": volume + ",mp=/c,size=1G" + options,
		})
		r.save("pbs")

		for range 20 { // the order of a map changes with each loop
			got, err := r.Host.FindBackup(t.Context(), r.query)
			if err != nil || (got.Seen == nil) != (lacks != "") || !strings.Contains(fmt.Sprintf("%+v", got), lacks) {
				t.Fatalf("got %+v and %v, want a backup that lacks %q", got, err, lacks)
			}
		}
	}
}
