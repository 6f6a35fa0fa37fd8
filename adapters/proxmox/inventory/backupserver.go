package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A node has three workers for logins and most other calls. A read of a backup server holds one of them, for two minutes if the
// datastore hangs. So each node has one lane for the reads of each server, and a second one for those that a restore can't do
// without. Servers don't share lanes: one that is switched off must not hide the backups on another.

// A Need says how much depends on a read of a backup server. It makes no difference on other storages.
type Need int

// The needs.
const (
	// Required reads wait for their turn, and then for the host's answer.
	Required Need = iota
	// Optional reads give up if the server stalls.
	Optional
	// ForRestore is for the backup that is restored. Such reads only queue behind each other.
	ForRestore
	// BesideRestore is for the other backups in the plan of a restore. They stay out of the restore's lane, where one that hangs
	// would block it, and they give up early.
	BesideRestore
	// optionalForRestore is like ForRestore, but gives up if the server stalls.
	optionalForRestore
)

func (n Need) isForRestore() bool { return n == ForRestore || n == optionalForRestore }

const (
	besideRestoreTimeout = 2 * time.Second
	// suspectFor is how long a datastore is kept apart after a read has hung. It outlasts the pauses between an op's attempts.
	suspectFor = 15 * time.Minute
)

// IsBackupServer reports whether the storage is on a Proxmox Backup Server.
func (s Storage) IsBackupServer() bool { return s.Type == "pbs" }

// datastore identifies the storage's datastore on its backup server.
func (s Storage) datastore() string { return cmp.Or(s.Datastore, s.Name) }

type laneKey struct{ node, server string }

// serverLanes are a node's lanes to one backup server.
type serverLanes struct{ ordinary, restores *lane }

// choose returns the lane for a read. A datastore that hangs blocks a lane again with each retry. So its retries stay in the
// ordinary lane, and the required reads of the server's other datastores move out of their way.
func (l serverLanes) choose(s Storage, need Need) *lane {
	blockers := l.ordinary.hung.within(suspectFor)
	blockedByOthers := len(blockers) > 0 && !slices.Contains(blockers, s.datastore())

	switch {
	case slices.Contains(l.restores.hung.within(suspectFor), s.datastore()):
		return l.ordinary
	case need.isForRestore(), need == Required && blockedByOthers:
		return l.restores
	}
	return l.ordinary
}

// do reads in the lane for a need. After an error, the read may still be running.
func (l serverLanes) do(ctx context.Context, need Need, r laneRead) error {
	r.patient = need != Optional && need != optionalForRestore
	first := l.choose(r.storage, need)
	err := first.do(ctx, r)

	if need.isForRestore() && api.Unavailable(err) && slices.Contains(first.hung.within(workerTimeout), r.storage.datastore()) {
		l.restores.hung.note(r.storage.datastore()) // it stays out of that lane for as long as it hangs
	}
	if LeftQueue(err) && first == l.ordinary && l.choose(r.storage, need) == l.restores {
		err = l.restores.do(ctx, r)
	}
	if LeftQueue(err) && need.isForRestore() && ctx.Err() == nil {
		return fmt.Errorf("%w; a restore to a free VMID doesn't wait for that", err)
	}
	return err
}

// lanesTo returns a storage and the lanes to its server. They are nil if that is no backup server.
func (cl *Cluster) lanesTo(ctx context.Context, node, storage string) (Storage, *serverLanes, error) {
	var all []Storage
	err := cl.ReadCluster(ctx, "/storage", &all)
	i := slices.IndexFunc(all, func(s Storage) bool { return s.Name == storage && s.IsBackupServer() })
	if err != nil || i < 0 {
		return Storage{}, nil, err
	}
	key := laneKey{node, serverOf(all[i], all)}

	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.lanes == nil {
		cl.lanes = make(map[laneKey]*serverLanes)
	}
	if cl.lanes[key] == nil {
		cl.lanes[key] = &serverLanes{newLane(), newLane()}
	}
	return all[i], cl.lanes[key], nil
}

// serverOf returns one address for all storages on a server. The same certificate shows that two addresses lead to one server.
func serverOf(s Storage, all []Storage) string {
	address := strings.ToLower(s.Server)
	for _, other := range all {
		if s.Fingerprint != "" && strings.EqualFold(s.Fingerprint, other.Fingerprint) {
			address = min(address, strings.ToLower(other.Server))
		}
	}
	return address
}

// A backupRead is a read of a storage that may be a backup server.
type backupRead struct {
	node, storage, path string
	need                Need
}

// inLane calls read, in the lane of the storage if that has one. After an error, read may still be running.
func (cl *Cluster) inLane(ctx context.Context, q backupRead, read func(context.Context) error) error {
	s, l, err := cl.lanesTo(ctx, q.node, q.storage)
	if err != nil {
		return err
	}
	if l == nil {
		return read(ctx)
	}

	if q.need == BesideRestore {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, besideRestoreTimeout, errors.New("a restore doesn't wait for other backups"))
		defer cancel()
	}
	path, _, _ := strings.Cut(q.path, "?")
	return l.do(ctx, q.need, laneRead{storage: s, path: path, send: read})
}

// ReadInLane queues read behind writ's own reads if the storage is a backup server. It is for reads with a caller's credential.
//
// read needs its own timeout. It returns the host's status, or 0 without an answer. After an error, read may still be running.
func (cl *Cluster) ReadInLane(ctx context.Context, node, storage string, read func(context.Context) (status int)) error {
	s, l, err := cl.lanesTo(ctx, node, storage)
	if err != nil {
		return err
	}
	if l == nil {
		read(ctx)
		return nil
	}

	path := contentPath(node, storage)
	send := func(ctx context.Context) error {
		status := read(ctx)
		if status != 0 && status < http.StatusBadGateway {
			return nil
		}
		return &api.RequestError{
			Method: http.MethodGet, Path: path, Written: status != statusNotConnected, Err: errors.New("the node didn't answer"),
		}
	}
	return l.do(ctx, Required, laneRead{storage: s, path: path, send: send})
}

// readBackups decodes a path about a storage that may be a backup server.
func (r reader) readBackups(ctx context.Context, q backupRead, into any) error {
	at := r.h.At(q.node)
	if api.HasReadAs(ctx, r.user, at, q.path) {
		return r.read(ctx, at, q.path, into)
	}

	var reply api.Reply
	err := r.h.inLane(ctx, q, func(ctx context.Context) (err error) {
		reply, err = r.get(ctx, at, q.path)
		return err
	})
	if err != nil {
		return err
	}

	err = reply.Decode(into)
	if err != nil {
		return fmt.Errorf("GET %s: %w", q.path, err)
	}
	return nil
}

// readBackup decodes a path about one backup.
func (cl *Cluster) readBackup(ctx context.Context, node, volid, path string, need Need, into any) error {
	if !op.OnBackupServer(volid) {
		return cl.readStorage(ctx, node, path, into)
	}

	r, err := cl.lister(ctx)
	if err != nil {
		return err
	}
	storage, _, _ := strings.Cut(volid, ":")
	return r.readBackups(ctx, backupRead{node, storage, path, need}, into)
}

// listInLane is listVolumes for a storage that may be a backup server.
func (cl *Cluster) listInLane(ctx context.Context, node, storage, query string, need Need) ([]Volume, error) {
	r, err := cl.lister(ctx)
	if err != nil {
		return nil, err
	}

	var rows []Volume
	err = r.readBackups(ctx, backupRead{node, storage, contentPath(node, storage) + query, need}, &rows)
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// backupsQuery selects the backups of a VMID, or of all if it is 0. Without a VMID, a backup server opens every backup that it has.
func backupsQuery(vmid int) string {
	if vmid == 0 {
		return "?content=backup"
	}
	return "?content=backup&vmid=" + api.FormatVMID(vmid)
}
