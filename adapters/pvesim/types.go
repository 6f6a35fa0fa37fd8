package pvesim

import (
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guest"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// Types that tests often use.
type (
	Pace = cluster.Pace

	Request       = cluster.Request
	Response      = cluster.Response
	RequestRecord = cluster.RequestRecord

	Token = cluster.Token
	Kind  = cluster.GuestKind
	Guest = guest.Description

	Storage  = storage.Definition
	Volume   = storage.VolumeInfo
	Disk     = storage.Disk
	DiskPool = storage.DiskPool
)

// The kinds of guests.
const (
	QEMU = cluster.QEMU
	LXC  = cluster.LXC
)

// SetLoad makes all daemons answer as slowly as real ones. By default they answer at once.
func (s *Sim) SetLoad(l cluster.Load) { s.clock.Do(func() { s.cluster.Load = l }) }

// Inject adds a fault. Faults are tried in the order in which they were added.
func (s *Sim) Inject(f cluster.Fault) (*cluster.InjectedFault, error) {
	return s.cluster.Faults.Inject(f)
}
