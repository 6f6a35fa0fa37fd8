package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A Storage is a storage as the cluster's configuration defines it.
type Storage struct {
	Name      string   `json:"storage"`
	Type      string   `json:"type"`
	Nodes     string   `json:"nodes"`
	Pool      string   `json:"pool"`
	DataPool  string   `json:"data-pool"` // a second Ceph pool, for the images' data
	VGName    string   `json:"vgname"`
	ThinPool  string   `json:"thinpool"`
	Path      string   `json:"path"`
	Mount     string   `json:"mountpoint"` // of a ZFS pool, if the host knows it
	Server    string   `json:"server"`
	Export    string   `json:"export"`
	Share     string   `json:"share"`
	Volume    string   `json:"volume"`
	FSName    string   `json:"fs-name"`
	Folder    string   `json:"subdir"`
	Datastore string   `json:"datastore"`
	Namespace string   `json:"namespace"`
	Target    string   `json:"target"`
	Monitors  string   `json:"monhost"`
	Content   string   `json:"content"`
	Disabled  api.Flag `json:"disable"`
	Shared    api.Flag `json:"shared"` // also set for types that are always shared
	// SafeRemove means that thick LVM overwrites a removed volume before it frees the room.
	SafeRemove api.Flag `json:"saferemove"`
	// OnRemove lists what else thick LVM does to a removed volume before that, such as "discard=1".
	OnRemove string `json:"on-volume-remove"`
	// VolumeChains means that snapshots are chains of qcow2 images.
	VolumeChains api.Flag `json:"snapshot-as-volume-chain"`
	// Fingerprint is that of a backup server's certificate.
	Fingerprint string `json:"fingerprint"`
	// MaxProtected limits the protected backups of each VMID; -1 means no limit.
	MaxProtected *api.Number `json:"max-protected-backups"`
}

// On reports whether the storage is defined for a node.
func (s Storage) On(node string) bool {
	return s.Nodes == "" || slices.Contains(strings.Split(s.Nodes, ","), node)
}

// location returns the storage's name, type and what its definition says about where its volumes are.
func (s Storage) location() string {
	return strings.Join(slices.DeleteFunc([]string{
		s.Name, s.Type, s.Server, s.Monitors, s.Export, s.Share, s.Volume, s.FSName,
		s.Folder, s.Path, s.Target, s.Pool, s.Namespace, s.VGName, s.ThinPool,
	}, func(part string) bool { return part == "" }), " ")
}

// Locations returns the location of each storage, by name.
func (cl *Cluster) Locations(ctx context.Context) (map[string]string, error) {
	all, err := cl.Storages(ctx)
	locations := make(map[string]string, len(all))
	for _, s := range all {
		locations[s.Name] = s.location()
	}
	return locations, err
}

// A PrivilegeError names the privilege that the token lacks to see something.
type PrivilegeError struct{ text string }

func (e *PrivilegeError) Error() string { return e.text }

// lacksPrivilege makes a PrivilegeError.
func lacksPrivilege(format string, args ...any) error {
	return &PrivilegeError{fmt.Sprintf(format, args...)}
}

// IsPrivilegeError reports whether an error is about the token's privileges, so that retrying doesn't help.
func IsPrivilegeError(err error) bool {
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusForbidden {
		return true
	}
	_, ok := errors.AsType[*PrivilegeError](err)
	return ok
}

// Storages lists all storages of the cluster. It returns an error unless the token may see all of them, because
// the host silently leaves out the others.
func (cl *Cluster) Storages(ctx context.Context) ([]Storage, error) {
	held, err := cl.Rights(ctx, "/storage")
	if err != nil {
		return nil, err
	}
	if !held["Datastore.Audit"] && !held["Datastore.Allocate"] {
		return nil, lacksPrivilege("token %s does not see all storages, give it Datastore.Audit on /storage, with propagate", cl.TokenID)
	}
	var rows []Storage
	if err := cl.ReadCluster(ctx, "/storage", &rows); err != nil {
		return nil, err
	}
	for i := range rows {
		if s := &rows[i]; s.Type == "rbd" {
			s.Pool = cmp.Or(s.Pool, "rbd") // the host's default
		}
	}
	return rows, nil
}

// StoragesOn returns the storages on a pool of a node, sorted.
func (cl *Cluster) StoragesOn(ctx context.Context, node string, p op.Pool) ([]string, error) {
	rows, err := cl.Storages(ctx)
	if err != nil {
		return nil, err
	}

	isDataset := func(s Storage) bool { return s.Type == "zfspool" && isUnder(s.Pool, p.Name) }
	// A ZFS pool can be mounted elsewhere than under its name.
	folders := []string{"/" + p.Name}
	for _, s := range rows {
		isMounted := s.On(node) && s.Mount != ""
		if p.Kind == op.ZFS && isDataset(s) && isMounted {
			folders = append(folders, strings.TrimRight(s.Mount, "/"))
		}
	}

	var on []string
	for _, s := range rows {
		if !s.On(node) {
			continue
		}
		var onPool bool
		switch p.Kind {
		case op.ZFS:
			isFolder := s.Path != "" && slices.ContainsFunc(folders, func(folder string) bool { return isUnder(s.Path, folder) })
			onPool = isDataset(s) || isFolder
		case op.LVM:
			onPool = s.VGName == p.Name // including thin pools
		case op.LVMThin:
			onPool = s.VGName == p.VolumeGroup && s.ThinPool == p.Name
		case op.Directory:
			onPool = isUnder(s.Path, MountFolder+p.Name)
		}
		if onPool {
			on = append(on, s.Name)
		}
	}

	slices.Sort(on)
	return on, nil
}

// isUnder reports whether a path is a folder or is inside it.
func isUnder(path, folder string) bool { return path == folder || strings.HasPrefix(path, folder+"/") }

// IsNoStorage reports whether the host has no storage of that name.
func IsNoStorage(err error, storage string) bool {
	e := api.AsStatus(err)
	return e != nil && e.Status == http.StatusInternalServerError && e.Text() == "storage '"+storage+"' does not exist"
}

// A StorageUse says how full a storage is on a node, in bytes. Nodes report that every few seconds.
type StorageUse struct {
	Storage string     `json:"storage"`
	Node    string     `json:"node"`
	Type    string     `json:"plugintype"`
	Status  string     `json:"status"`
	Shared  api.Flag   `json:"shared"`
	Used    api.Number `json:"disk"`
	Size    api.Number `json:"maxdisk"`
}

// StorageUses returns the available storages of all nodes, with one request.
func (cl *Cluster) StorageUses(ctx context.Context) ([]StorageUse, error) {
	var rows []StorageUse
	err := cl.ReadCluster(ctx, "/cluster/resources?type=storage", &rows)
	return slices.DeleteFunc(rows, func(u StorageUse) bool { return u.Status != "available" }), err
}

// ActiveStorages names each storage that a node can use, as node/storage. One that has gone off stays listed for five minutes.
func (cl *Cluster) ActiveStorages(ctx context.Context) (names []string, _ error) {
	uses, err := cl.StorageUses(ctx)
	for _, u := range uses {
		names = append(names, u.Node+"/"+u.Storage)
	}
	return names, err
}
