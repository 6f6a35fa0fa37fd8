package inventory

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/retention"
)

// A ListedBackup is a backup as a storage lists it. Earlier guests may have had its VMID.
type ListedBackup struct {
	Volume

	Node   string // can read it
	Shared bool   // its storage is shared, so other nodes can, too
	// NameOnly says why size, verification and content are hidden, and what to do; empty if they aren't.
	NameOnly string
}

// An Unsearched is a place that can't be searched.
type Unsearched struct {
	Where string // such as "on storage tank"
	Why   string // and how to fix it
}

// BackupsOf finds the backups of a VMID on some storages, on all nodes. For a shared storage, it prefers the given node.
func (cl *Cluster) BackupsOf(
	ctx context.Context, node string, vmid int, storages []Storage,
) (found []ListedBackup, unseen []Unsearched, err error) {
	state, err := cl.State(ctx, cl.Front)
	if err != nil {
		return nil, nil, err
	}
	for _, s := range storages {
		if !s.has("backup") {
			continue
		}
		miss := func(why string) { unseen = append(unseen, Unsearched{"on storage " + s.Name, why}) }
		switch sees, err := cl.SeesBackups(ctx, s.Name, vmid); {
		case bool(s.Disabled):
			miss("the storage is disabled")
		case err != nil:
			miss(err.Error())
		default:
			nodes := s.nodesToAsk(node, state)
			rows, why := make([][]ListedBackup, len(nodes)), make([]string, len(nodes))
			var readers sync.WaitGroup
			for i, at := range nodes {
				readers.Go(func() { rows[i], why[i] = cl.backupsOn(ctx, s, at, state, vmid, sees) })
			}
			readers.Wait()
			for i, at := range nodes {
				if why[i] != "" {
					unseen = append(unseen, Unsearched{fmt.Sprintf("on storage %s of node %s", s.Name, at), why[i]})
				}
				found = append(found, rows[i]...)
			}
		}
	}
	return found, unseen, nil
}

func (cl *Cluster) backupsOn(
	ctx context.Context, s Storage, node string, state State, vmid int, sees bool,
) (found []ListedBackup, why string) {
	if !state.Online[node] {
		return nil, "the node is not online"
	}
	var rows []Volume
	var err error
	nameOnly := ""
	if sees {
		rows, err = cl.Backups(ctx, node, s.Name)
	} else {
		nameOnly = cl.GrantAdvice(rightsToSeeBackups(s.Name, vmid))
		if rows, err = cl.backupNames(ctx, node, s.Name, vmid); err != nil {
			err = fmt.Errorf("%w; to list them in another way: %s", err, nameOnly)
		}
	}
	if err != nil {
		return nil, err.Error()
	}
	for _, row := range rows {
		if row.Content == "backup" && row.VMID != nil && int(*row.VMID) == vmid {
			found = append(found, ListedBackup{row, node, bool(s.Shared), nameOnly})
		}
	}
	return found, ""
}

// backupNames lists the backups of a guest, or of all if the VMID is 0, without their sizes. It asks for the preview of a
// pruning that keeps everything, for which Datastore.Audit is enough (pve-storage API2/Storage/PruneBackups.pm#dryrun).
func (cl *Cluster) backupNames(ctx context.Context, node, storage string, vmid int) ([]Volume, error) {
	query := url.Values{"prune-backups": {"keep-all=1"}}
	if vmid != 0 {
		query.Set("vmid", api.FormatVMID(vmid))
	}
	var marked []struct {
		Volume

		Mark string `json:"mark"`
	}
	path := "/nodes/" + url.PathEscape(node) + "/storage/" + url.PathEscape(storage) + "/prunebackups?" + query.Encode()
	if err := cl.ReadNode(ctx, node, path, &marked); err != nil {
		return nil, err
	}
	rows := make([]Volume, len(marked))
	for i, m := range marked {
		rows[i] = m.Volume
		rows[i].Content, rows[i].Protected = "backup", m.Mark == "protected"
	}
	return rows, nil
}

// nodesToAsk returns the nodes that show everything on a storage: one that shares it, or all.
func (s Storage) nodesToAsk(preferred string, state State) []string {
	nodes := slices.Sorted(maps.Keys(state.Online))
	if s.Nodes != "" {
		nodes = strings.Split(s.Nodes, ",")
	}
	if !s.Shared || len(nodes) == 0 {
		return nodes
	}
	if slices.Contains(nodes, preferred) {
		return []string{preferred}
	}
	i := slices.IndexFunc(nodes, func(node string) bool { return state.Online[node] })
	return nodes[max(0, i):][:1]
}

// BackupNotes reads all notes of a backup. A backup server lists only their first line.
func (cl *Cluster) BackupNotes(ctx context.Context, node, volid string) (string, error) {
	var backup struct {
		Notes *string `json:"notes"`
	}
	if err := cl.readStorage(ctx, node, VolumePath(node, volid), &backup); err != nil {
		return "", err
	}
	if backup.Notes == nil { // the host leaves out what it can't read (pve-storage API2/Storage/Content.pm#info)
		return "", fmt.Errorf("the host can't read the notes of %s", volid)
	}
	return *backup.Notes, nil
}

// Shelf reads a guest's backups on a storage, with the retention that a backup on this node has by default. It lists no backups if
// that keeps all. Datastore.Audit is enough.
func (cl *Cluster) Shelf(ctx context.Context, node, storage string, vmid int) (retention.Shelf, error) {
	var defaults struct {
		Rule string `json:"prune-backups"`
	}
	path := "/nodes/" + url.PathEscape(node) + "/vzdump/defaults?storage=" + url.QueryEscape(storage)
	if err := cl.ReadNode(ctx, node, path, &defaults); err != nil {
		return retention.Shelf{}, err
	}
	shelf := retention.Shelf{Rule: defaults.Rule}
	if defaults.Rule == "" || defaults.Rule == "keep-all=1" {
		return shelf, nil
	}
	rows, err := cl.backupNames(ctx, node, storage, vmid)
	for _, row := range rows {
		b := retention.Backup{ID: row.VolID, Protected: bool(row.Protected)}
		if row.CTime != nil {
			b.Time = int64(*row.CTime)
		}
		shelf.Backups = append(shelf.Backups, b)
	}
	return shelf, err
}
