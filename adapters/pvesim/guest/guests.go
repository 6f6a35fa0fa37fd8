// Package guest simulates virtual machines and containers: their configuration, power, snapshots, clones, backups,
// replication and high availability.
package guest

import (
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// Guests holds the guests of all nodes.
type Guests struct {
	// Restore answers a request to make a guest from a backup. NewBackups sets it.
	Restore func(c *cluster.Call, kind cluster.GuestKind)

	cluster  *cluster.Cluster
	api      *cluster.Service
	tasks    *cluster.Tasks
	storages *storage.Storages

	Guests       map[int]*Guest
	freeHint     int                       // no free VMID below it
	lastInstance int                       // guests made so far
	HA           map[int]string            // VMID -> requested state
	haLagging    map[int]string            // the manager's state of a resource, until it acts on a new request
	haOptions    map[int]map[string]string // other options of the resource
	haLeft       map[int]string            // the node that a resource has left for a maintenance
	haDisarmed   string                    // the resource mode while HA is disarmed
	haRules      map[string]map[string]string
	jobs         []*replicationJob
	backupJobs   []backupJob
	stats        map[int]*statusRecord
}

// New returns an empty list of guests and registers it with the cluster.
func New(cl *cluster.Cluster, service *cluster.Service, tasks *cluster.Tasks, storages *storage.Storages) *Guests {
	s := &Guests{
		cluster: cl, api: service, tasks: tasks, storages: storages,
		Guests: map[int]*Guest{}, freeHint: cluster.MinVMID, HA: map[int]string{}, haLeft: map[int]string{},
		haRules:   map[string]map[string]string{},
		haLagging: map[int]string{}, haOptions: map[int]map[string]string{}, stats: map[int]*statusRecord{},
	}
	cl.FindGuest, cl.ListGuests = s.findGuest, s.listGuests
	return s
}

type call struct {
	*cluster.Call

	s *Guests
	// unapplied are the errors of pending changes that a write could not apply, by key.
	unapplied map[string]string
}

func (s *Guests) with(f func(*call)) func(*cluster.Call) {
	return func(c *cluster.Call) { f(&call{Call: c, s: s}) }
}

// theGuest returns the guest in the path, or answers with 500 and returns nil if it isn't on the node.
func (c *call) theGuest(kind cluster.GuestKind) *Guest {
	g := c.s.GuestOn(c.Node, kind, c.VMID())
	if g == nil {
		c.Fail(noConfig(kind, c.Node.Name, c.VMID()))
	}
	return g
}

// RecordEffect records an effect. A nil task means another administrator.
func (s *Guests) RecordEffect(t *cluster.Task, kind cluster.EffectKind, g *Guest, volid string) {
	s.tasks.Record(t, g.effect(kind, volid))
}

// RecordSnapshotEffect records an effect on a snapshot.
func (s *Guests) RecordSnapshotEffect(t *cluster.Task, kind cluster.EffectKind, g *Guest, volid, snapshot string) {
	e := g.effect(kind, volid)
	e.Snapshot = snapshot
	s.tasks.Record(t, e)
}

// recordEffectOfCall records the effect of a call without a task.
func (s *Guests) recordEffectOfCall(auth string, kind cluster.EffectKind, g *Guest, volid string) {
	e := g.effect(kind, volid)
	e.Auth = auth
	s.tasks.Record(nil, e)
}

func (g *Guest) effect(kind cluster.EffectKind, volid string) cluster.Effect {
	uuid, name := g.identity()
	return cluster.Effect{Kind: kind, Node: g.Node.Name, VMID: g.VMID, Instance: g.Instance, UUID: uuid, Name: name, Volume: volid}
}

// lockStage takes the flock of a guest's config and keeps it until the worker ends.
func lockStage(kind cluster.GuestKind, vmid int) cluster.Stage {
	return flockStage(cluster.StageLock, kind, vmid, cluster.LockFailure(flockPath(kind, vmid)))
}

func flockStage(name string, kind cluster.GuestKind, vmid int, failed func(why string) string) cluster.Stage {
	return cluster.Stage{Name: name, Wait: func(t *cluster.Task, resume func(string)) {
		t.TakeLock(ConfigLock(t.Node, kind, vmid), cluster.LockTimeout, failed, resume)
	}}
}

// underLock runs stages under the flock of a guest's config and releases it after the last one, as
// lock_config does around a function.
func underLock(kind cluster.GuestKind, vmid int, stages ...cluster.Stage) []cluster.Stage {
	last := &stages[len(stages)-1]
	do := last.Do
	last.Do = func(t *cluster.Task) string {
		defer t.Unlock()
		return do(t)
	}
	return append([]cluster.Stage{lockStage(kind, vmid)}, stages...)
}

// ConfigLock returns the key of the lock file of a guest's config.
func ConfigLock(n *cluster.Node, kind cluster.GuestKind, vmid int) cluster.LockKey {
	return cluster.LockKey{Node: n.Name, Name: string(kind), VMID: vmid}
}

// flockPath returns the path of that lock file.
func flockPath(kind cluster.GuestKind, vmid int) string {
	if kind == cluster.LXC {
		return "/run/lock/lxc/pve-config-" + strconv.Itoa(vmid) + ".lock"
	}
	return "/var/lock/qemu-server/lock-" + strconv.Itoa(vmid) + ".conf"
}

// Migration takes the place of the kind in the key of the migration lock, which both kinds share.
const Migration cluster.GuestKind = "migration"

func migrationPath(vmid int) string { return "/var/lock/pve-manager/pve-migrate-" + strconv.Itoa(vmid) }

// unwritable returns the error of writing a config on a node without quorum, or "".
func unwritable(n *cluster.Node, k cluster.GuestKind, vmid, pid int) string {
	if n.Quorate {
		return ""
	}
	return "unable to open file '/etc/pve/" + k.File(n.Name, vmid) + ".tmp." + strconv.Itoa(pid) + "' - Permission denied"
}

// noConfig returns the error for a guest that isn't on the node.
func noConfig(k cluster.GuestKind, node string, vmid int) string {
	return "Configuration file '" + k.File(node, vmid) + "' does not exist"
}

// MoveAtOnce migrates a guest without delay, with a listed task.
func (s *Guests) MoveAtOnce(g *Guest, n *cluster.Node) {
	from := g.Node
	if from == n {
		return
	}
	s.Move(g, n)
	s.tasks.Spawn(from, g.Kind.MigrationTask(), strconv.Itoa(g.VMID), cluster.RootUser)
}

// Move moves a guest to another node. Its local volumes are made there, with their snapshots. If a replication job
// copies it to that node, the job is reversed and the old volumes become the copies.
func (s *Guests) Move(g *Guest, n *cluster.Node) { s.moveTo(g, n, nil, false) }

// MoveConfig moves a guest's config without its disks, like HA recovery or mv in /etc/pve. No task is listed.
func (s *Guests) MoveConfig(g *Guest, n *cluster.Node) {
	g.Node = n
	s.NoteStatus(g)
}
