// Package storage simulates storages, volumes and disks, and implements the API calls for them.
package storage

import (
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/lock"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/task"
)

// Storages holds the storages of a cluster and the hardware of its nodes.
type Storages struct {
	cluster *cluster.Cluster
	tasks   *task.Tasks

	Stores   map[string]*Storage
	backends map[backendKey]*Backend
	mounts   map[string]string // by folder, on all nodes
	hardware map[*cluster.Node]*Hardware
}

// New returns an empty set of storages.
func New(cl *cluster.Cluster, tasks *task.Tasks) *Storages {
	return &Storages{
		cluster: cl, tasks: tasks,
		Stores: map[string]*Storage{}, backends: map[backendKey]*Backend{}, mounts: map[string]string{}, hardware: map[*cluster.Node]*Hardware{},
	}
}

type call struct {
	*api.Call

	s *Storages
}

func (s *Storages) with(f func(*call)) func(*api.Call) {
	return func(c *api.Call) { f(&call{Call: c, s: s}) }
}

// Methods returns the API methods of this package.
func (s *Storages) Methods() []api.Method {
	return slices.Concat(s.storageMethods(), s.editMethods(), s.diskMethods())
}

func (s *Storages) storageMethods() []api.Method {
	seen := func(g *api.Grant) string {
		return g.Any("/storage/"+g.Vars["storage"], "Datastore.Audit", "Datastore.AllocateSpace")
	}
	template := func(g *api.Grant) string {
		return g.All("/storage/"+g.Vars["storage"], "Datastore.AllocateTemplate")
	}
	audit := func(g *api.Grant) string { return g.All("/storage/"+g.Vars["storage"], "Datastore.Allocate") }
	vmid := schema.Param{Kind: "integer", Check: schema.CheckVMID}
	one := "/nodes/{node}/storage/{storage}"
	return []api.Method{
		api.Get("/storage", api.Method{Params: map[string]schema.Param{"type": schema.String}, Handle: s.with(listStorages)}),
		api.Get("/storage/{storage}", api.Method{Perm: audit, Handle: s.with(readStorage)}),
		api.Del("/storage/{storage}", api.Method{Protected: true, Perm: func(g *api.Grant) string { return g.All("/storage", "Datastore.Allocate") }, Handle: s.with(removeStorage)}),
		api.Get("/nodes/{node}/storage", api.Method{Protected: true, Handle: s.with(nodeStorages), Params: map[string]schema.Param{
			"content": schema.StringList, "enabled": schema.Boolean, "format": schema.Boolean, "storage": schema.String, "target": schema.String,
		}}),
		api.Get(one+"/status", api.Method{Protected: true, Perm: seen, Handle: s.with(storageStatus)}),
		api.Get(one+"/content", api.Method{Protected: true, Perm: seen, Handle: s.with(storageContent), Takes: s.openingImages, Params: map[string]schema.Param{
			"content": {Kind: "string", Check: checkContent}, "vmid": vmid,
		}}),
		api.Post(one+"/upload", api.Method{Protected: true, Perm: template, Handle: s.with(uploadFile), Params: map[string]schema.Param{
			"content": schema.Required(schema.Enum("iso", "vztmpl", "import")), "filename": schema.Required(schema.String), "checksum": schema.String, "checksum-algorithm": schema.String,
		}}),
		api.Get(one+"/content/{volume...}", api.Method{Protected: true, Handle: s.with(showVolume)}),
		api.Put(one+"/content/{volume...}", api.Method{Protected: true, Handle: s.with(editVolume), Params: map[string]schema.Param{"notes": schema.String, "protected": schema.Boolean}}),
		api.Del(one+"/content/{volume...}", api.Method{Protected: true, Handle: s.with(deleteVolume), Params: map[string]schema.Param{
			"delay": {Kind: "integer", Min: new(1), Max: new(30)},
		}}),
		api.Get(one+"/prunebackups", api.Method{Protected: true, Perm: seen, Handle: s.with(previewPruning), Params: map[string]schema.Param{
			"prune-backups": schema.String, "vmid": vmid, "type": schema.Enum("qemu", "lxc"),
		}}),
		api.Del(one+"/prunebackups", api.Method{Protected: true, Handle: s.with(pruneBackups), Params: map[string]schema.Param{
			"prune-backups": schema.String, "vmid": vmid, "type": schema.Enum("qemu", "lxc"),
		}}),
	}
}

func (s *Storages) diskMethods() []api.Method {
	onDisks := func(g *api.Grant) string {
		if g.All("/", "Sys.Audit") == "" || g.All("/nodes/"+g.Vars["node"], "Sys.Audit") == "" {
			return ""
		}
		return "Permission check failed"
	}
	base := "/nodes/{node}/disks"
	out := []api.Method{
		api.Get(base+"/list", api.Method{Protected: true, Perm: onDisks, Handle: s.with(listDisks), Params: map[string]schema.Param{
			"include-partitions": schema.Boolean, "skipsmart": schema.Boolean, "type": schema.Enum("unused", "journal_disks"),
		}}),
		api.Put(base+"/wipedisk", api.Method{Protected: true, Perm: rootByTicket, Handle: s.with(wipeDisk), Params: map[string]schema.Param{
			"disk": schema.Required(schema.Param{Kind: "string", Check: checkDevice}),
		}}),
		api.Get(base+"/zfs", api.Method{Protected: true, Perm: api.OnRoot("Sys.Audit"), Handle: s.with(listZFS)}),
		api.Get(base+"/zfs/{name}", api.Method{Protected: true, Perm: api.OnRoot("Sys.Audit"), Handle: s.with(showZFS)}),
		api.Get(base+"/lvm", api.Method{Protected: true, Perm: api.OnRoot("Sys.Audit"), Handle: s.with(listVGs)}),
		api.Get(base+"/lvmthin", api.Method{Protected: true, Perm: api.OnRoot("Sys.Audit"), Handle: s.with(listThinPools)}),
		api.Get(base+"/directory", api.Method{Protected: true, Perm: api.OnRoot("Sys.Audit"), Handle: s.with(listDirectories)}),
	}
	for _, k := range poolKinds {
		params := map[string]schema.Param{"cleanup-config": schema.Boolean, "cleanup-disks": schema.Boolean}
		if k.kind == PoolLVMThin {
			params["volume-group"] = schema.Required(schema.InPath["name"])
		}
		out = append(out, api.Del(base+"/"+k.kind+"/{name}", api.Method{Protected: true, Perm: api.OnRoot("Sys.Modify"), Params: params, Handle: s.with(removePool(k))}))
	}
	return out
}

func diskLock(n *cluster.Node) lock.Key { return lock.Key{Node: n.Name, Name: "pve-diskmanage"} }

// Lock returns the lock of a storage, which is cluster-wide for a shared one.
func (st *Storage) Lock(n *cluster.Node) (key lock.Key, failed func(why string) string) {
	if st.Shared {
		return lock.Key{Name: "storage " + st.ID}, func(why string) string {
			if why == "got timeout" {
				why = "got lock request timeout"
			}
			return "cfs-lock 'storage-" + st.ID + "' error: " + why
		}
	}
	return lock.Key{Node: n.Name, Name: "storage " + st.ID}, task.LockFailure("/var/lock/pve-manager/pve-storage-" + st.ID)
}

// withStorageConfig runs write under the lock of storage.cfg for node n and then calls done with the error of either.
func (s *Storages) withStorageConfig(n *cluster.Node, write func() string, done func(failure string)) {
	if !n.Quorate {
		// The lock is in /etc/pve, which is read-only without quorum. The caller polls until the timeout.
		s.cluster.Clock.After(lock.Timeout, func() { done("cfs-lock 'file-storage_cfg' error: no quorum!") })
		return
	}
	done(write())
}
