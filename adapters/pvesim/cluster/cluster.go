// Package cluster simulates what guests and storages are built on: nodes, /etc/pve as each node sees it, the API's
// daemons, tasks, locks and users. It also injects faults, and records what really happened.
package cluster

import (
	"fmt"
	"time"
)

// Cluster holds the nodes and their shared state.
type Cluster struct {
	Tools

	Name    string
	Version Version
	Options map[string]string // of the datacenter, as in its file
	Nodes   map[string]*Node
	Order   []*Node
	Users   *UserConfig
	UserCfg *Lock // the cluster-wide lock of user.cfg
	Started time.Time
	Load    Load // zero: the daemons answer at once
	// FindGuest and ListGuests return the current location of guests. Package guest sets them.
	FindGuest  func(vmid int) (GuestRef, bool)
	ListGuests func() map[int]GuestRef

	usedVMIDs     map[int]bool
	corosyncEdits int // changes of corosync.conf since the last of the nodes joined
}

// Tools are shared by all parts of the simulation.
type Tools struct {
	Clock   *Scheduler
	Random  *Random
	Pace    Pace
	Faults  *Faults
	Effects *EffectLog
	Locks   *LockFiles
}

// New returns a cluster with these nodes. Their names must be valid and unique.
func New(name string, nodes []string, t Tools) (*Cluster, error) {
	s := &Cluster{
		Tools: t, Name: name, Version: version92, Nodes: map[string]*Node{},
		Users: newUserConfig(), UserCfg: newLock(t.Clock), Started: t.Clock.Now(),
	}
	s.Options, s.usedVMIDs = map[string]string{}, map[int]bool{}
	for i, name := range nodes {
		if !nodeName.MatchString(name) || s.Nodes[name] != nil {
			return nil, fmt.Errorf("node name %q is invalid or given twice", name)
		}
		n := s.newNode(name, i+1)
		s.Nodes[name] = n
		s.Order = append(s.Order, n)
	}
	return s, nil
}

// WriteUsers runs write under the lock of user.cfg for node n, and then calls done with the error, or "" if the file was
// written.
func (s *Cluster) WriteUsers(n *Node, write func(), done func(lockErr string)) {
	if !n.Quorate {
		// The lock is in /etc/pve, which is read-only without quorum. The caller polls until the timeout.
		s.Clock.After(LockTimeout, func() { done("cfs-lock 'file-user_cfg' error: no quorum!") })
		return
	}
	if n.View != nil {
		s.Clock.After(LockTimeout, func() { done("cfs-lock 'file-user_cfg' error: got lock request timeout") })
		return
	}
	s.UserCfg.Acquire(LockTimeout, func(got bool) {
		if !got {
			done("cfs-lock 'file-user_cfg' error: got lock request timeout")
			return
		}
		s.Clock.After(s.Pace.Write, func() {
			failure := s.Users.Write(n.DaemonPID(), write)
			s.UserCfg.Release()
			done(failure)
		})
	})
}

// Node is one host of the cluster.
type Node struct {
	s    *Cluster
	Name string
	ID   int
	Boot time.Time
	Skew time.Duration

	Down        bool // host off: connections to it are refused
	DownSince   time.Time
	Proxy       Health // pveproxy as other nodes reach it
	Daemon      Health // pvedaemon
	Quorate     bool
	StaleStatus bool     // /cluster/status says that it has no quorum, even if it has
	Corosync    Corosync // unless it runs, the node has no quorum
	View        *view    // a stale copy of the cluster's files; nil: up to date
	Waiting     []func() // requests that a hanging pvedaemon has accepted
	Stalled     []func() // requests that a hanging pveproxy has accepted
	LastPID     int
	Fingerprint string // certificate fingerprint
	IP          string

	BackupDefaults map[string]string // vzdump.conf

	deleted       bool // by pvecm delnode
	corosyncEdits int  // changes of corosync.conf in the cluster that it has founded
}

// view is what a node sees while its pmxcfs lags behind or is partitioned.
type view struct {
	users  *UserConfig
	guests map[int]GuestRef
}

// GuestRef is the node and kind of a guest.
type GuestRef struct {
	Node    string
	Kind    GuestKind
	Running bool
}

// Health is the state of a daemon.
type Health int

// The states of a daemon. If a hanging daemon has accepted a request, the node in front of it answers 596 after 30
// seconds, and the daemon executes the request when it continues.
const (
	Serving Health = iota + 1
	Refusing
	NoRoute
	Silent // drops packets: 595 after 30 seconds, nothing is executed
	Hanging
)

// Corosync is the state of a node's corosync. In all states but the first, the other nodes see the node as offline, and it answers
// from its old copy of the cluster's files.
type Corosync int

// The states of corosync.
const (
	CorosyncRunning Corosync = iota + 1
	// CorosyncStopped has stopped or crashed. /cluster/status goes on claiming quorum, with all nodes online.
	CorosyncStopped
	// CorosyncNeverStarted makes /cluster/status that of a node without a cluster.
	CorosyncNeverStarted
	// CorosyncRemoved is a node that has left the cluster without a new installation. It answers like one whose corosync has
	// never started, but HA's status confirms its quorum. Unlike a real one, it can't write to its copy of the files.
	CorosyncRemoved
	// CorosyncFounded is a removed node after pvecm create: the only member of a new cluster, with quorum. A single host that founds a
	// cluster keeps its files writable.
	CorosyncFounded
)

// IsAlone reports whether the node answers like one without a cluster.
func (n *Node) IsAlone() bool {
	return n.Corosync == CorosyncNeverStarted || n.Corosync == CorosyncRemoved
}

func (s *Cluster) newNode(name string, id int) *Node {
	n := &Node{
		s: s, Name: name, ID: id, Boot: s.Started.Add(-time.Hour), Quorate: true, Corosync: CorosyncRunning,
		Proxy: Serving, Daemon: Serving, LastPID: 1000 + s.Random.IntN(20000), IP: fmt.Sprintf("10.99.0.%d", id),
	}
	for i := range 32 {
		if i > 0 {
			n.Fingerprint += ":"
		}
		n.Fingerprint += fmt.Sprintf("%02X", s.Random.IntN(256))
	}
	return n
}

// Now returns the time by the node's clock.
func (n *Node) Now() time.Time { return n.s.Clock.Now().Add(n.Skew) }

// Users returns user.cfg as this node sees it.
func (n *Node) Users() *UserConfig {
	if n.View != nil {
		return n.View.users
	}
	return n.s.Users
}

// Exists looks up a VMID in this node's view of the guest list.
func (n *Node) Exists(vmid int) (GuestRef, bool) {
	if n.View != nil {
		r, ok := n.View.guests[vmid]
		return r, ok
	}
	return n.s.FindGuest(vmid)
}

// Freeze freezes the node's view of the cluster's files.
func (n *Node) Freeze() {
	if n.View == nil {
		n.View = n.s.current()
	}
}

func (s *Cluster) current() *view {
	return &view{users: s.Users.Clone(), guests: s.ListGuests()}
}

// RefreshAfterWrite updates a frozen view after the node itself has created or deleted a config file. All nodes apply all
// writes in the same order, so the node has then seen every earlier write.
// (pve-cluster: pmxcfs, dfsm over corosync's closed process groups)
func (n *Node) RefreshAfterWrite() {
	if n.View != nil {
		n.View = n.s.current()
	}
}

// Thaw makes the view current again if the node has quorum.
func (n *Node) Thaw() {
	if n.Quorate {
		n.View = nil
	}
}

// Resume runs the requests that a hanging daemon has accepted if it serves again. Any other state drops them.
func (n *Node) Resume(h Health, queue *[]func()) {
	if h == Hanging {
		return
	}
	held := *queue
	*queue = nil
	if h != Serving {
		return
	}
	for _, f := range held {
		f()
	}
}

// DaemonPID returns the process id of pvedaemon.
func (n *Node) DaemonPID() int { return 900 + n.ID }

// Reachable reports whether corosync on from sees n. It notices dead hosts, but not dead daemons.
func (s *Cluster) Reachable(from, n *Node) bool {
	if n == from {
		return true
	}
	return !n.Down && n.Quorate == from.Quorate
}

// Sizes in bytes. Nothing depends on them.
const (
	NodeMemory = 25276502016
	NodeDisk   = 270553174016
	DiskUsed   = 20091551744
)
