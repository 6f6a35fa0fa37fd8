// Package guest simulates virtual machines and containers: their configuration, power, snapshots, clones, replication
// and high availability.
package guest

import (
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/effect"
	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/lock"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/adapters/pvesim/task"
	"github.com/writ-pve/writ/adapters/pvesim/usercfg"
)

// Guests holds the guests of all nodes.
type Guests struct {
	// Restore answers a request to make a guest from a backup. Package backup sets it.
	Restore func(c *api.Call, kind guestcfg.Kind)

	cluster  *cluster.Cluster
	api      *api.Service
	tasks    *task.Tasks
	storages *storage.Storages

	Guests       map[int]*Guest
	freeHint     int                       // no free VMID below it
	lastInstance int                       // guests made so far
	HA           map[int]string            // VMID -> requested state
	haOptions    map[int]map[string]string // other options of the resource
	jobs         []*replicationJob
	backupJobs   []backupJob
	stats        map[int]*statusRecord
}

// New returns an empty list of guests and registers it with the cluster.
func New(cl *cluster.Cluster, service *api.Service, tasks *task.Tasks, storages *storage.Storages) *Guests {
	s := &Guests{
		cluster: cl, api: service, tasks: tasks, storages: storages,
		Guests: map[int]*Guest{}, freeHint: schema.MinVMID, HA: map[int]string{}, haOptions: map[int]map[string]string{}, stats: map[int]*statusRecord{},
	}
	cl.FindGuest, cl.ListGuests = s.findGuest, s.listGuests
	return s
}

type call struct {
	*api.Call

	s *Guests
	// unapplied are the errors of pending changes that a write could not apply, by key.
	unapplied map[string]string
}

func (s *Guests) with(f func(*call)) func(*api.Call) {
	return func(c *api.Call) { f(&call{Call: c, s: s}) }
}

// theGuest returns the guest in the path, or answers with 500 and returns nil if it isn't on the node.
func (c *call) theGuest(kind guestcfg.Kind) *Guest {
	g := c.s.GuestOn(c.Node, kind, c.VMID())
	if g == nil {
		c.Fail(NoConfig(kind, c.Node.Name, c.VMID()))
	}
	return g
}

// RecordEffect records an effect. A nil task means another administrator.
func (s *Guests) RecordEffect(t *task.Task, kind effect.Kind, g *Guest, volid string) {
	s.tasks.Record(t, g.effect(kind, volid))
}

// RecordSnapshotEffect records an effect on a snapshot.
func (s *Guests) RecordSnapshotEffect(t *task.Task, kind effect.Kind, g *Guest, volid, snapshot string) {
	e := g.effect(kind, volid)
	e.Snapshot = snapshot
	s.tasks.Record(t, e)
}

// recordEffectOfCall records the effect of a call without a task.
func (s *Guests) recordEffectOfCall(auth string, kind effect.Kind, g *Guest, volid string) {
	e := g.effect(kind, volid)
	e.Auth = auth
	s.tasks.Record(nil, e)
}

func (g *Guest) effect(kind effect.Kind, volid string) effect.Effect {
	uuid, name := g.identity()
	return effect.Effect{Kind: kind, Node: g.Node.Name, VMID: g.VMID, Instance: g.Instance, UUID: uuid, Name: name, Volume: volid}
}

// LockStage takes the flock of a guest's config and keeps it until the worker ends.
func LockStage(kind guestcfg.Kind, vmid int) task.Stage {
	return flockStage(task.StageLock, kind, vmid, task.LockFailure(FlockPath(kind, vmid)))
}

func flockStage(name string, kind guestcfg.Kind, vmid int, failed func(why string) string) task.Stage {
	return task.Stage{Name: name, Wait: func(t *task.Task, resume func(string)) {
		t.TakeLock(ConfigLock(t.Node, kind, vmid), lock.Timeout, failed, resume)
	}}
}

// underLock runs stages under the flock of a guest's config and releases it after the last one, as
// lock_config does around a function.
func underLock(kind guestcfg.Kind, vmid int, stages ...task.Stage) []task.Stage {
	last := &stages[len(stages)-1]
	do := last.Do
	last.Do = func(t *task.Task) string {
		defer t.Unlock()
		return do(t)
	}
	return append([]task.Stage{LockStage(kind, vmid)}, stages...)
}

// ConfigLock returns the key of the lock file of a guest's config.
func ConfigLock(n *cluster.Node, kind guestcfg.Kind, vmid int) lock.Key {
	return lock.Key{Node: n.Name, Name: string(kind), VMID: vmid}
}

// FlockPath returns the path of that lock file.
func FlockPath(kind guestcfg.Kind, vmid int) string {
	if kind == guestcfg.LXC {
		return "/run/lock/lxc/pve-config-" + strconv.Itoa(vmid) + ".lock"
	}
	return "/var/lock/qemu-server/lock-" + strconv.Itoa(vmid) + ".conf"
}

// Migration takes the place of the kind in the key of the migration lock, which both kinds share.
const Migration guestcfg.Kind = "migration"

func migrationPath(vmid int) string { return "/var/lock/pve-manager/pve-migrate-" + strconv.Itoa(vmid) }

// Unwritable returns the error of writing a config on a node without quorum, or "".
func Unwritable(n *cluster.Node, k guestcfg.Kind, vmid, pid int) string {
	if n.Quorate {
		return ""
	}
	return "unable to open file '/etc/pve/" + k.File(n.Name, vmid) + ".tmp." + strconv.Itoa(pid) + "' - Permission denied"
}

// NoConfig returns the error for a guest that isn't on the node.
func NoConfig(k guestcfg.Kind, node string, vmid int) string {
	return "Configuration file '" + k.File(node, vmid) + "' does not exist"
}

// MoveAtOnce migrates a guest without delay, with a listed task.
func (s *Guests) MoveAtOnce(g *Guest, n *cluster.Node) {
	from := g.Node
	if from == n {
		return
	}
	s.Move(g, n)
	s.tasks.Spawn(from, g.Kind.MigrationTask(), strconv.Itoa(g.VMID), usercfg.Root)
}

// Move moves a guest to another node. Its local volumes are made there, with their snapshots. If a replication job
// copies it to that node, the job is reversed and the old volumes become the copies.
func (s *Guests) Move(g *Guest, n *cluster.Node) {
	replicated := s.reverseReplication(g, n)
	for _, volid := range g.Disks() {
		if st, v := s.storages.Volume(g.Node, volid); v != nil && !st.ClusterWide {
			moved := *v
			moved.CTime = 0
			if !replicated || !isReplicable(st) {
				v.Drop()
			}
			s.storages.PutVolume(st, n, moved.VolumeInfo)
			_, there := s.storages.Volume(n, volid)
			there.Snapshots = moved.Snapshots
		}
	}
	s.MoveConfig(g, n)
}

// MoveConfig moves a guest's config without its disks, like HA recovery or mv in /etc/pve. No task is listed.
func (s *Guests) MoveConfig(g *Guest, n *cluster.Node) {
	g.Node = n
	s.NoteStatus(g)
}
