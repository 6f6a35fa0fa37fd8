package proxmox_test

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/golden"
	"github.com/writ-pve/writ/internal/slowtest"
)

func TestContractComplains(t *testing.T) {
	all, err := proxmoxtest.Contracts()
	if err != nil {
		t.Fatal(err)
	}
	const vm = "/nodes/pve1/qemu/107"
	cases := []struct {
		name string
		call proxmoxtest.Call
		want string // empty: nothing to complain about
	}{
		{"good", proxmoxtest.Call{Method: "DELETE", Path: vm, Params: url.Values{"purge": {"1"}}, Token: true}, ""},
		{"volume with slashes", proxmoxtest.Call{Method: "DELETE", Path: "/nodes/pve1/storage/local/content/local:backup/x.vma"}, ""},
		{"no such call", proxmoxtest.Call{Method: "DELETE", Path: vm + "/everything"}, "no such call"},
		{"other method", proxmoxtest.Call{Method: "POST", Path: vm}, "no such call"},
		{"unknown parameter", proxmoxtest.Call{Method: "DELETE", Path: vm, Params: url.Values{"force": {"1"}}}, "force is unknown"},
		{"boolean as text", proxmoxtest.Call{Method: "DELETE", Path: vm, Params: url.Values{"purge": {"true"}}}, "must be 0 or 1"},
		{
			"number as text", proxmoxtest.Call{
				Method: "POST", Path: vm + "/status/shutdown", Params: url.Values{"timeout": {"1.7e+09"}},
			}, "not an integer",
		},
		{
			"below the minimum", proxmoxtest.Call{
				Method: "POST", Path: vm + "/status/shutdown", Params: url.Values{"timeout": {"-1"}},
			}, "out of bounds",
		},
		{"above the maximum", proxmoxtest.Call{Method: "DELETE", Path: "/nodes/pve1/qemu/1000000000"}, "out of bounds"},
		{"missing", proxmoxtest.Call{Method: "POST", Path: vm + "/snapshot"}, "snapname is missing"},
		{
			"none of the enum", proxmoxtest.Call{
				Method: "POST", Path: "/nodes/pve1/vzdump", Params: url.Values{"mode": {"quick"}},
			}, "not one of",
		},
		{
			"too long", proxmoxtest.Call{
				Method: "POST", Path: vm + "/snapshot", Params: url.Values{"snapname": {strings.Repeat("s", 41)}},
			}, "too long",
		},
		{
			"not of its format", proxmoxtest.Call{
				Method: "POST", Path: vm + "/snapshot", Params: url.Values{"snapname": {"1st"}},
			}, "format pve-configid",
		},
		{
			"not of its pattern", proxmoxtest.Call{
				Method: "PUT", Path: "/nodes/pve1/disks/wipedisk", Params: url.Values{"disk": {"/dev/disk/by-id/x-1"}},
			}, "does not match",
		},
		{"twice", proxmoxtest.Call{Method: "DELETE", Path: vm, Params: url.Values{"purge": {"1", "1"}}}, "given twice"},
		{"in path and query", proxmoxtest.Call{Method: "DELETE", Path: vm, Params: url.Values{"vmid": {"108"}}}, "given twice"},
		{
			"without what it requires", proxmoxtest.Call{
				Method: "POST", Path: "/nodes/pve1/qemu", Params: url.Values{"vmid": {"107"}, "force": {"1"}},
			}, "requires archive",
		},
		{
			"with a token where none is taken", proxmoxtest.Call{
				Method: "POST", Path: "/access/ticket", Params: url.Values{"username": {"a@pve"}, "password": {"b"}}, Token: true,
			}, "no API token",
		},
		{"body of a deletion", proxmoxtest.Call{Method: "DELETE", Path: vm, Body: true}, "body"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			for _, contract := range all {
				got := contract.Complain(c.call)
				if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
					t.Errorf("got %q, want it to say %q", got, c.want)
				}
			}
		})
	}
}

// Writes the requests of each class to a file. As always, they must fit the published API.
func TestRequestOfEveryClass(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	yes, seconds := true, 30
	var lines []string
	add := func(name string, own bool, in func(*proxmoxtest.ClassRig) op.Intent) {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, own)
			o := r.Order(in(r))
			o.Play().Want(t, "none", op.EffectDone)
			q := o.L.Request
			if q.Query != "" {
				q.Path += "?" + q.Query
			}
			if own {
				lines = append(lines, fmt.Sprintf("%s: %s %s\n", name, q.Method, stampForm.ReplaceAllString(q.Path, "2026_01_02-03_04_05")))
			}
		})
	}
	for _, own := range []bool{true, false} {
		for _, kind := range proxmoxtest.Kinds {
			for _, class := range liveClasses {
				if !proxmoxtest.ActsOn(class, kind) {
					continue
				}
				add(fmt.Sprintf("%s of %s", class, kind), own, func(r *proxmoxtest.ClassRig) op.Intent { return r.Live(class, kind) })
			}
			add("guest-shutdown with a limit of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				in := r.Live(op.GuestShutdown, kind)
				in.Params.Timeout, in.Params.ForceStop = &seconds, &yes
				return in
			})
			add("guest-stop that overrules a shutdown, of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				in := r.Live(op.GuestStop, kind)
				in.Params.OverruleShutdown = &yes
				return in
			})
			add("guest-destroy of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				r.Guest(kind)
				in := proxmoxtest.GuestIntent(op.GuestDestroy, kind)
				in.Params.Purge, in.Params.DestroyUnreferencedDisks = &yes, &yes
				return in
			})
			add("restore-overwrite of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				r.Guest(kind)
				in := proxmoxtest.GuestIntent(op.RestoreOverwrite, kind)
				in.Params = op.Params{Archive: r.Backup(107), Storage: "local-lvm", Unique: &yes}
				return in
			})
			add("backup-create of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				r.Guest(kind)
				return proxmoxtest.GuestIntent(op.BackupCreate, kind)
			})
			add("backup-offline of "+string(kind), own, func(r *proxmoxtest.ClassRig) op.Intent {
				r.Guest(kind, func(g *pvesim.Guest) { g.Running = true })
				return proxmoxtest.GuestIntent(op.BackupOffline, kind)
			})
		}
		add("backup-delete", own, func(r *proxmoxtest.ClassRig) op.Intent {
			r.Guest(pvesim.QEMU)
			return op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: r.Backup(107)}}
		})
		add("volume-delete", own, func(r *proxmoxtest.ClassRig) op.Intent {
			const volid = "local-lvm:vm-300-disk-0"
			r.Add(r.Sim.AddVolume(pvesim.Volume{VolID: volid, Node: "pve1", VMID: 300, Size: 1 << 30, Content: "images", Format: "raw"}))
			return op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: volid}}
		})
		for _, pool := range []pvesim.DiskPool{
			{Kind: storage.PoolZFS, Name: "tank"},
			{Kind: storage.PoolLVM, Name: "vg1"},
			{Kind: storage.PoolLVMThin, Name: "data", VG: "vg1"},
			{Kind: storage.PoolDirectory, Name: "old"},
		} {
			add("storage-wipe of "+pool.Kind, own, func(r *proxmoxtest.ClassRig) op.Intent {
				pool.Node, pool.Size, pool.Members = "pve1", 1<<40, []string{"/dev/sdb"}
				r.Add(r.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/sdb", Size: 1 << 40, Serial: "S1"}))
				if pool.VG != "" {
					r.Add(r.Sim.AddDiskPool(pvesim.DiskPool{
						Node: "pve1", Kind: storage.PoolLVM, Name: pool.VG, Size: 1 << 40, Members: pool.Members,
					}))
				}
				r.Add(r.Sim.AddDiskPool(pool))
				return op.Intent{
					Class:  op.StorageWipe,
					Target: op.Target{Node: "pve1", Pool: &op.Pool{Kind: op.PoolKind(pool.Kind), Name: pool.Name, VolumeGroup: pool.VG}},
					Params: op.Params{CleanupDisks: &yes, CleanupConfig: &yes},
				}
			})
		}
	}
	add("storage-wipe of a disk", true, func(r *proxmoxtest.ClassRig) op.Intent {
		r.WithDisk()
		return proxmoxtest.WipeDisk()
	})
	slices.Sort(lines)
	golden.Compare(t, "testdata/contract/requests.txt", strings.Join(lines, ""))
}

// stampForm is the time in a backup's name.
var stampForm = regexp.MustCompile(`\d{4}_\d\d_\d\d-\d\d_\d\d_\d\d`)

// The writes of a fence and the removal of old tokens must fit the published API too.
func TestFenceFitsTheContract(t *testing.T) {
	for _, kind := range proxmoxtest.Kinds {
		t.Run(string(kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			r.Guest(kind)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, kind))
			r.Fault(cluster.Fault{Kind: cluster.FaultCut, Method: o.L.Request.Method, Path: o.L.Request.Path})
			o.Play().Want(t, "ambiguous", op.EffectNone)
			r.Tombstone(1, "")
			err := errors.Join(r.Host.Register().Retire(t.Context(), proxmoxtest.TombstoneName(1)),
				r.Host.Register().Forget(t.Context(), proxmoxtest.TombstoneName(1)))
			if err != nil {
				t.Error(err)
			}
		})
	}
}
