package inventory

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A list of a storage's content activates only that storage. The node's list activates all storages for disks, and holds a worker for
// ten seconds for each NFS share that is silent. A storage's status is worse still: it also waits for backup servers (pve-storage
// Storage.pm#storage_info). So writ asks the storage itself, and only asks the node if that proves nothing.

const (
	// ownListTimeout is how long a storage has to answer. The host needs ten seconds to find that an NFS server is off.
	ownListTimeout = 12 * time.Second
	// hungListPause is how long a shared storage isn't asked after its list has hung. That list may still hold a worker.
	hungListPause = 5 * time.Minute
)

// An activeStorage is the key under which a look notes whether a storage is active.
type activeStorage nodeStorage

// A storageState is what a list proves about a storage.
type storageState int

const (
	stateUnproven storageState = iota
	stateActive
	stateOff
)

// IsStorageActive asks a node whether it can use a storage for disks now.
func (cl *Cluster) IsStorageActive(ctx context.Context, node, storage string) (bool, error) {
	all, err := joinRead(ctx, &cl.stateReads, "/storage", func(ctx context.Context) (all []Storage, _ error) {
		err := cl.ReadCluster(ctx, "/storage", &all)
		return all, err
	})
	if err != nil {
		return false, err
	}

	i := slices.IndexFunc(all, func(s Storage) bool { return s.Name == storage })
	if i < 0 {
		return false, fmt.Errorf("storage %s isn't defined, or token %s can't see it", storage, cl.TokenID)
	}
	return cl.isActive(ctx, node, all[i], 0)
}

// isActive is IsStorageActive for a known storage. Owner is a guest whose disks the look lists anyway, or 0.
func (cl *Cluster) isActive(ctx context.Context, node string, s Storage, owner int) (bool, error) {
	answers := answersOf(ctx)
	key := activeStorage{node, s.Name}
	if state, known := answers.Load(key); known {
		return state == stateActive, nil
	}

	state, err := cl.readState(ctx, node, s, owner)
	if err != nil {
		return false, fmt.Errorf("can't tell whether storage %s is active: %w", s.Name, err)
	}

	answers.Store(key, state)
	return state == stateActive, nil
}

// answersOf returns the answers of the context's look, or an empty map if there is no look.
func answersOf(ctx context.Context) *sync.Map {
	if look := host.LookOf(ctx); look != nil {
		return &look.Answers
	}
	return new(sync.Map)
}

// readState returns stateActive or stateOff.
func (cl *Cluster) readState(ctx context.Context, node string, s Storage, owner int) (storageState, error) {
	brief, cancel := context.WithTimeout(ctx, ownListTimeout)
	defer cancel()
	state, unlisted := cl.joinList(brief, node, s, owner)
	if state != stateUnproven {
		return state, nil
	}

	states, err := cl.askNode(ctx, node)
	if err != nil {
		return stateUnproven, fmt.Errorf("its own list doesn't show that, and the node's list needs all storages for disks: %w", err)
	}
	if state, listed := states[s.Name]; listed {
		return state, nil
	}
	return stateActive, unlisted // the node's list omits storages with other content types
}

// joinList calls askStorage, or waits for the running list of that storage.
func (cl *Cluster) joinList(ctx context.Context, node string, s Storage, owner int) (storageState, error) {
	return joinRead(ctx, &cl.stateReads, contentPath(node, s.Name), func(ctx context.Context) (storageState, error) {
		return cl.askStorage(ctx, node, s, owner)
	})
}

// askStorage returns what a storage's own list proves. It only returns stateUnproven without an error if the list has succeeded.
func (cl *Cluster) askStorage(ctx context.Context, node string, s Storage, owner int) (storageState, error) {
	path := contentPath(node, s.Name)
	if again := cl.hungLists.lastOf(path).Add(hungListPause); time.Now().Before(again) {
		return stateUnproven, fmt.Errorf("its last list got no answer, and writ asks again from %s", api.FormatTime(again))
	}

	began := time.Now()
	rows, err := cl.listFew(ctx, node, s, owner)

	switch e := api.AsStatus(err); {
	case err == nil:
		return s.provenBy(rows), nil
	case e != nil && api.MatchAny(activationFailures, e.Text()):
		return stateOff, nil
	case bool(s.Shared) && mayStillRun(err, time.Since(began)):
		cl.hungLists.note(path)
	}
	return stateUnproven, err
}

// listFew lists the owner's disks on a storage. Without an owner it asks for the highest VMID, so that the host opens no image.
func (cl *Cluster) listFew(ctx context.Context, node string, s Storage, owner int) (rows []Volume, err error) {
	path := contentPath(node, s.Name) + "?vmid=999999999"
	switch {
	case s.IsBackupServer():
		err = cl.token().readBackups(ctx, backupRead{node, s.Name, path, Optional}, &rows)
	case owner == 0:
		err = cl.ReadNode(ctx, node, path, &rows)
	default:
		return cl.VolumesOf(ctx, node, s.Name, owner)
	}
	return rows, err
}

// provenBy returns what a successful list proves about the storage.
func (s Storage) provenBy(rows []Volume) storageState {
	listsAllPools := s.DataPool == "" // the list only reads the first pool
	if listsAllPools && (len(rows) > 0 || s.listFailsIfOff()) {
		return stateActive
	}
	return stateUnproven
}

// listFailsIfOff reports whether even an empty list proves that the storage is active. Thick LVM reports no error without its volume
// group, nor iSCSI without a session (pve-storage LVMPlugin.pm and ISCSIPlugin.pm, #activate_storage). Third-party plugins may not either.
func (s Storage) listFailsIfOff() bool {
	return families[s.Type] != "" && s.Type != "lvm" && s.Type != "iscsi"
}

// A nodeStorageRow is a storage as its node has just found it.
type nodeStorageRow struct {
	Storage string      `json:"storage"`
	Active  *api.Flag   `json:"active"`
	Free    *api.Number `json:"avail"` // bytes
}

// nodeStorages returns a node's storages for disks. The node checks all of them before it answers.
func (cl *Cluster) nodeStorages(ctx context.Context, node string) ([]nodeStorageRow, error) {
	path := "/nodes/" + url.PathEscape(node) + "/storage?content=images%2Crootdir"
	return joinRead(ctx, &cl.stateReads, path, func(ctx context.Context) (rows []nodeStorageRow, _ error) {
		if err := cl.ReadNode(ctx, node, path, &rows); err != nil {
			return nil, err
		}

		for _, row := range rows {
			if row.Active == nil {
				return nil, fmt.Errorf("GET %s: the answer doesn't say whether storage %s is active", path, row.Storage)
			}
		}
		return rows, nil
	})
}

// askNode returns the states of all storages for disks, by name.
func (cl *Cluster) askNode(ctx context.Context, node string) (map[string]storageState, error) {
	rows, err := cl.nodeStorages(ctx, node)
	if err != nil {
		return nil, err
	}

	states := make(map[string]storageState)
	for _, row := range rows {
		states[row.Storage] = stateOff
		if *row.Active {
			states[row.Storage] = stateActive
		}
	}
	return states, nil
}

// sharesForDisks names the network shares for which a node's list of storages waits.
func sharesForDisks(all []Storage, node string) (names []string) {
	for _, s := range all {
		hasDisks := strings.Contains(s.Content, "images") || strings.Contains(s.Content, "rootdir")
		if hasDisks && (s.Type == "nfs" || s.Type == "cifs") && s.On(node) && !bool(s.Disabled) {
			names = append(names, s.Name)
		}
	}

	slices.Sort(names)
	return names
}

// joinRead calls read, or waits for the running read of the same path. So a storage that is off holds one worker, however many ops
// ask about it. Hanging up wouldn't free that worker, so the read outlives its caller.
func joinRead[T any](ctx context.Context, reads *singleflight.Group, path string, read func(context.Context) (T, error)) (T, error) {
	var value T
	if ctx.Err() == nil {
		select {
		case result := <-reads.DoChan(path, func() (any, error) { return read(context.WithoutCancel(ctx)) }):
			value, _ = result.Val.(T)
			return value, result.Err
		case <-ctx.Done():
		}
	}
	return value, &api.RequestError{Method: http.MethodGet, Path: path, Written: true, Err: ctx.Err()}
}

// ActivationFailures match the host's errors for a storage that is off (pve-storage Storage.pm#activate_storage, and its plugins).
func ActivationFailures() []api.Pattern { return slices.Clone(activationFailures) }

var activationFailures = api.WholeTexts(
	`storage '[^'\n]+' is disabled`,
	`storage '[^'\n]+' is not available on node '[^'\n]+'`,
	`storage '[^'\n]+' is not online`,
	`connection check for storage '[^'\n]+' failed - (?s:.+)`,
	`(?:unable to|could not) activate storage '(?s:.+)`,
	`mount error: (?s:.+)`,
	`no such logical volume [^/\s]+/\S+`,
	`activating LV '[^'\n]+' failed(?s:.*)`,
	`failed to create content directory '(?s:.+)`,
	`storage '[^'\n]+' uses directory [^\n]+ for multiple content types`,
	`'[^'\n]+' is not a btrfs file system`,
)

// A storageCheck says why a node can't use a storage, or why that is unknown.
type storageCheck struct {
	why op.Obstacle
	err error
}

// unusable returns why a node can't remove anything from a storage; empty if it can.
func (st *Storages) unusable(ctx context.Context, node, storage string) (op.Obstacle, error) {
	st.checkTogether(ctx, node, []string{storage})
	check := st.checks[nodeStorage{node, storage}]
	return check.why, check.err
}

// checkTogether checks storages in parallel, unless they have been checked.
func (st *Storages) checkTogether(ctx context.Context, node string, storages []string) {
	var readers sync.WaitGroup
	for _, storage := range storages {
		at := nodeStorage{node, storage}
		if st.checks[at] == nil {
			check := new(storageCheck)
			st.checks[at] = check
			readers.Go(func() { check.why, check.err = st.whyUnusable(ctx, at) })
		}
	}
	readers.Wait()
}

func (st *Storages) whyUnusable(ctx context.Context, at nodeStorage) (op.Obstacle, error) {
	s := st.byName(at.storage)
	switch hidden, err := st.isHidden(ctx, at.node, s.Storage); {
	case err != nil:
		return op.Obstacle{}, err
	case hidden:
		return op.Becausef("writ can't check storage %s, because %v", s.Name, st.hiddenError(s.Name)), nil
	}

	if why := s.whyNotEnabled(at.node); why.Exists() {
		return why, nil
	}
	if active, err := st.host.isActive(ctx, at.node, s.Storage, st.owner); active || err != nil {
		return op.Obstacle{}, err
	}
	return notActive(at), nil
}

// isRemoved reports whether the host says that a storage doesn't exist. The list of storages doesn't prove that, because it omits
// those that the token can't see.
func (st *Storages) isRemoved(ctx context.Context, node string, s Storage) (bool, error) {
	if s.Type != "" {
		return false, nil
	}

	_, err := st.host.listFew(ctx, node, s, 0)
	switch {
	case IsNoStorage(err, s.Name):
		return true, nil
	case err == nil, IsPrivilegeError(err):
		return false, nil
	}
	return false, fmt.Errorf("can't tell whether storage %s exists: %w", s.Name, briefly(err))
}

// isHidden reports whether the list of storages omits one that hasn't been removed.
func (st *Storages) isHidden(ctx context.Context, node string, s Storage) (bool, error) {
	removed, err := st.isRemoved(ctx, node, s)
	return s.Type == "" && !removed, err
}

func (st *Storages) hiddenError(name string) error {
	return lacksPrivilege("token %s lacks Datastore.Audit on /storage/%s", st.host.TokenID, name)
}

// whyNotEnabled returns why the storage's definition keeps a node from using it; empty if it doesn't.
func (s Storage) whyNotEnabled(node string) op.Obstacle {
	switch {
	case s.Type == "":
		return op.Becausef("storage %s is not defined any more", s.Name)
	case bool(s.Disabled):
		return op.Becausef("storage %s is disabled", s.Name)
	case !s.On(node):
		return op.Becausef("storage %s is not defined for node %s", s.Name, node)
	}
	return op.Obstacle{}
}

func notActive(at nodeStorage) op.Obstacle {
	return op.Becausef("storage %s is not active on node %s", at.storage, at.node)
}
