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
	"github.com/writ-pve/writ/domain/op"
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
	return cl.searchBackups(ctx, backupSearch{node: node, vmid: vmid}, storages)
}

// BackupsForPlan is BackupsOf for a plan, which can do without them. Restored is the backup that its op restores, if any.
func (cl *Cluster) BackupsForPlan(
	ctx context.Context, node string, vmid int, storages []Storage, restored string,
) (found []ListedBackup, unseen []Unsearched, err error) {
	return cl.searchBackups(ctx, backupSearch{node: node, vmid: vmid, need: Optional, restored: restored}, storages)
}

// A backupSearch looks for the backups of a VMID.
type backupSearch struct {
	node     string // preferred
	vmid     int
	need     Need
	restored string // see BackupsForPlan
	inBatch  bool   // the searches of one look share a backup server's whole list
}

// needOf returns the need for a storage's list.
func (q backupSearch) needOf(s Storage) Need {
	switch {
	case q.restored == "":
		return q.need
	case strings.HasPrefix(q.restored, s.Name+":") && op.ParseVolumeID(q.restored).BackupOwner == q.vmid:
		return ForRestore
	}
	return BesideRestore
}

func (cl *Cluster) searchBackups(ctx context.Context, q backupSearch, storages []Storage) ([]ListedBackup, []Unsearched, error) {
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return nil, nil, err
	}

	found, unseen := make([][]ListedBackup, len(storages)), make([][]Unsearched, len(storages))
	var servers sync.WaitGroup
	for i, s := range storages {
		search := func() { found[i], unseen[i] = cl.searchStorage(ctx, q, s, state) }
		switch {
		case !s.has("backup"):
		case s.IsBackupServer(): // it must not use up the time for the other storages
			servers.Go(search)
		default:
			search()
		}
	}
	servers.Wait()
	return slices.Concat(found...), slices.Concat(unseen...), nil
}

func (cl *Cluster) searchStorage(ctx context.Context, q backupSearch, s Storage, state State) ([]ListedBackup, []Unsearched) {
	where := "on storage " + s.Name
	if s.Disabled {
		return nil, []Unsearched{{where, "the storage is disabled"}}
	}
	sees, err := cl.SeesBackups(ctx, s.Name, q.vmid)
	if err != nil {
		return nil, []Unsearched{{where, err.Error()}}
	}

	nodes := s.nodesToAsk(q.node, state)
	rows, why := make([][]ListedBackup, len(nodes)), make([]string, len(nodes))
	var readers sync.WaitGroup
	for i, at := range nodes {
		readers.Go(func() { rows[i], why[i] = cl.backupsOn(ctx, q, s, at, state, sees) })
	}
	readers.Wait()

	var unseen []Unsearched
	for i, at := range nodes {
		if why[i] != "" {
			unseen = append(unseen, Unsearched{where + " of node " + at, why[i]})
		}
	}
	return slices.Concat(rows...), unseen
}

func (cl *Cluster) backupsOn(
	ctx context.Context, q backupSearch, s Storage, node string, state State, sees bool,
) (found []ListedBackup, why string) {
	if !state.Online[node] {
		return nil, "the node is not online"
	}

	// Only a plan can do without a storage's backups. Any other search asks the storage itself.
	need, silent := q.needOf(s), silentStorage{node, s.Name}
	if earlier, known := answersOf(ctx).Load(silent); known && need == Optional {
		return nil, fmt.Sprint(earlier)
	}

	var rows []Volume
	var err error
	nameOnly := ""
	switch {
	case sees && q.inBatch:
		rows, err = cl.finishedBackups(ctx, node, s, 0, need)
	case sees:
		rows, err = cl.finishedBackups(ctx, node, s, q.vmid, need)
	default:
		nameOnly = cl.GrantAdvice(rightsToSeeBackups(s.Name, q.vmid))
		rows, err = cl.backupNames(ctx, node, s.Name, q.vmid, need)
	}

	switch {
	case s.provesSilence(err):
		answersOf(ctx).Store(silent, err)
		return nil, err.Error()
	case err != nil && !sees:
		return nil, fmt.Sprintf("%v; to list them in another way: %s", err, nameOnly)
	case err != nil:
		return nil, err.Error()
	}

	for _, row := range rows {
		if row.Content == "backup" && row.VMID != nil && int(*row.VMID) == q.vmid {
			found = append(found, ListedBackup{row, node, bool(s.Shared), nameOnly})
		}
	}
	return found, ""
}

// A silentStorage is the key under which a look notes the error of a storage that hasn't answered.
type silentStorage nodeStorage

// provesSilence reports whether the error of a list means that the storage is off or hangs. Other errors may only concern one guest. So
// may the timeout of a backup server, which lists each guest apart. Its lane spares the other guests that wait.
func (s Storage) provesSilence(err error) bool {
	e := api.AsStatus(err)
	isOff := isServerOff(err) || (e != nil && api.MatchAny(activationFailures, e.Text()))
	return isOff || (api.Unavailable(err) && !s.IsBackupServer())
}

// A noPreviewError means that the preview of a pruning was refused. The host's own texts read as if writ had tried to prune.
type noPreviewError string

func (e noPreviewError) Error() string { return string(e) }

const (
	errHostHidesNames   noPreviewError = "Proxmox VE hides their names from auditors"
	errServerHidesNames noPreviewError = "the backup server hides their names from auditors if Proxmox VE may not delete backups, " +
		"or during maintenance"
)

// backupNames lists the backups of a guest, or of all if the VMID is 0, without their sizes. It asks for the preview of a
// pruning that keeps everything. On older hosts, Datastore.Audit is enough for that (pve-storage API2/Storage/PruneBackups.pm#dryrun).
func (cl *Cluster) backupNames(ctx context.Context, node, storage string, vmid int, need Need) ([]Volume, error) {
	query := url.Values{"prune-backups": {"keep-all=1"}}
	if vmid != 0 {
		query.Set("vmid", api.FormatVMID(vmid))
	}
	var marked []struct {
		Volume

		Mark string `json:"mark"`
	}
	path := "/nodes/" + url.PathEscape(node) + "/storage/" + url.PathEscape(storage) + "/prunebackups?" + query.Encode()
	err := cl.token().readBackups(ctx, backupRead{node, storage, path, need}, &marked)
	switch e := api.AsStatus(err); {
	case e != nil && e.Text() == "error pruning backups - check log":
		return nil, errServerHidesNames
	case IsPrivilegeError(err):
		return nil, errHostHidesNames
	case err != nil:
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
	notes, _, err := cl.BackupAttributes(ctx, node, volid)
	return notes, err
}

// BackupAttributes is BackupNotes, and also reports whether the backup is protected. It always asks the host, even within a look,
// because callers write back what they have read.
func (cl *Cluster) BackupAttributes(ctx context.Context, node, volid string) (notes string, isProtected bool, _ error) {
	var backup struct {
		Notes     *string   `json:"notes"`
		Protected *api.Flag `json:"protected"`
	}
	if err := cl.readBackupAgain(ctx, node, volid, &backup); err != nil {
		return "", false, err
	}

	// The host leaves out what it can't read (pve-storage API2/Storage/Content.pm#info).
	if backup.Notes == nil {
		return "", false, fmt.Errorf("the host can't read the notes of %s", volid)
	}
	return *backup.Notes, backup.Protected == nil || bool(*backup.Protected), nil
}

// readBackupAgain decodes the host's present description of a backup. Only the reads that prepare for that belong to the look.
func (cl *Cluster) readBackupAgain(ctx context.Context, node, volid string, into any) error {
	path := VolumePath(node, volid)
	r, err := cl.lister(ctx)
	if err != nil {
		return err
	}
	if !op.OnBackupServer(volid) {
		return r.read(api.ReadAgain(ctx), cl.At(node), path, into)
	}

	var reply api.Reply
	storage, _, _ := strings.Cut(volid, ":")
	err = cl.inLane(ctx, backupRead{node, storage, path, Required}, func(ctx context.Context) (err error) {
		reply, err = r.get(api.ReadAgain(ctx), cl.At(node), path)
		return err
	})
	if err != nil {
		return err
	}

	if err := reply.Decode(into); err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

// Shelf reads a guest's backups on a storage, with the retention that a backup on this node has by default. It lists no backups if
// that keeps all.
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
	rows, err := cl.shelfRows(ctx, node, storage, vmid)
	for _, row := range rows {
		b := retention.Backup{ID: row.VolID, Protected: bool(row.Protected)}
		if row.CTime != nil {
			b.Time = int64(*row.CTime)
		}
		shelf.Backups = append(shelf.Backups, b)
	}
	return shelf, err
}

// shelfRows lists a guest's backups, including unfinished ones. It prefers the storage's content, because the preview may need the
// right to prune.
func (cl *Cluster) shelfRows(ctx context.Context, node, storage string, vmid int) ([]Volume, error) {
	if sees, _ := cl.SeesBackups(ctx, storage, vmid); sees { // after an error, the preview may still work
		return cl.listInLane(ctx, node, storage, backupsQuery(vmid), Optional)
	}
	return cl.backupNames(ctx, node, storage, vmid, Optional)
}
