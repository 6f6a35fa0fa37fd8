// Package storage simulates storages, volumes and disks, and implements the API calls for them.
package storage

import (
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Storages holds the storages of a cluster and the hardware of its nodes.
type Storages struct {
	cluster *cluster.Cluster
	tasks   *cluster.Tasks

	Stores   map[string]*Storage
	backends map[backendKey]*Backend
	mounts   map[string]string // by folder, on all nodes
	hardware map[*cluster.Node]*Hardware
}

// New returns an empty set of storages.
func New(cl *cluster.Cluster, tasks *cluster.Tasks) *Storages {
	return &Storages{
		cluster: cl, tasks: tasks,
		Stores: map[string]*Storage{}, backends: map[backendKey]*Backend{},
		mounts: map[string]string{}, hardware: map[*cluster.Node]*Hardware{},
	}
}

type call struct {
	*cluster.Call

	s *Storages
}

func (s *Storages) with(f func(*call)) func(*cluster.Call) {
	return func(c *cluster.Call) { f(&call{Call: c, s: s}) }
}

// Methods returns the API methods of this package.
func (s *Storages) Methods() []cluster.Method {
	return slices.Concat(s.storageMethods(), s.editMethods(), s.diskMethods())
}

func (s *Storages) storageMethods() []cluster.Method {
	seen := func(g *cluster.Grant) string {
		return g.Any("/storage/"+g.Vars["storage"], "Datastore.Audit", "Datastore.AllocateSpace")
	}
	template := func(g *cluster.Grant) string {
		return g.All("/storage/"+g.Vars["storage"], "Datastore.AllocateTemplate")
	}
	audit := func(g *cluster.Grant) string { return g.All("/storage/"+g.Vars["storage"], "Datastore.Allocate") }
	vmid := cluster.Param{Kind: "integer", Check: cluster.CheckVMID}
	one := "/nodes/{node}/storage/{storage}"

	return []cluster.Method{
		cluster.Get("/storage",
			cluster.Method{Params: map[string]cluster.Param{"type": cluster.StringParam}, Handle: s.with(listStorages)}),
		cluster.Get("/storage/{storage}", cluster.Method{Perm: audit, Handle: s.with(readStorage)}),
		cluster.Del("/storage/{storage}",
			cluster.Method{
				Protected: true, Perm: func(g *cluster.Grant) string { return g.All("/storage", "Datastore.Allocate") },
				Handle: s.with(removeStorage),
			}),
		cluster.Get("/nodes/{node}/storage", cluster.Method{
			Protected: true, Handle: s.with(nodeStorages), Takes: s.activatingAll, Params: map[string]cluster.Param{
				"content": cluster.StringListParam, "enabled": cluster.BooleanParam,
				"format": cluster.BooleanParam, "storage": cluster.StringParam,
				"target": cluster.StringParam,
			},
		}),
		cluster.Get(one+"/status", cluster.Method{Protected: true, Perm: seen, Handle: s.with(storageStatus), Takes: s.activatingAll}),
		cluster.Get(one+"/content",
			cluster.Method{
				Protected: true, Perm: seen, Handle: s.with(storageContent), Takes: s.listingContent, Params: map[string]cluster.Param{
					"content": {Kind: "string", Check: checkContent}, "vmid": vmid,
				},
			}),
		cluster.Post(one+"/upload",
			cluster.Method{Protected: true, Perm: template, Handle: s.with(uploadFile), Params: map[string]cluster.Param{
				"content":  cluster.Required(cluster.EnumParam("iso", "vztmpl", "import")),
				"filename": cluster.Required(cluster.StringParam),
				"checksum": cluster.StringParam, "checksum-algorithm": cluster.StringParam,
			}}),
		cluster.Get(one+"/content/{volume...}", cluster.Method{Protected: true, Handle: s.with(showVolume)}),
		cluster.Put(one+"/content/{volume...}", cluster.Method{
			Protected: true, Handle: s.with(editVolume), Params: map[string]cluster.Param{
				"notes": cluster.StringParam, "protected": cluster.BooleanParam,
			},
		}),
		cluster.Del(one+"/content/{volume...}",
			cluster.Method{Protected: true, Handle: s.with(deleteVolume), Params: map[string]cluster.Param{
				"delay": {Kind: "integer", Min: new(1), Max: new(30)},
			}}),
		cluster.Get(one+"/prunebackups",
			cluster.Method{
				Protected: true, Perm: seen, Handle: s.with(previewPruning), Takes: s.waitingForServer, Params: map[string]cluster.Param{
					"prune-backups": cluster.StringParam, "vmid": vmid, "type": cluster.EnumParam("qemu", "lxc"),
				},
			}),
		cluster.Del(one+"/prunebackups", cluster.Method{Protected: true, Handle: s.with(pruneBackups), Params: map[string]cluster.Param{
			"prune-backups": cluster.StringParam, "vmid": vmid, "type": cluster.EnumParam("qemu", "lxc"),
		}}),
	}
}

func (s *Storages) diskMethods() []cluster.Method {
	onDisks := func(g *cluster.Grant) string {
		if g.All("/", "Sys.Audit") == "" || g.All("/nodes/"+g.Vars["node"], "Sys.Audit") == "" {
			return ""
		}
		return "Permission check failed"
	}

	base := "/nodes/{node}/disks"
	out := []cluster.Method{
		cluster.Get(base+"/list",
			cluster.Method{Protected: true, Perm: onDisks, Handle: s.with(listDisks), Params: map[string]cluster.Param{
				"include-partitions": cluster.BooleanParam, "skipsmart": cluster.BooleanParam,
				"type": cluster.EnumParam("unused", "journal_disks"),
			}}),
		cluster.Put(base+"/wipedisk",
			cluster.Method{Protected: true, Perm: rootByTicket, Handle: s.with(wipeDisk), Params: map[string]cluster.Param{
				"disk": cluster.Required(cluster.Param{Kind: "string", Check: checkDevice}),
			}}),
		cluster.Get(base+"/zfs", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listZFS)}),
		cluster.Get(base+"/zfs/{name}", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(showZFS)}),
		cluster.Get(base+"/lvm", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listVGs)}),
		cluster.Get(base+"/lvmthin", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listThinPools)}),
		cluster.Get(base+"/directory", cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listDirectories)}),
	}

	for _, k := range poolKinds {
		params := map[string]cluster.Param{"cleanup-config": cluster.BooleanParam, "cleanup-disks": cluster.BooleanParam}
		if k.kind == PoolLVMThin {
			params["volume-group"] = cluster.Required(cluster.InPath["name"])
		}
		out = append(out, cluster.Del(base+"/"+k.kind+"/{name}",
			cluster.Method{Protected: true, Perm: cluster.OnRoot("Sys.Modify"), Params: params, Handle: s.with(removePool(k))}))
	}
	return out
}

func diskLock(n *cluster.Node) cluster.LockKey {
	return cluster.LockKey{Node: n.Name, Name: "pve-diskmanage"}
}

// Lock returns the lock of a storage, which is cluster-wide for a shared one.
func (st *Storage) Lock(n *cluster.Node) (key cluster.LockKey, failed func(why string) string) {
	if st.Shared {
		return cluster.LockKey{Name: "storage " + st.ID}, func(why string) string {
			if why == "got timeout" {
				why = "got lock request timeout"
			}
			return "cfs-lock 'storage-" + st.ID + "' error: " + why
		}
	}
	return cluster.LockKey{Node: n.Name, Name: "storage " + st.ID}, cluster.LockFailure("/var/lock/pve-manager/pve-storage-" + st.ID)
}

// withStorageConfig runs write under the lock of storage.cfg for node n and then calls done with the error of either.
func (s *Storages) withStorageConfig(n *cluster.Node, write func() string, done func(failure string)) {
	if !n.Quorate {
		// The lock is in /etc/pve, which is read-only without quorum. The caller polls until the timeout.
		s.cluster.Clock.After(cluster.LockTimeout, func() { done("cfs-lock 'file-storage_cfg' error: no quorum!") })
		return
	}
	done(write())
}
