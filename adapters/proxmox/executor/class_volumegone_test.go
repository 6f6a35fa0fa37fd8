package executor_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// A migrated volume isn't deleted.
func TestVolumeMigrated(t *testing.T) {
	// migrate attaches the volume and moves the guest.
	migrate := func(r *proxmoxtest.ClassRig) {
		r.Sim.EditGuest(107, map[string]string{"unused0": proxmoxtest.ThinDisk})
		r.Add(r.Sim.MoveGuest(107, "pve2"))
	}
	fails := func(stage string) func(*proxmoxtest.ClassRig) {
		return func(r *proxmoxtest.ClassRig) {
			r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "imgdel", Stage: stage, Text: "received interrupt"})
		}
	}
	const where = "local-lvm:vm-107-disk-9 on node pve2"
	cases := []struct {
		name          string
		before, after func(*proxmoxtest.ClassRig)
		want          op.Effect
		says          []string
	}{
		{
			"after the task was interrupted", fails("lock"), migrate, op.EffectUnknown,
			[]string{":qmigrate:107:root@pam: may have taken it elsewhere", where, "received interrupt"},
		},
		{"the task is not listed any more", fails("lock"), func(r *proxmoxtest.ClassRig) {
			migrate(r)
			r.Sim.RotateTasks("pve1")
		}, op.EffectUnknown, []string{"does not list the attempt's task any more", where}},
		{"without it, after it was deleted", fails("end"), func(r *proxmoxtest.ClassRig) {
			r.Shift.Add(int64(5 * time.Second))
			r.Add(r.Sim.MoveGuest(107, "pve2"))
		}, op.EffectDone, []string{"received interrupt"}},
		{"without it, after the task had succeeded", func(*proxmoxtest.ClassRig) {}, func(r *proxmoxtest.ClassRig) {
			r.Shift.Add(int64(5 * time.Second))
			r.Add(r.Sim.MoveGuest(107, "pve2"))
		}, op.EffectDone, nil},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
				r.Guest(pvesim.QEMU)
				o := r.Orphan()
				c.before(r)
				upid, err := o.Launch(t.Context())
				c.after(r)
				o.Settle(upid, err).Want(t, "none", c.want, c.says...)
			})
		})
	}
	t.Run("before the task looked for it", func(t *testing.T) {
		proxmoxtest.InBothModes(t, func(t *testing.T, r *proxmoxtest.ClassRig) {
			r.Guest(pvesim.QEMU)
			o := r.Orphan()
			o.PlayAfter(func() { migrate(r) }).Want(t, "none", op.EffectUnknown, ":qmigrate:107:", where, `the task ended with "OK"`)
		})
	})
}

// Only the attempt's own token shows, by the node's clock, that writ has seen the volume after the move.
func TestMoveBeforeDeletionLeavesNoDoubt(t *testing.T) {
	for name, c := range map[string]struct {
		ownToken bool
		setBack  time.Duration // of the node's clock, after the launch
		want     op.Effect
	}{
		"with its own token":     {true, 0, op.EffectDone},
		"with a shared token":    {false, 0, op.EffectUnknown},
		"the clock was set back": {true, 4 * time.Second, op.EffectUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, c.ownToken)
			r.Guest(pvesim.QEMU)
			r.Add(r.Sim.MoveGuest(107, "pve2"))
			r.Add(r.Sim.MoveGuest(107, "pve1"))
			r.Shift.Add(int64(3 * time.Second))

			o := r.Orphan()
			upid, err := o.Launch(t.Context())
			r.Shift.Add(-int64(c.setBack))
			o.Settle(upid, err).Want(t, "none", c.want)
		})
	}
}

// An unmounted share lists nothing, but nothing was deleted there.
func TestVolumeOnUnmountedShare(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	o := r.OldBackup()
	r.Fault(cluster.Fault{Kind: cluster.TaskKill, TaskType: "imgdel", Stage: "lock"})
	upid, err := o.Launch(t.Context())
	r.DropBackup()
	o.Settle(upid, err).Want(t, "none", op.EffectUnknown, "lists nothing at all", "unexpected status")
}

// The task of a move shows the disk's new name and owner.
func TestVolumeMoved(t *testing.T) {
	const announced, killed = 1_795_162_100, "unexpected status"
	task := func(node, typ, id string, began, ended int64) string {
		return fmt.Sprintf(`{"upid":"UPID:%s:0000ABCD:00001234:%08X:%s:%s:root@pam:","endtime":%d,"status":"OK"}`,
			node, began, typ, id, ended)
	}
	own := strings.Replace(task("pve1", "imgdel", "107@local-lvm", announced+1, announced+5), "root@pam", proxmoxtest.Token, 1)
	cases := []struct {
		name, storage, ended string
		tasks, others        string // of pve1, and of pve2
		want                 op.Effect
		says                 string
	}{
		{"killed, and not moved", "local-lvm", killed, own, "", op.EffectDone, "does not list it"},
		{
			"reassigned", "local-lvm", killed,
			task("pve1", "qmmove", "107-unused0>200-scsi1", announced+9, announced+9) + "," + own,
			"", op.EffectUnknown, "local-lvm:vm-200-disk-1 on node pve1",
		},
		{
			"a disk of another guest", "local-lvm", killed,
			task("pve1", "qmmove", "1070", announced+9, announced+9) + "," + own, "", op.EffectDone, "",
		},
		{
			"made a template", "local-lvm", killed,
			task("pve1", "vztemplate", "107", announced+9, announced+9) + "," + own, "", op.EffectUnknown, ":vztemplate:107:",
		},
		{
			"moved while the task waited", "local-lvm", "OK",
			own + "," + task("pve1", "move_volume", "107", announced+1, announced+3), "", op.EffectUnknown, ":move_volume:107:",
		},
		{
			"moved by another node, to which it is the same", "nfs", killed, own,
			task("pve2", "qmmove", "107", announced+2, announced+3), op.EffectUnknown, "UPID:pve2:",
		},
		{
			"moved by another node, which has a storage of its own", "local-lvm", killed, own,
			task("pve2", "qmmove", "107", announced+2, announced+3), op.EffectDone, "",
		},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			volid := c.storage + ":vm-107-disk-9"
			l := &op.Launching{
				Header: op.Header{
					Attempt: 1, Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}, At: time.Unix(announced, 0),
				},
				Node: "pve1", Credential: proxmoxtest.Token,
				Request: op.Request{Method: "DELETE", Path: "/nodes/pve1/storage/" + c.storage + "/content/" + volid},
				Observed: op.Observed{
					Found: true, Node: "pve1", Volume: &op.VolumeSeen{ID: volid, Size: 1 << 30, Content: "images", VMID: 107},
				},
			}
			listed := strings.Replace(c.tasks, own, strings.Replace(own, "OK", c.ended, 1), 1)
			own := strings.ReplaceAll(listed, "107@local-lvm", "107@"+c.storage)
			other := `[{"volid":"local-lvm:vm-200-disk-1","content":"images","size":1073741824,"vmid":200},{"volid":"local-lvm:vm-200-disk-0","content":"images","size":2147483648,"vmid":200}]`
			r := proxmoxtest.NewRawHost(t).
				On("GET /nodes/pve1/storage/"+c.storage+"/content?vmid=107", proxmoxtest.Data("[]")).
				On("GET /nodes/pve1/storage/"+c.storage+"/content?vmid=999999999", proxmoxtest.Data("[]")).
				On("GET /nodes/pve1/storage/"+c.storage+"/content?vmid=200", proxmoxtest.Data(other)).
				On("GET /access/permissions?path="+
					url.QueryEscape("/storage/"+c.storage), proxmoxtest.Data(`{"/storage/`+c.storage+`":{"Datastore.Allocate":1}}`)).
				On("GET /access/permissions?path=%2Fstorage", proxmoxtest.Data(`{"/storage":{"Datastore.Audit":1}}`)).
				On("GET /storage", proxmoxtest.Data(`[{"storage":"local-lvm","type":"lvmthin","vgname":"pve","thinpool":"data","content":"images,rootdir"},`+
					`{"storage":"nfs","type":"nfs","shared":1,"content":"images,rootdir"}]`)).
				On("GET /cluster/resources?type=storage", proxmoxtest.Data(`[{"storage":"`+c.storage+
					`","node":"pve1","status":"available","maxdisk":1}]`)).
				On(proxmoxtest.ClusterNow, proxmoxtest.Data(proxmoxtest.Quorate)).
				On("GET /nodes/pve1/time", proxmoxtest.Data(fmt.Sprintf(`{"time":%d}`, time.Now().Unix()))).
				On("GET /nodes/pve1/tasks?limit=500&source=all&start=0", proxmoxtest.Data("["+own+"]")).
				On("GET /nodes/pve2/tasks?limit=500&source=all&start=0", proxmoxtest.Data("["+c.others+"]"))
			f, err := r.Host().Executors()[op.VolumeDelete].Probe(t.Context(), l, c.ended, nil)
			if err != nil {
				t.Fatal(err)
			}
			if said := strings.Join(f.Evidence.Reasons, "; "); f.Evidence.Effect != c.want || !strings.Contains(said, c.says) {
				t.Errorf("got %s, because %s; want %s, because …%s…", f.Evidence.Effect, said, c.want, c.says)
			}
		})
	}
}

func TestEmptyListDoesNotTurnFailedDeletionIntoSuccess(t *testing.T) {
	t.Run("datastore", func(t *testing.T) {
		r := proxmoxtest.NewClassRig(t, false)
		o := r.Order(proxmoxtest.BackupDeletionOf(backUpToServer(r, pvesim.QEMU)))

		r.Sim.EditStorage("pbs", func(s *pvesim.Storage) { s.On = "an empty mount point" })
		r.Fault(cluster.Fault{Kind: cluster.TaskFail, TaskType: "imgdel", Text: "Input/output error"})
		o.Play().Want(t, "none", op.EffectUnknown, "not mounted on the backup server")
	})

	t.Run("volume group", func(t *testing.T) {
		const volid = "san:vm-107-disk-7"
		r := proxmoxtest.NewClassRig(t, false)
		r.Sim.AddStorage(pvesim.Storage{ID: "san", Type: "lvm", Content: []string{"images"}})
		r.Volume(pvesim.Volume{VolID: volid, VMID: 107})
		o := r.Order(proxmoxtest.DeletionOf(volid))

		r.Sim.EditStorage("san", func(s *pvesim.Storage) { s.VG = "gone" })
		o.Play().Want(t, "none", op.EffectUnknown, "not active")
	})
}
