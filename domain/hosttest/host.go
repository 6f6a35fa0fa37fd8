// Package hosttest is a host in memory, for tests of ops and what precedes them.
package hosttest

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// A Host has guests, and stops or removes them as soon as an op is launched. Benign ops leave them as they are.
type Host struct {
	// Hold, if set, keeps tasks running until it is closed.
	Hold chan struct{}
	// Exit, if set, replaces the exit status of tasks.
	Exit string
	// Lossy loses all requests on their way, and no fence is confirmed.
	Lossy atomic.Bool

	// OnLaunch, if set, runs before a request takes effect. After an error, the answer gets lost.
	OnLaunch func(n op.Nonce) error
	// OnFacts, if set, runs before the gate gets its facts.
	OnFacts func()
	// OnLook, if set, runs before an op observes its guest. OnSurvey does the same, except for last looks.
	OnLook   func()
	OnSurvey func(context.Context)

	// OnNextPlan, if set, runs once before a plan. A request has read its guest by then.
	OnNextPlan func()
	// AfterNextRead, if set, runs once while the answer of ReadGuest is on its way.
	AfterNextRead func()
	// Detailed adds the plan's digest and the configuration's fingerprint to observations, as requests need them.
	Detailed bool
	// AllClasses adds executors for resets, snapshots, volumes and the recycle bin.
	AllClasses bool
	FindDelay  time.Duration // of FindGuest

	// The mutex guards what follows. While a service runs, change it with Do.
	sync.Mutex
	Guests  map[int]op.Observed
	Tasks   map[string]host.Task // by UPID
	Effects map[op.Nonce]int     // how many requests of an op took effect
	Fenced  map[string]bool      // the op ids whose fence is confirmed
	Fences  int                  // calls of Fence that the host answered
	Lifts   int                  // protections that were lifted
	Overlap bool                 // two requests for one guest were in flight at once

	// Failures says how many more calls of a method fail.
	Failures map[string]int
	// Launcher, if set, handles requests in place of the host. It runs without the lock.
	Launcher func(*Host, *op.Launching) (string, error)
	// Searcher and Fencer, if set, answer FindTasks and Fence. They run under the lock, and so does OnProbe.
	Searcher func(*Host, *op.Launching) host.TaskSearch
	Fencer   func(*Host, *op.Launching) host.Fence
	OnProbe  func(exit string)
	// Finding, if set, is the result of every probe.
	Finding *host.Finding
	// HoldSearches, if set, keeps FindTasks from answering until it is closed.
	HoldSearches chan struct{}
	// ForgetsTasks makes the host forget each task after the first question about it.
	ForgetsTasks bool
	// Undated leaves the node's time out of observations, as older versions did.
	Undated bool
	// CannotLift keeps protections from being lifted, as a guest's lock does.
	CannotLift bool

	// DatedFences adds the time to confirmed fences, so that they are recorded.
	DatedFences bool

	Unreachable    error // fails reads
	Busy           error // fails Observe
	ClockBehind    time.Duration
	NodeOff        bool         // the cluster lists pve2 as off
	Pool           string       // of all guests
	Losses         op.Plan      // the plan of every op
	Misconfigured  op.Obstacles // see SetupObstacles
	VolumesGone    bool         // they were deleted outside writ
	Reads, Surveys int          // calls of ReadGuest and Observe
	History        TaskHistory
	Marks          MarkWrites
	Backups        Backups

	made     int
	launches []Launch
	owners   map[string]string // op ids by UPID
	inFlight map[int]int       // requests by VMID
}

// A Launch is a request that reached the host.
type Launch struct {
	Nonce     op.Nonce
	At        time.Time
	Guest     op.Observed // as the request found it
	Attempt   host.Attempt
	Announced *op.Launching
}

// New returns a host without guests.
func New() *Host {
	return &Host{
		Guests: make(map[int]op.Observed), Tasks: make(map[string]host.Task), Effects: make(map[op.Nonce]int),
		Fenced: make(map[string]bool), Failures: make(map[string]int), owners: make(map[string]string), inFlight: make(map[int]int),
		History: TaskHistory{Starts: make(map[int]time.Time)}, Marks: MarkWrites{Applied: make(map[op.Nonce]bool)},
	}
}

// Do calls f under the host's lock.
func (h *Host) Do(f func(*Host)) {
	h.Lock()
	defer h.Unlock()
	f(h)
}

// Put adds a guest, and replaces any other with its VMID.
func (h *Host) Put(g op.Observed) {
	h.Do(func(h *Host) { h.Guests[g.VMID] = g })
}

// fail uses up one of a method's failures. The caller holds the lock.
func (h *Host) fail(method string) error {
	if h.Failures[method] == 0 {
		return nil
	}
	h.Failures[method]--
	return fmt.Errorf("%s: connection refused", method)
}

// Make makes a new guest, and replaces any other with the VMID.
func (h *Host) Make(vmid int) op.Observed {
	h.Lock()
	defer h.Unlock()
	h.made++
	h.Guests[vmid] = op.Observed{
		Found: true, Node: "pve1", Type: op.QEMU, VMID: vmid, Name: "ci", SMBIOSUUID: fmt.Sprintf("00000000-0000-4000-8000-%012x", h.made),
		Volumes: []string{fmt.Sprintf("local-lvm:vm-%d-disk-0", vmid)},
		Digest:  fmt.Sprintf("%040x", h.made), Status: "stopped", NodeOnline: true, Quorate: true,
	}
	return h.Guests[vmid]
}

// Change changes a guest, or makes one.
func (h *Host) Change(vmid int, change func(*op.Observed)) {
	h.Lock()
	defer h.Unlock()
	g := h.Guests[vmid]
	change(&g)
	h.Guests[vmid] = g
}

// See returns a guest.
func (h *Host) See(vmid int) op.Observed {
	h.Lock()
	defer h.Unlock()
	return h.Guests[vmid]
}

// Facts implements host.Host.
func (h *Host) Facts(_ context.Context, t op.Target) (op.Facts, error) {
	if h.OnFacts != nil {
		h.OnFacts()
	}
	h.Lock()
	defer h.Unlock()
	facts := op.Facts{Found: true, Node: t.Node, Storages: []string{"local-lvm"}}
	if t.Guest != nil {
		g := h.Guests[t.Guest.VMID]
		facts.Found = g.Found
		facts.Node = g.Node
		facts.Name = g.Name
		facts.Pool = h.Pool
	}
	return facts, cmp.Or(h.Unreachable, h.fail("Facts"))
}

// SetupObstacles implements request.Host.
func (h *Host) SetupObstacles(context.Context, op.Intent) op.Obstacles {
	h.Lock()
	defer h.Unlock()
	return h.Misconfigured
}

// MissingFiles implements request.Host.
func (h *Host) MissingFiles(_ context.Context, t op.Target) ([]string, error) {
	if disks := h.See(t.Guest.VMID).Disks; disks != nil {
		return disks.Missing, nil
	}
	return nil, nil
}

// SameMAC implements request.Host. No two guests share an address.
func (*Host) SameMAC(context.Context, op.Observed) ([]op.Successor, error) { return nil, nil }

// RetentionOf implements request.Host. The host has no backup jobs.
func (h *Host) RetentionOf(context.Context, int) (retention.Cluster, error) {
	return retention.Cluster{}, nil
}

// ListDisks implements request.Host.
func (h *Host) ListDisks(_ context.Context, seen op.Observed) []op.ListedVolume {
	if disks := h.See(seen.VMID).Disks; disks != nil {
		return disks.Volumes
	}
	return nil
}

// MigratedFrom implements request.Host.
func (*Host) MigratedFrom(context.Context, op.Target) (int64, error) { return 0, nil }

// Recreated implements request.Host.
func (*Host) Recreated(context.Context, op.Target, time.Time) (string, error) { return "", nil }

// ReadOnce implements request.Host.
func (h *Host) ReadOnce(ctx context.Context) context.Context { return ctx }

// Executors implements request.TargetReader.
func (h *Host) Executors() map[op.Class]host.Executor {
	all := map[op.Class]host.Executor{op.GuestDestroy: h, op.GuestStop: h, op.GuestShutdown: h}
	if h.AllClasses {
		all[op.GuestReset], all[op.SnapshotDelete], all[op.SnapshotRollback] = h, h, h
		all[op.VolumeDelete], all[op.StorageWipe] = volumeDeleter{h}, volumeDeleter{h}
		all[op.GuestSetAside] = marker{h}
		all[op.GuestKeep] = marker{h}
		all[op.BackupProtect] = backupProtector{h}
	}
	return all
}

// LacksIdentity implements request.TargetReader.
func (*Host) LacksIdentity(_ context.Context, _ op.Intent, seen op.Observed) string {
	identified := seen.SMBIOSUUID != "" || seen.VMGenID != "" || len(seen.MACs) > 0
	if seen.Type == op.QEMU && !identified {
		return "it has no SMBIOS UUID"
	}
	return ""
}
