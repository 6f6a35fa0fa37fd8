//go:build slow || long

package kills_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// A pairing is one class on one kind of target.
type pairing struct {
	about *class.Description
	on    class.Kind
}

// pairings returns all pairings in random order.
func pairings(rng *rand.Rand) []pairing {
	var all []pairing
	for _, d := range class.All() {
		for on := class.VM; on <= class.Disk; on++ {
			if d.ActsOn(on) && d.OrderedBy == "" {
				all = append(all, pairing{d, on})
			}
		}
	}
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func (t pairing) class() op.Class { return op.Class(t.about.Name) }

// A target is created for one order.
type target struct {
	intent op.Intent
	guest  pvesim.Guest // that the op is on, or that the backup is of
}

// hit reports whether an effect is on the target or its successor.
func (t target) hit(e cluster.Effect) bool {
	on := t.intent.Target
	switch {
	case on.Guest != nil && e.Kind == cluster.GuestRestored:
		return e.VMID == t.guest.VMID // it is another one now
	case on.Guest != nil:
		return e.Instance == t.guest.Instance
	case on.Volume != "":
		return e.Volume == on.Volume && e.Node == on.Node
	case on.Pool != nil && on.Pool.Kind == op.LVMThin:
		return e.Device == fmt.Sprintf("%s:%s/%s", on.Pool.Kind, on.Pool.VolumeGroup, on.Pool.Name) && e.Node == on.Node
	case on.Pool != nil:
		return e.Device == fmt.Sprintf("%s:%s", on.Pool.Kind, on.Pool.Name) && e.Node == on.Node
	}
	return e.Device == on.Disk && e.Node == on.Node
}

// newTarget creates the n-th target in the state that the class needs.
func (c *databaseCluster) newTarget(n int, t pairing) (target, error) {
	switch {
	case t.on.IsGuest():
		return c.newGuest(n, t)
	case t.on == class.Volume:
		return c.newVolume(n, t)
	}
	return c.newHardware(n, t)
}

// newGuest creates a guest with any free VMID, often one that an earlier order has freed.
func (c *databaseCluster) newGuest(n int, t pairing) (target, error) {
	kind := pvesim.QEMU
	if t.on == class.Container {
		kind = pvesim.LXC
	}
	g := pvesim.Guest{
		Kind: kind, Node: c.node(n), Name: fmt.Sprintf("web-%d", n),
		Disks: []string{"local-lvm:1", "local-lvm:1"}[:1+n/2%2], MACs: []string{""},
	}
	if kind == pvesim.LXC {
		g.Description = fmt.Sprintf("writ-id:%032x", n+1)
	}
	proxmoxtest.Powered(t.class())(&g)
	made := target{intent: proxmoxtest.GuestIntent(t.class(), kind)}
	if made.intent.Params.Snapshot != "" {
		g.Snapshots = []string{"first", proxmoxtest.Before}
	}
	if err := c.sim(http.MethodPost, "guests", g, &made.guest); err != nil {
		return target{}, err
	}
	made.intent.Target = op.Target{Node: g.Node, Guest: &op.Guest{Type: op.GuestType(kind), VMID: made.guest.VMID}}
	if made.intent.Params.Archive != "" {
		archive, err := c.backup(made.guest.VMID)
		if err != nil {
			return target{}, err
		}
		made.intent.Params.Archive, made.intent.Params.Storage = archive, "local-lvm"
	}
	return made, nil
}

func (c *databaseCluster) backup(vmid int) (string, error) {
	var v pvesim.Volume
	err := c.sim(http.MethodPost, "backups", map[string]any{"vmid": vmid, "storage": "local"}, &v)
	return v.VolID, err
}

// newVolume creates an unused disk, or a backup of another guest.
func (c *databaseCluster) newVolume(n int, t pairing) (made target, err error) {
	made.intent = op.Intent{Class: t.class(), Target: op.Target{Node: c.node(n)}}
	if t.about.Requires(class.HoldsBackup) {
		if made.guest, err = c.bystander(n); err != nil {
			return target{}, err
		}
		made.intent.Target.Volume, err = c.backup(made.guest.VMID)
		return made, err
	}
	unusedVMID := 1_000_000 + n
	v := pvesim.Volume{
		VolID: fmt.Sprintf("local-lvm:vm-%d-disk-0", unusedVMID), Node: c.node(n),
		VMID: unusedVMID, Size: 1 << 30, Content: "images", Format: "raw",
	}
	made.intent.Target.Volume = v.VolID
	return made, c.sim(http.MethodPost, "volumes", v, nil)
}

// The n-th pool and disk have these names, by which a policy allows them.
func poolName(n int) string { return fmt.Sprintf("tank%d", n) }

func diskName(n int) string {
	return "sd" + string([]rune{'a' + rune(n/676%26), 'a' + rune(n/26%26), 'a' + rune(n%26)})
}

// newHardware adds a disk, and creates a pool on it unless the disk itself is wiped.
func (c *databaseCluster) newHardware(n int, t pairing) (target, error) {
	c.plugged++
	if c.plugged >= maxHardware() {
		return target{}, fmt.Errorf("the policy names only %d pools and disks", maxHardware())
	}
	node, disk := c.node(n), "/dev/"+diskName(c.plugged)
	d := pvesim.Disk{Node: node, DevPath: disk, Size: 1 << 40, Serial: fmt.Sprintf("S-%d", n)}
	in := op.Intent{Class: t.class(), Target: op.Target{Node: node}}
	if t.on == class.Disk {
		d.Used, in.Target.Disk = "ext4", disk
		return target{intent: in}, c.sim(http.MethodPost, "disks", d, nil)
	}
	i := slices.IndexFunc(proxmoxtest.AllPools, func(p op.Pool) bool { return op.Target{Pool: &p}.Kind() == t.on })
	if i < 0 {
		return target{}, fmt.Errorf("proxmoxtest.AllPools has no %s", t.on)
	}
	pool := op.Pool{Kind: proxmoxtest.AllPools[i].Kind, Name: poolName(c.plugged)}
	made := pvesim.DiskPool{Node: node, Kind: string(pool.Kind), Name: pool.Name, Size: 1 << 40, Members: []string{disk}}
	if err := c.sim(http.MethodPost, "disks", d, nil); err != nil {
		return target{}, err
	}
	if pool.Kind == op.LVMThin {
		group := made
		group.Kind, group.Name = storage.PoolLVM, "of-"+pool.Name
		if err := c.sim(http.MethodPost, "diskpools", group, nil); err != nil {
			return target{}, err
		}
		pool.VolumeGroup, made.VG, made.Members, made.Size = group.Name, group.Name, nil, 1<<39
	}
	in.Target.Pool = &pool
	return target{intent: in}, c.sim(http.MethodPost, "diskpools", made, nil)
}

// bystander creates a guest that no operation is on.
func (c *databaseCluster) bystander(n int) (g pvesim.Guest, err error) {
	g = pvesim.Guest{Node: c.node(n), Name: fmt.Sprintf("db-%d", n), Disks: []string{"local-lvm:1"}, MACs: []string{""}}
	return g, c.sim(http.MethodPost, "guests", g, &g)
}

func (c *databaseCluster) node(n int) string { return fmt.Sprintf("pve%d", 1+n%len(c.URLs)) }
