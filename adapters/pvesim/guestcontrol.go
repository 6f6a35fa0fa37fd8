package pvesim

import (
	"fmt"
	"maps"
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guest"
)

// Guest returns a guest.
func (s *Sim) Guest(vmid int) (Guest, bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	if g := s.guests.Guests[vmid]; g != nil {
		return g.Describe(), true
	}
	return Guest{}, false
}

// Guests lists all guests by VMID.
func (s *Sim) Guests() []Guest {
	s.clock.Lock()
	defer s.clock.Unlock()
	out := make([]Guest, 0, len(s.guests.Guests))
	for _, vmid := range slices.Sorted(maps.Keys(s.guests.Guests)) {
		out = append(out, s.guests.Guests[vmid].Describe())
	}
	return out
}

// DestroyGuest destroys a guest at once, without a task, and reports whether there was one.
func (s *Sim) DestroyGuest(vmid int) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g == nil {
		return false
	}
	s.cluster.RecordUsedVMID(vmid)
	g.Stop()
	for _, volid := range g.Disks() {
		if _, v := s.storages.Volume(g.Node, volid); v != nil {
			v.Drop()
			s.guests.RecordEffect(nil, cluster.VolumeFreed, g, volid)
		}
	}
	s.cluster.Users.RemoveGuest(vmid)
	s.guests.DropHA(vmid)
	s.guests.DropReplication(vmid)
	s.guests.Remove(g)
	s.guests.RecordEffect(nil, cluster.GuestDestroyed, g, "")
	return true
}

// EditGuest changes config keys without any check, and reports whether there is such a guest. An empty value removes
// the key.
func (s *Sim) EditGuest(vmid int, values map[string]string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g == nil {
		return false
	}
	for k, v := range values {
		g.Conf.Set(k, v)
	}
	if _, byHand := values["meta"]; byHand || len(values) == 0 { // the API can't set meta
		s.guests.NoteStatus(g)
	} else {
		s.guests.NoteWrite(g)
	}
	return true
}

// InterruptWrite leaves a machine's config as a write does that fails between its two steps: the host first stores each
// change as pending, and then applies it. It reports whether there is such a guest.
func (s *Sim) InterruptWrite(vmid int, key, value string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g != nil {
		g.Conf.Defer(key, cluster.PendingChange{Value: value})
	}
	return g != nil
}

// PowerGuest starts or stops a guest and reports whether there is one.
func (s *Sim) PowerGuest(vmid int, running bool) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g == nil {
		return false
	}
	if running && !g.Running {
		g.Start()
	} else if !running {
		g.ShutDownInside()
		s.guests.RestartByHA(vmid)
	}
	return true
}

// PauseGuest pauses a running machine.
func (s *Sim) PauseGuest(vmid int) {
	s.clock.Do(func() {
		if g := s.guests.Guests[vmid]; g != nil {
			g.Paused = g.Running
		}
	})
}

// MoveGuest migrates a guest with its volumes.
func (s *Sim) MoveGuest(vmid int, node string) error {
	return s.moveGuest(vmid, node, s.guests.MoveAtOnce)
}

// MoveConfig moves a guest's config without its disks, like HA recovery.
func (s *Sim) MoveConfig(vmid int, node string) error {
	return s.moveGuest(vmid, node, s.guests.MoveConfig)
}

func (s *Sim) moveGuest(vmid int, node string, move func(*guest.Guest, *cluster.Node)) error {
	s.clock.Lock()
	defer s.clock.Unlock()
	g, n := s.guests.Guests[vmid], s.cluster.Nodes[node]
	if g == nil || n == nil {
		return fmt.Errorf("move guest %d to %s: no such guest or node", vmid, node)
	}
	move(g, n)
	return nil
}

// AddGuest makes a guest.
func (s *Sim) AddGuest(d Guest) (Guest, error) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g, err := s.guests.AddGuest(d)
	if err != nil {
		return Guest{}, err
	}
	return g.Describe(), nil
}

// SetHA puts a guest under HA with the requested state, or with "" removes it. The HA stack acts only on requests.
func (s *Sim) SetHA(vmid int, state string) {
	s.clock.Do(func() {
		if state == "" {
			s.guests.DropHA(vmid)
			return
		}
		s.guests.HA[vmid] = state
	})
}

// AddSnapshot makes a snapshot of a guest and its volumes. It reports false if there is no such guest or the name is
// used.
func (s *Sim) AddSnapshot(vmid int, name, description string) (done bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g == nil || g.Conf.Snapshot(name) != nil {
		return false
	}
	s.guests.AddSnapshot(g, name, description)
	s.guests.RecordSnapshotEffect(nil, cluster.SnapshotCreated, g, "", name)
	return true
}

// SetSnapshotMemory names the volume with a snapshot's memory, as an edit of the configuration file does. It reports
// whether there is such a snapshot.
func (s *Sim) SetSnapshotMemory(vmid int, name, volid string) (found bool) {
	s.clock.Do(func() {
		if g := s.guests.Guests[vmid]; g != nil && g.Conf.Snapshot(name) != nil {
			g.Conf.Snapshot(name).VMState, found = volid, true
		}
	})
	return found
}

// DropSnapshot deletes a snapshot and reports whether there was one.
func (s *Sim) DropSnapshot(vmid int, name string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	g := s.guests.Guests[vmid]
	if g == nil || g.Conf.Snapshot(name) == nil {
		return false
	}
	for _, d := range cluster.Drives(g.Conf.Snapshot(name).Values) {
		if _, v := s.storages.Volume(g.Node, d.VolID); v != nil {
			v.DropSnapshot(name)
		}
	}
	g.Conf.DropSnapshot(name)
	s.guests.NoteWrite(g)
	s.guests.RecordSnapshotEffect(nil, cluster.SnapshotDeleted, g, "", name)
	return true
}

// AddReplication makes a replication job for a guest and returns its id, or "" if the guest or node doesn't exist.
func (s *Sim) AddReplication(vmid int, target string) (id string) {
	s.clock.Do(func() { id = s.guests.AddReplication(vmid, target) })
	return id
}

// RunReplication runs a guest's replication jobs at once and reports whether there was one. Each replaces its snapshot
// on the guest's ZFS volumes.
func (s *Sim) RunReplication(vmid int) (found bool) {
	s.clock.Do(func() { found = s.guests.RunReplication(vmid) })
	return found
}

// RemoveReplication removes a guest's replication jobs. Their snapshots stay.
func (s *Sim) RemoveReplication(vmid int) { s.clock.Do(func() { s.guests.DropReplication(vmid) }) }

// AddBackupJob makes a backup job for these guests and returns its id.
func (s *Sim) AddBackupJob(vmids ...int) (id string) {
	s.clock.Do(func() { id = s.guests.AddBackupJob(vmids...) })
	return id
}
