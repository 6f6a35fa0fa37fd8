package guest

import (
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Status is what pvestatd broadcasts about a guest.
type Status struct {
	Name      string
	Status    string
	Template  int
	MaxMemory int64
	MaxCPU    int64
	MaxDisk   int64
	Since     int64
}

// statusRecord holds the last broadcast for a VMID. It outlives the guest, so a new guest has the old one's name until
// the next broadcast.
type statusRecord struct {
	shown   *Status
	shownAt time.Time
	current *Status   // nil: no such guest
	since   time.Time // of current
}

// refresh updates shown if there was a broadcast since the last change.
func (sl *statusRecord) refresh(last time.Time) {
	if sl.current != nil && last.After(sl.since) {
		sl.shown, sl.shownAt = sl.current, last
	}
}

// lastBroadcast returns when the node's pvestatd last ran.
func (s *Guests) lastBroadcast(n *cluster.Node) time.Time {
	now := s.cluster.Clock.Now()
	if n.Down && n.DownSince.Before(now) {
		now = n.DownSince
	}
	return now.Add(-(now.Sub(n.Boot) % statsInterval))
}

// NoteStatus must be called when a guest's name, power state or existence changes.
func (s *Guests) NoteStatus(g *Guest) {
	sl := s.stats[g.VMID]
	if sl == nil {
		sl = &statusRecord{}
		s.stats[g.VMID] = sl
	}
	sl.refresh(s.lastBroadcast(g.Node))
	sl.current, sl.since = g.status(), s.cluster.Clock.Now()
}

func (s *Guests) forgetStatus(vmid int) {
	if sl := s.stats[vmid]; sl != nil {
		sl.refresh(s.lastBroadcast(s.cluster.Order[0]))
		sl.current = nil
	}
}

// LastStatus returns the last broadcast about a guest, or nil if there is none or it has expired.
func (s *Guests) LastStatus(g *Guest) *Status {
	sl := s.stats[g.VMID]
	if sl == nil {
		return nil
	}
	sl.refresh(s.lastBroadcast(g.Node))
	if sl.shown == nil || s.cluster.Clock.Now().Sub(sl.shownAt) > statsLifetime {
		return nil
	}
	return sl.shown
}

func (g *Guest) status() *Status {
	st := &Status{Name: g.Title(), Status: "stopped", MaxMemory: g.memory(), MaxCPU: g.cpus(), MaxDisk: g.rootSize()}
	if g.Running {
		st.Status, st.Since = "running", g.since
	}
	if g.Conf.Values["template"] == "1" {
		st.Template = 1
	}
	return st
}

// memory returns the configured memory in bytes.
func (g *Guest) memory() int64 {
	mib := int64(512)
	if n := cluster.LeadingInt(g.Conf.Values["memory"]); n > 0 {
		mib = n
	}
	return mib << 20
}

// cpus returns the configured number of processors.
func (g *Guest) cpus() int64 {
	count := func(key string) int64 { return max(1, cluster.LeadingInt(g.Conf.Values[key])) }
	if g.Conf.Values["vcpus"] != "" {
		return count("vcpus")
	}
	return count("sockets") * count("cores")
}

// rootSize returns the size of the first disk in bytes.
func (g *Guest) rootSize() int64 {
	for _, volid := range g.Disks() {
		if _, v := g.s.storages.Volume(g.Node, volid); v != nil {
			return v.Size
		}
	}
	return 0
}

// Interval and lifetime of pvestatd's broadcasts.
const (
	statsInterval = 10 * time.Second
	statsLifetime = 300 * time.Second
)
