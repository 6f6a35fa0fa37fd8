package pvesim

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guest"
)

// NodeControl changes a node. Unset fields change nothing.
type NodeControl struct {
	// Up turns the host on or off. Turning it off ends its tasks without a verdict, closes its listeners and stops its
	// guests.
	Up *bool
	// Quorate is whether the node has quorum. Without it, the node can't write /etc/pve and its view of the cluster's
	// files freezes.
	Quorate *bool
	// ExpectOneVote is pvecm expected 1. A node without quorum gains it, but its /cluster/status doesn't show that until Quorate is
	// set or pvedaemon restarts.
	ExpectOneVote bool
	// Corosync sets the state of corosync, and with it the quorum. Setting Quorate instead makes corosync run.
	Corosync cluster.Corosync
	// Member is pvecm delnode if false, which also stops a corosync that is running. If true, it is pvecm add, which starts corosync.
	Member *bool
	// AddQDevice raises the version of the node's cluster, as pvecm qdevice setup does. It adds no vote.
	AddQDevice bool
	// Behind freezes the view of user.cfg and the guest list of a node with quorum, as a stalled pmxcfs does, until a
	// guest comes or goes on the node itself.
	Behind *bool
	// Proxy and Daemon set the health of pveproxy and pvedaemon. A hanging one runs its accepted requests when it
	// serves again.
	Proxy, Daemon cluster.Health
	// Skew is how far the node's clock is ahead.
	Skew *time.Duration
	// ReloadProxy closes pveproxy's connections after their current request, like a reload, or a worker after a
	// thousand requests.
	ReloadProxy bool
	// KillProxy breaks all connections of pveproxy and restarts it. Requests that it passed to pvedaemon continue.
	KillProxy bool
	// RestartDaemon is systemctl restart pvedaemon: waiting requests are lost, and all workers are interrupted, as
	// they share its control group. (A reload, as in an upgrade, doesn't affect workers.)
	RestartDaemon bool
}

// Node changes a node. It fails for an unknown node. It also fails if a node that is turned on can't get its address
// back, but the node is on.
func (s *Sim) Node(name string, change NodeControl) error {
	var power func() error
	var servers []*nodeListener
	var err error
	s.clock.Do(func() {
		n := s.cluster.Nodes[name]
		if n == nil {
			err = fmt.Errorf("change node %s: no such node", name)
			return
		}
		power = s.changeNode(n, change)
		servers = s.servers[n]
	})

	// This runs outside the mutex, because the listeners' handlers take it.
	if power != nil {
		err = power()
	}
	for _, sv := range servers {
		if change.ReloadProxy {
			sv.Reload()
		}
		if change.KillProxy {
			sv.Stop()
			err = errors.Join(err, sv.Open())
		}
	}
	return err
}

func (s *Sim) changeNode(n *cluster.Node, ch NodeControl) (power func() error) {
	if ch.Skew != nil {
		n.Skew = *ch.Skew
	}

	ch.Quorate = s.changeCorosync(n, ch)
	if ch.Quorate != nil || ch.RestartDaemon {
		n.StaleStatus = false
	}
	if ch.ExpectOneVote && !n.Quorate {
		n.StaleStatus, ch.Quorate = true, new(true)
	}
	if ch.Quorate != nil && *ch.Quorate != n.Quorate {
		n.Quorate = *ch.Quorate
		if n.Quorate {
			n.Thaw()
		} else {
			n.Freeze()
		}
	}

	if ch.Behind != nil {
		if *ch.Behind {
			n.Freeze()
		} else {
			n.Thaw()
		}
	}

	if ch.Up != nil && *ch.Up == n.Down {
		power = s.switchPower(n, *ch.Up)
	}
	if ch.RestartDaemon {
		n.Waiting = nil
		n.Daemon = cluster.Serving
		for _, t := range s.tasks.LogOf(n).Running() {
			t.Interrupt()
		}
	}

	if ch.Proxy != 0 {
		n.Proxy = ch.Proxy
		n.Resume(ch.Proxy, &n.Stalled)
	}
	if ch.Daemon != 0 {
		n.Daemon = ch.Daemon
		n.Resume(ch.Daemon, &n.Waiting)
	}
	return power
}

// changeCorosync returns whether the node can write the cluster's files afterwards; nil if that stays as it is.
func (s *Sim) changeCorosync(n *cluster.Node, ch NodeControl) (quorate *bool) {
	if ch.Member != nil {
		s.cluster.SetMember(n, *ch.Member)
		if *ch.Member {
			ch.Corosync = cmp.Or(ch.Corosync, cluster.CorosyncRunning)
		} else if n.Corosync == cluster.CorosyncRunning {
			ch.Corosync = cmp.Or(ch.Corosync, cluster.CorosyncStopped)
		}
	}

	quorate = ch.Quorate
	if ch.Corosync != 0 {
		staysWhole := ch.Corosync == cluster.CorosyncFounded && len(s.cluster.Order) == 1
		n.Corosync, quorate = ch.Corosync, new(ch.Corosync == cluster.CorosyncRunning || staysWhole)
	} else if ch.Quorate != nil {
		n.Corosync = cluster.CorosyncRunning
	}

	if ch.AddQDevice {
		s.cluster.EditCorosync(n)
	}
	return quorate
}

func (s *Sim) switchPower(n *cluster.Node, up bool) func() error {
	n.Down = !up
	servers := s.servers[n]
	if up {
		n.Boot = s.clock.Now()
		s.tasks.LogOf(n).NoticeDeadTasks()
		for _, g := range s.guests.Guests {
			if g.Node == n {
				s.guests.NoteStatus(g)
			}
		}

		return func() error {
			for _, sv := range servers {
				if err := sv.Open(); err != nil {
					return fmt.Errorf("listen for node %s again: %w", n.Name, err)
				}
			}
			return nil
		}
	}

	n.DownSince = s.clock.Now()
	n.Waiting, n.Stalled = nil, nil
	for _, t := range s.tasks.LogOf(n).Running() {
		t.Kill()
	}
	for _, g := range s.guests.Guests {
		if g.Node == n {
			g.Running = false
		}
	}

	return func() error {
		for _, sv := range servers {
			sv.Stop()
		}
		return nil
	}
}

// HoldConfigLock takes the lock of a guest's config, like another process. It doesn't wait, and reports false if the
// lock is held.
func (s *Sim) HoldConfigLock(node string, kind Kind, vmid int) (release func(), ok bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	n := s.cluster.Nodes[node]
	if n == nil {
		return nil, false
	}
	return s.cluster.Locks.At(guest.ConfigLock(n, kind, vmid)).Hold()
}

// HoldMigrationLock takes the lock of a guest's migration and replication in the same way.
func (s *Sim) HoldMigrationLock(node string, vmid int) (release func(), ok bool) {
	return s.HoldConfigLock(node, guest.Migration, vmid)
}

// HoldStorageLock takes the lock of a storage in the same way.
func (s *Sim) HoldStorageLock(node, id string) (release func(), ok bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	n, st := s.cluster.Nodes[node], s.storages.Stores[id]
	if n == nil || st == nil {
		return func() {}, false
	}
	key, _ := st.Lock(n)
	return s.cluster.Locks.At(key).Hold()
}

// HoldUserConfig takes the cluster-wide lock of user.cfg in the same way.
func (s *Sim) HoldUserConfig() (release func(), ok bool) {
	s.clock.Do(func() { release, ok = s.cluster.UserCfg.Hold() })
	return release, ok
}

// HoldUsedVMIDs takes the cluster-wide lock of the list of used VMIDs in the same way.
func (s *Sim) HoldUsedVMIDs() (release func(), ok bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.cluster.Locks.At(guest.UsedVMIDsLock).Hold()
}

// RunningTask is a task that has not ended.
type RunningTask struct {
	UPID, Node, Type string
	ID               string // usually a VMID
	Tag              string // of the request that started it
}

// Running lists the running tasks by node and process id.
func (s *Sim) Running() []RunningTask {
	s.clock.Lock()
	defer s.clock.Unlock()
	var out []RunningTask
	for _, n := range s.cluster.Order {
		for _, t := range s.tasks.LogOf(n).Running() {
			out = append(out, RunningTask{UPID: t.UPID, Node: n.Name, Type: t.Type, ID: t.ID, Tag: t.Tag})
		}
	}
	return out
}

// RotateTasks empties a node's task list, as many later tasks would. Status and log are still available by UPID.
func (s *Sim) RotateTasks(node string) {
	s.clock.Do(func() {
		if n := s.cluster.Nodes[node]; n != nil {
			s.tasks.LogOf(n).Rotate()
		}
	})
}

// ForgetTask removes an ended task from all nodes, as rotation and the daily clean-up do in time.
func (s *Sim) ForgetTask(upid string) {
	s.clock.Do(func() {
		for _, n := range s.cluster.Order {
			if t := s.tasks.LogOf(n).Logs[upid]; t != nil && !t.Alive {
				s.tasks.LogOf(n).Forget(upid)
			}
		}
	})
}

// RemoveTaskLogs deletes the log files of a node's tasks, including those that are running. The lists keep their rows.
func (s *Sim) RemoveTaskLogs(node string) {
	s.clock.Do(func() {
		if n := s.cluster.Nodes[node]; n != nil {
			clear(s.tasks.LogOf(n).Logs)
		}
	})
}

// KillTask kills a running task, like SIGKILL or the OOM killer. It reports whether there was one.
func (s *Sim) KillTask(upid string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	for _, n := range s.cluster.Order {
		if t := s.tasks.LogOf(n).Logs[upid]; t != nil && t.Alive {
			found = true
			t.Kill()
		}
	}
	return found
}
