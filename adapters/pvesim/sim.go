package pvesim

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guest"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// Options describe the cluster. The zero value is one node, pve1, that answers at once on the real clock.
type Options struct {
	// Nodes are the node names, the default front node first.
	Nodes []string
	// Cluster is the name in /cluster/status of a cluster with more than one node. Default "lab".
	Cluster string
	// Release is the version of Proxmox VE: "9.2", the default, or "9.3".
	Release string
	// Now and AfterFunc are the clock; set both or neither. AfterFunc calls f once after d, never inside the call, and
	// returns a function that stops it. The default is package time, which also works in a testing/synctest bubble.
	Now       func() time.Time
	AfterFunc func(d time.Duration, f func()) (stop func() bool)
	// Seed makes UUIDs, secrets, MACs and process ids reproducible.
	Seed uint64
	// AuthDelay is how long a 401 takes: 0 means 3 s as on real nodes, and a negative value no delay.
	AuthDelay time.Duration
	// Pace is how long the stages of tasks take. With the zero value, a task ends before its request is answered.
	Pace Pace
	// OnAdmit is called for each request after the last check of its credentials and before its answer. Where the
	// method makes that check itself, it is called only for changes. It may call the Sim.
	OnAdmit func(Request)
	// OnRequest is called for each request when it arrives. It must not call the Sim.
	OnRequest func(Request)
}

// Sim is a simulated cluster. Close it with [Sim.Close].
type Sim struct {
	clock    *cluster.Scheduler // its mutex guards everything below
	cluster  *cluster.Cluster
	api      *cluster.Service
	tasks    *cluster.Tasks
	storages *storage.Storages
	guests   *guest.Guests
	backups  *guest.Backups
	servers  map[*cluster.Node][]*nodeListener

	cephPools map[string]map[string]string // settings by pool
	commands  []NodeCommand
	heldLocks []func() // taken through /sim/locks, by id - 1; nil once released
}

// New makes a cluster without guests. Each node has the storages "local" (directory) and "local-lvm" (LVM thin), and
// root@pam has no password.
func New(o Options) (*Sim, error) {
	if len(o.Nodes) == 0 {
		o.Nodes = []string{"pve1"}
	}
	if (o.Now == nil) != (o.AfterFunc == nil) {
		return nil, fmt.Errorf("simulated cluster: Now and AfterFunc must be given together")
	}
	if o.Now == nil {
		o.Now = time.Now
		o.AfterFunc = func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop }
	}

	c := cluster.NewScheduler(o.Now, o.AfterFunc)
	tools := cluster.Tools{
		Clock: c, Random: cluster.NewRandom(o.Seed), Pace: o.Pace, Faults: cluster.NewFaults(c),
		Effects: cluster.NewEffectLog(c), Locks: cluster.NewLockFiles(c),
	}

	key := tools.Random.Key() // first, so that a seed keeps its ids
	cl, err := cluster.New(cmp.Or(o.Cluster, "lab"), o.Nodes, tools)
	if err != nil {
		return nil, fmt.Errorf("simulated cluster: %w", err)
	}
	if cl.Version, err = cluster.ParseRelease(o.Release); err != nil {
		return nil, fmt.Errorf("simulated cluster: %w", err)
	}

	s := &Sim{clock: c, cluster: cl, servers: map[*cluster.Node][]*nodeListener{}, cephPools: map[string]map[string]string{}}
	s.api = cluster.NewService(cl, key, o.AuthDelay, o.OnAdmit)
	s.api.OnRequest = o.OnRequest
	s.tasks = cluster.NewTasks(cl)
	s.storages = storage.New(cl, s.tasks)
	s.guests = guest.New(cl, s.api, s.tasks, s.storages)
	s.backups = guest.NewBackups(cl, s.api, s.tasks, s.storages, s.guests)

	users := newAccessCalls(cl, s.api)
	s.api.Add(s.methods(), s.datacenterMethods(), s.pageMethods(), s.shellMethods(), firewallMethods(), users.Methods(),
		s.tasks.Methods(), s.storages.Methods(), s.guests.Methods(), s.backups.Methods(), s.poolMethods(), s.cephMethods())

	s.storages.AddStorage(Storage{
		ID: "local", Type: "dir", Path: "/var/lib/vz",
		Content: []string{"images", "rootdir", "iso", "vztmpl", "backup", "snippets"}, PruneBackups: "keep-all=1",
	})
	s.storages.AddStorage(Storage{ID: "local-lvm", Type: "lvmthin", Content: []string{"images", "rootdir"}})
	return s, nil
}

// Upgrade moves all nodes to another release, as an upgrade of their packages does. No guest's configuration changes.
func (s *Sim) Upgrade(release string) error {
	version, err := cluster.ParseRelease(release)
	if err != nil {
		return err
	}
	s.clock.Lock()
	defer s.clock.Unlock()
	s.cluster.Version = version
	return nil
}

// Close ends the cluster. Its timers stop, and callers in [Sim.Do] get a cut connection. Servers of [Sim.Start] must
// be closed separately.
func (s *Sim) Close() { s.clock.Close() }

// Do serves a request and waits for the reply. If ctx ends first, the caller gets a cut connection and the request
// continues.
func (s *Sim) Do(ctx context.Context, req Request) Response { return s.api.Do(ctx, req) }

// Serve takes a request and calls reply once with its answer: before Serve returns if there is nothing to wait for, later
// otherwise, and never after [Sim.Close]. reply may call the Sim.
func (s *Sim) Serve(req Request, reply func(Response)) { s.api.Serve(req, reply) }

// Requests returns the requests so far that were meant to change something.
func (s *Sim) Requests() []RequestRecord { return s.api.Requests() }

// Effects returns all effects so far, oldest first.
func (s *Sim) Effects() []cluster.Effect { return s.EffectsAfter(0) }

// EffectsAfter returns the effects after the one with this sequence number.
func (s *Sim) EffectsAfter(seq int) []cluster.Effect {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.cluster.Effects.After(seq)
}
