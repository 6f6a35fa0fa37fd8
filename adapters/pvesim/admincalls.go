package pvesim

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// adminFault is a fault whose delay is text such as "2s".
type adminFault struct {
	cluster.Fault
	Delay string `json:"delay"`
}

func (s *Sim) adminInject(_ *http.Request, f adminFault) (any, error) {
	if f.Delay != "" {
		d, err := time.ParseDuration(f.Delay)
		if err != nil {
			return nil, err
		}
		f.Fault.Delay = d
	}
	in, err := s.Inject(f.Fault)
	if err != nil {
		return nil, err
	}
	return in.State(), nil
}

type adminNode struct {
	Up       *bool  `json:"up"`
	Quorate  *bool  `json:"quorate"`
	Behind   *bool  `json:"behind"`
	Proxy    string `json:"proxy"`
	Daemon   string `json:"daemon"`
	Corosync string `json:"corosync"`
	Member   *bool  `json:"member"`
	QDevice  bool   `json:"add_qdevice"`
	Skew     string `json:"skew"`
	Reload   bool   `json:"reload_proxy"`
	Kill     bool   `json:"kill_proxy"`
	Restart  bool   `json:"restart_daemon"`
	Rotate   bool   `json:"rotate_tasks"`
}

func (s *Sim) adminNode(r *http.Request, in adminNode) error {
	states := map[string]cluster.Health{
		"": 0, "serving": cluster.Serving, "refusing": cluster.Refusing,
		"no-route": cluster.NoRoute, "silent": cluster.Silent, "hanging": cluster.Hanging,
	}
	change := NodeControl{
		Up: in.Up, Quorate: in.Quorate, Behind: in.Behind, ReloadProxy: in.Reload, KillProxy: in.Kill, RestartDaemon: in.Restart,
		Member: in.Member, AddQDevice: in.QDevice,
	}

	var known bool
	if change.Proxy, known = states[in.Proxy]; !known {
		return fmt.Errorf("proxy: unknown state %q", in.Proxy)
	}
	if change.Daemon, known = states[in.Daemon]; !known {
		return fmt.Errorf("daemon: unknown state %q", in.Daemon)
	}

	corosync := map[string]cluster.Corosync{
		"": 0, "running": cluster.CorosyncRunning, "stopped": cluster.CorosyncStopped,
		"never-started": cluster.CorosyncNeverStarted, "removed": cluster.CorosyncRemoved, "founded": cluster.CorosyncFounded,
	}
	if change.Corosync, known = corosync[in.Corosync]; !known {
		return fmt.Errorf("corosync: unknown state %q: use running, stopped, never-started, removed or founded", in.Corosync)
	}

	if in.Skew != "" {
		skew, err := time.ParseDuration(in.Skew)
		if err != nil {
			return fmt.Errorf("skew: %w", err)
		}
		change.Skew = &skew
	}

	if err := s.Node(r.PathValue("node"), change); err != nil {
		return notFound("%w", err)
	}
	if in.Rotate {
		s.RotateTasks(r.PathValue("node"))
	}
	return nil
}

// adminLock names the lock of user.cfg, of a guest's migration, of a storage, or else of a guest's config.
type adminLock struct {
	Node       string `json:"node"`
	Kind       Kind   `json:"kind"`
	VMID       int    `json:"vmid"`
	Storage    string `json:"storage"`
	UserConfig bool   `json:"user_config"`
	Migration  bool   `json:"migration"`
}

// adminLock takes a lock, and returns the id with which to release it.
func (s *Sim) adminLock(_ *http.Request, in adminLock) (any, error) {
	var release func()
	var ok bool
	switch {
	case in.UserConfig:
		release, ok = s.HoldUserConfig()
	case in.Migration:
		release, ok = s.HoldMigrationLock(in.Node, in.VMID)
	case in.Storage != "":
		release, ok = s.HoldStorageLock(in.Node, in.Storage)
	default:
		release, ok = s.HoldConfigLock(in.Node, in.Kind, in.VMID)
	}
	if !ok {
		return nil, conflict(errors.New("no such lock, or it is held"))
	}
	s.clock.Lock()
	defer s.clock.Unlock()
	s.heldLocks = append(s.heldLocks, release)
	return map[string]int{"id": len(s.heldLocks)}, nil
}

func (s *Sim) adminUnlock(r *http.Request) (found bool) {
	var release func()
	s.clock.Do(func() {
		if id, err := strconv.Atoi(r.PathValue("id")); err == nil && id > 0 && id <= len(s.heldLocks) {
			release, s.heldLocks[id-1] = s.heldLocks[id-1], nil
		}
	})
	if release != nil {
		release()
	}
	return release != nil
}

func (s *Sim) adminAddGuest(_ *http.Request, in Guest) (any, error) {
	hasPool := false
	s.clock.Do(func() { hasPool = s.cluster.Users.Pools[in.Pool] != nil })
	if in.Pool != "" && !hasPool {
		return nil, notFound("pool: no pool %q: create it with POST /api2/json/pools", in.Pool)
	}

	g, err := s.AddGuest(in)
	return g, conflict(err)
}

type adminReplication struct {
	Target string `json:"target"` // empty: remove the guest's jobs
}

func (s *Sim) adminReplicate(r *http.Request, in adminReplication) (made any, err error) {
	if in.Target == "" {
		s.RemoveReplication(vmidIn(r))
	} else if id := s.AddReplication(vmidIn(r), in.Target); id != "" {
		made = map[string]string{"id": id}
	} else {
		err = notFound("no guest %q or no node %q", r.PathValue("vmid"), in.Target)
	}
	return made, err
}

// adminGuest changes a guest. An empty value in Config removes the key, and an empty HA state takes the
// guest out of HA.
type adminGuest struct {
	Node    string            `json:"node"` // to which it migrates
	Running *bool             `json:"running"`
	Paused  bool              `json:"paused"`
	Config  map[string]string `json:"config"`
	HA      *string           `json:"ha"`
}

func (s *Sim) adminChangeGuest(r *http.Request, in adminGuest) error {
	vmid := vmidIn(r)
	if _, found := s.Guest(vmid); !found {
		return notFound("no guest %q", r.PathValue("vmid"))
	}
	if in.Node != "" {
		if err := s.MoveGuest(vmid, in.Node); err != nil {
			return err
		}
	}
	s.EditGuest(vmid, in.Config)
	if in.Running != nil {
		s.PowerGuest(vmid, *in.Running)
	}
	if in.Paused {
		s.PauseGuest(vmid)
	}
	if in.HA != nil {
		s.SetHA(vmid, *in.HA)
	}
	return nil
}

type adminSnapshot struct {
	Name        string `json:"name"`
	Description string `json:"description"`
}

func (s *Sim) adminAddSnapshot(r *http.Request, in adminSnapshot) error {
	if complaint := cluster.SnapshotName.Complaint(cluster.Value{Text: in.Name}); complaint != "" {
		return errors.New("name: " + complaint)
	}
	if !s.AddSnapshot(vmidIn(r), in.Name, in.Description) {
		return conflict(errors.New("no such guest, or it already has this snapshot"))
	}
	return nil
}

func (s *Sim) adminAddStorage(_ *http.Request, st Storage) error {
	if st.ID == "" || st.Type == "" {
		return errors.New("a storage needs id and type")
	}
	s.AddStorage(st)
	return nil
}

type adminBackup struct {
	VMID         int    `json:"vmid"`
	Storage      string `json:"storage"`
	Verification string `json:"verification"` // empty: none yet
}

func (s *Sim) adminAddBackup(_ *http.Request, in adminBackup) (any, error) {
	v, err := s.AddBackup(in.VMID, in.Storage)
	if err == nil && in.Verification != "" {
		err = s.VerifyBackup(v.Node, v.VolID, in.Verification)
	}
	return v, conflict(err)
}

type adminUser struct {
	ID       string `json:"id"`
	Password string `json:"password"`
}

func (s *Sim) adminPassword(_ *http.Request, in adminUser) error {
	if !s.SetPassword(in.ID, in.Password) {
		return notFound("no user %q", in.ID)
	}
	return nil
}

type adminToken struct {
	ID     string `json:"id"`
	Expire int64  `json:"expire"`
}

func (s *Sim) adminExpireToken(_ *http.Request, in adminToken) error {
	if !s.ExpireToken(in.ID, in.Expire) {
		return notFound("no token %q", in.ID)
	}
	return nil
}

type adminUserConfig struct {
	Free int `json:"free"` // bytes
}

func (s *Sim) adminFillUserConfig(_ *http.Request, in adminUserConfig) error {
	s.FillUserConfig(in.Free)
	return nil
}

type adminRelease struct {
	Release string `json:"release"`
}

func (s *Sim) adminUpgrade(_ *http.Request, in adminRelease) error {
	if in.Release == "" {
		return errors.New(`release is missing: send {"release": "9.3"}`)
	}
	return s.Upgrade(in.Release)
}

// adminSetOptions sets options of the datacenter. An empty value removes one.
func (s *Sim) adminSetOptions(_ *http.Request, options map[string]string) error {
	for name, value := range options {
		s.SetOption(name, value)
	}
	return nil
}
