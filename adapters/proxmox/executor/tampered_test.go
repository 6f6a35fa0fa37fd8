package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

// A request that doesn't fit the announced class or target is refused before it leaves the process.
func TestTamperedRequests(t *testing.T) {
	restore := func(r *proxmoxtest.ClassRig) *proxmoxtest.Order { return r.Restore(pvesim.QEMU) }
	container := func(r *proxmoxtest.ClassRig) *proxmoxtest.Order { return r.Restore(pvesim.LXC) }
	dump := func(r *proxmoxtest.ClassRig) *proxmoxtest.Order { return r.Dump(pvesim.QEMU) }
	wipe := func(r *proxmoxtest.ClassRig) *proxmoxtest.Order {
		r.Pools()
		return r.Order(proxmoxtest.WipeOf(proxmoxtest.ZFSPool, proxmoxtest.WithCleanup))
	}
	thin := func(r *proxmoxtest.ClassRig) *proxmoxtest.Order {
		r.Pools()
		return r.Order(proxmoxtest.WipeOf(proxmoxtest.ThinPool))
	}
	more := func(text string) func(*op.Request) {
		return func(q *op.Request) { q.Query = strings.TrimPrefix(q.Query+"&"+text, "&") }
	}
	swap := func(old, next string) func(*op.Request) {
		return func(q *op.Request) {
			q.Path, q.Query = strings.Replace(q.Path, old, next, 1), strings.Replace(q.Query, old, next, 1)
		}
	}
	cases := map[string]struct {
		order  func(*proxmoxtest.ClassRig) *proxmoxtest.Order
		tamper func(*op.Request)
	}{
		"restore over another guest":    {restore, swap("vmid=107", "vmid=106")},
		"restore of another backup":     {restore, swap("vzdump-qemu-106", "vzdump-qemu-108")},
		"restore without force":         {restore, swap("force=1", "force=0")},
		"restore on another node":       {restore, swap("pve1", "pve2")},
		"restore that starts the guest": {restore, more("zstart=1")},
		"restore, a storage twice":      {restore, more("storage=local")},
		"restore into a new container":  {container, swap("restore=1", "restore=0")},
		"backup that stops the guest":   {dump, swap("mode=snapshot", "mode=stop")},
		"backup that removes others":    {dump, swap("remove=0", "remove=1")},
		"backup of another guest":       {dump, swap("vmid=107", "vmid=108")},
		"backup of all":                 {dump, more("zall=1")},
		"deletion of another volume":    {(*proxmoxtest.ClassRig).Orphan, swap("disk-9", "disk-0")},
		"deletion of a whole storage":   {(*proxmoxtest.ClassRig).Orphan, func(q *op.Request) { q.Path = "/storage/local-lvm" }},
		"deletion that waits":           {(*proxmoxtest.ClassRig).Orphan, more("delay=5")},
		"deletion of many backups": {
			(*proxmoxtest.ClassRig).OldBackup, func(q *op.Request) { q.Path = "/nodes/pve1/storage/local/prunebackups" },
		},
		"removal of another pool":       {wipe, swap("tank", "rpool")},
		"removal of another kind":       {wipe, swap("/zfs/", "/lvm/")},
		"a boolean as text":             {wipe, swap("cleanup-disks=1", "cleanup-disks=true")},
		"a thin pool of another group":  {thin, swap("vg2", "vg1")},
		"a thin pool without its group": {thin, func(q *op.Request) { q.Query = "" }},
		"another method":                {wipe, func(q *op.Request) { q.Method = "PUT" }},
		"a disk in the place of a volume": {(*proxmoxtest.ClassRig).Orphan, func(q *op.Request) {
			q.Method, q.Path, q.Query = "PUT", "/nodes/pve1/disks/wipedisk", "disk=%2Fdev%2Fsda"
		}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, true)
			o := c.order(r)
			before := o.L.Request
			c.tamper(&o.L.Request)
			if o.L.Request == before {
				t.Fatal("the request is as it was, the case tests nothing")
			}
			asked := len(r.Sim.Requests())
			o.Play().Want(t, "definite", op.EffectNone, "refused before anything was sent")
			if got := r.Sim.Requests()[asked:]; len(got) > 0 {
				t.Errorf("requests: got %+v, want none, not even for a token", got)
			}
		})
	}
}
