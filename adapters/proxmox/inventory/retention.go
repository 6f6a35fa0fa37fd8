package inventory

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/retention"
)

// Retention reads everything that decides which backups the host prunes.
func (cl *Cluster) Retention(ctx context.Context) (retention.Cluster, error) {
	ctx = cl.ReadOnce(ctx)
	jobs, err := cl.settingsByID(ctx, "/cluster/backup", "id")
	if err != nil {
		return retention.Cluster{}, err
	}
	return cl.readRetention(ctx, jobs, func(retention.Cluster, string) bool { return true })
}

// RetentionOf is Retention for one guest. It only reads that guest's node, and nothing more if there are no backup jobs.
func (cl *Cluster) RetentionOf(ctx context.Context, vmid int) (retention.Cluster, error) {
	ctx = cl.ReadOnce(ctx)
	jobs, err := cl.settingsByID(ctx, "/cluster/backup", "id")
	if err != nil || len(jobs) == 0 {
		return retention.Cluster{}, err
	}
	return cl.readRetention(ctx, jobs, func(c retention.Cluster, node string) bool { return node == c.Guests[vmid].Node })
}

// RetentionOfPool is Retention if a backup job selects a pool. Otherwise it reads nothing more, and returns an empty cluster.
func (cl *Cluster) RetentionOfPool(ctx context.Context, pool string) (retention.Cluster, error) {
	ctx = cl.ReadOnce(ctx)
	jobs, err := cl.settingsByID(ctx, "/cluster/backup", "id")
	for _, job := range jobs {
		if job["pool"] == pool {
			return cl.readRetention(ctx, jobs, func(retention.Cluster, string) bool { return true })
		}
	}
	return retention.Cluster{}, err
}

func (cl *Cluster) readRetention(
	ctx context.Context, jobs map[string]retention.Settings, needsNode func(retention.Cluster, string) bool,
) (retention.Cluster, error) {
	c := retention.Cluster{Jobs: jobs, Nodes: make(map[string]retention.Settings)}
	_, err := cl.Storages(ctx) // fails unless the token sees all of them
	if err != nil {
		return c, err
	}
	if c.Storages, err = cl.settingsByID(ctx, "/storage", "storage"); err != nil {
		return c, err
	}
	if c.Guests, err = cl.guestsForJobs(ctx); err != nil {
		return c, err
	}

	held, err := cl.Typed().Permissions(ctx, "/pool")
	if err != nil {
		return c, err
	}
	c.PoolsHidden = !bool(held["/pool"]["Pool.Audit"])

	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	for node, online := range state.Online {
		c.Nodes[node] = nil
		if online && needsNode(c, node) {
			c.Nodes[node] = cl.backupDefaults(ctx, node, c.Storages)
		}
	}
	return c, err
}

func (cl *Cluster) guestsForJobs(ctx context.Context) (map[int]retention.Guest, error) {
	if err := cl.seesAllGuests(ctx); err != nil {
		return nil, err
	}
	rows, err := listGuests[struct {
		VMID api.Number `json:"vmid"`
		Node string     `json:"node"`
		Pool string     `json:"pool"`
	}](ctx, cl)
	guests := make(map[int]retention.Guest, len(rows))
	for _, row := range rows {
		guests[int(row.VMID)] = retention.Guest{Node: row.Node, Pool: row.Pool}
	}
	return guests, err
}

// backupDefaults returns a node's vzdump.conf; nil if it can't be read.
//
// The host shows the defaults for one storage, whose rule hides the node's (pve-manager API2/VZDump.pm#defaults). So the node's
// rule is only known if some storage has none.
func (cl *Cluster) backupDefaults(ctx context.Context, node string, storages map[string]retention.Settings) retention.Settings {
	read := func(query string) retention.Settings {
		var values map[string]any
		if cl.ReadNode(ctx, node, "/nodes/"+url.PathEscape(node)+"/vzdump/defaults"+query, &values) != nil {
			return nil
		}
		return settingsOf(values)
	}

	defaults := read("") // fails if the default storage takes no backups
	if defaults != nil && !storages[defaults["storage"]].HasRule() {
		return defaults
	}

	delete(defaults, "prune-backups")
	delete(defaults, "maxfiles")
	for _, name := range slices.Sorted(maps.Keys(storages)) {
		if storages[name].HasRule() || !storages[name].TakesBackups() {
			continue
		}
		if plain := read("?storage=" + url.QueryEscape(name)); plain != nil {
			plain["storage"], plain["dumpdir"] = defaults["storage"], ""
			return plain
		}
	}
	return defaults
}

// settingsByID reads a list of jobs or storages.
func (cl *Cluster) settingsByID(ctx context.Context, path, key string) (map[string]retention.Settings, error) {
	var rows []map[string]any
	if err := cl.ReadCluster(ctx, path, &rows); err != nil {
		return nil, err
	}
	all := make(map[string]retention.Settings, len(rows))
	for _, row := range rows {
		s := settingsOf(row)
		all[s[key]] = s
	}
	return all, nil
}

func settingsOf(values map[string]any) retention.Settings {
	s := make(retention.Settings, len(values))
	for name, value := range values {
		s[name] = asParameter(value)
	}
	return s
}

// asParameter returns a value as a call would send it. The host shows a job's rule as an object.
func asParameter(value any) string {
	switch value := value.(type) {
	case string:
		return value
	case float64:
		return strconv.FormatFloat(value, 'f', -1, 64)
	case bool:
		return map[bool]string{false: "0", true: "1"}[value]
	case map[string]any:
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(value)) {
			parts = append(parts, name+"="+asParameter(value[name]))
		}
		return strings.Join(parts, ",")
	}
	return ""
}

// HasNoBackups reports whether a storage provably has no backup under any of the VMIDs, on any node.
func (cl *Cluster) HasNoBackups(ctx context.Context, storage string, vmids []int) bool {
	times, complete := cl.BackupTimes(ctx, storage, vmids)
	return complete && len(times) == 0
}

// BackupTimes returns when the backups on a storage were made, on any node, for those VMIDs that have some. It returns false if
// a backup or its time may be missing.
func (cl *Cluster) BackupTimes(ctx context.Context, storage string, vmids []int) (map[int][]time.Time, bool) {
	ctx = cl.ReadOnce(ctx) // the guests share the storage's list
	all, err := cl.Storages(ctx)
	all = slices.DeleteFunc(all, func(s Storage) bool { return s.Name != storage || !s.has("backup") })
	if err != nil || len(all) == 0 {
		return nil, false
	}
	times := make(map[int][]time.Time)
	for _, vmid := range vmids {
		found, unseen, err := cl.searchBackups(ctx, backupSearch{vmid: vmid, inBatch: len(vmids) > 1}, all)
		if err != nil || len(unseen) > 0 {
			return nil, false
		}
		for _, backup := range found {
			if backup.CTime == nil {
				return nil, false
			}
			times[vmid] = append(times[vmid], time.Unix(int64(*backup.CTime), 0))
		}
	}
	return times, true
}
