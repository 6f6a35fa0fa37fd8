package guest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// createGuest is POST of a guest: a new one or a restore.
func createGuest(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		if c.isRestore(kind) {
			c.s.Restore(c.Call, kind)
			return
		}

		create := &creation{call: c, kind: kind, vmid: c.VMID()}
		create.old = create.overwrittenGuest()
		if !create.admit() {
			return
		}

		config := create.requestedConfig()
		if text := create.whyStorageUnusable(config); text != "" {
			c.Fail(text)
			return
		}

		c.ReportAdmission()
		create.fork(config)
	}
}

func (c *call) isRestore(kind cluster.GuestKind) bool {
	if kind == cluster.LXC {
		return c.On("restore")
	}
	archive := c.Params["archive"]
	return archive != "" && archive != "0"
}

// A creation is a call that makes a new guest.
type creation struct {
	*call

	kind cluster.GuestKind
	vmid int
	old  *Guest // the guest to overwrite, or nil
}

// overwrittenGuest returns the VM that the new one replaces, or nil. With force the host accepts a VMID in use on its
// own node, even without an archive.
// (pve-guest-common AbstractConfig.pm#create_and_lock_config)
func (c *creation) overwrittenGuest() *Guest {
	if c.kind != cluster.QEMU || !c.On("force") {
		return nil
	}
	return c.s.GuestOn(c.Node, c.kind, c.vmid)
}

// admit runs the host's checks, whose order depends on the kind of guest. A check that fails answers the call and
// returns false.
func (c *creation) admit() bool {
	if c.kind == cluster.QEMU {
		return c.checkArgs() && c.checkQuorum() && c.checkRights() && c.checkUnused() && c.checkReservable()
	}
	return c.checkQuorum() && c.checkUnused() && c.checkRights() && c.checkTemplate() && c.checkReservable()
}

func (c *creation) checkArgs() bool {
	if c.Has("args") && c.Auth != cluster.RootUser {
		c.Fail("only root can set 'args' config")
		return false
	}
	return true
}

func (c *creation) checkQuorum() bool {
	if !c.Node.Quorate {
		c.Fail("cluster not ready - no quorum?")
		return false
	}
	return true
}

func (c *creation) checkRights() bool {
	if text := c.s.MayCreate(c.Call, false); text != "" {
		c.Forbid(text)
		return false
	}
	return true
}

// checkUnused rejects a VMID that is in use, unless the call overwrites its guest.
func (c *creation) checkUnused() bool {
	ref, taken := c.Node.Exists(c.vmid)
	if !taken || c.old != nil {
		return true
	}

	text := ref.Kind.Word() + " " + strconv.Itoa(c.vmid) + " already exists on node '" + ref.Node + "'"
	if c.kind == cluster.QEMU {
		text = c.unableToCreate(text)
	}
	c.Fail(text)
	return false
}

func (c *creation) checkTemplate() bool {
	template := c.Params["ostemplate"]
	if name, bad := c.s.storages.VolumeNamed(template); bad == "" && name.Content != "vztmpl" {
		c.Fail("unable to use volume " + template + " - content type needs to be 'vztmpl'")
		return false
	}
	return true
}

// checkReservable rejects the VMID of a locked guest, and a free VMID that the cluster doesn't allow.
func (c *creation) checkReservable() bool {
	var text string
	if c.old != nil {
		text = c.old.Locked()
	} else {
		text = c.s.cluster.RefuseVMID(c.vmid)
	}

	if text != "" {
		c.Fail(c.unableToCreate(text))
		return false
	}
	return true
}

func (c *creation) unableToCreate(why string) string {
	return "unable to create " + c.kind.Word() + " " + strconv.Itoa(c.vmid) + " - " + why
}

// requestedConfig returns the keys that the call sets, with a default root disk for a container.
func (c *creation) requestedConfig() map[string]string {
	config, _ := c.changes()
	if c.kind == cluster.LXC && config["rootfs"] == "" {
		config["rootfs"] = cmp.Or(c.Params["storage"], "local") + ":4"
	}
	return config
}

// whyStorageUnusable returns why the storage of a new disk can't be used, or "".
func (c *creation) whyStorageUnusable(config map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(config)) {
		store, _, ok := storage.ParseAllocation(c.kind, config[key])
		if !ok || !cluster.DriveKey.MatchString(key) {
			continue
		}
		if text := c.s.storages.Usable(store, c.Node); text != "" {
			return text
		}
	}
	return ""
}

// fork reserves the VMID, and starts the task that builds the guest.
func (c *creation) fork(config map[string]string) {
	s := c.s

	// The VMID is in use before the worker runs.
	g := c.old
	if g == nil {
		g = s.Insert(c.Node, c.kind, c.vmid, map[string]string{"lock": "create"})
	}
	if pool := config["pool"]; pool != "" {
		s.cluster.Users.SetPool(c.vmid, pool)
	}

	for _, key := range restoreOptions {
		delete(config, key)
	}

	startIt := c.On("start")
	s.tasks.Fork(c.Call, c.kind.Prefix()+"create", strconv.Itoa(c.vmid), s.tasks.StartStage(),
		cluster.Instant(cluster.StageAct, s.cluster.Pace.Volume, func(t *cluster.Task) string {
			if c.old != nil {
				lost := *c.old
				s.RecordEffect(t, cluster.GuestOverwritten, &lost, "")
				s.BecomeAnother(c.old)
			}

			failure := s.build(t, g, config, startIt)
			if failure == "" && c.On("ha-managed") {
				s.manageByHA(g.VMID, startIt)
			}
			return failure
		}))
}

// build makes the volumes and then the config.
func (s *Guests) build(t *cluster.Task, g *Guest, set map[string]string, startIt bool) string {
	if s.Guests[g.VMID] != g {
		return noConfig(g.Kind, t.Node.Name, g.VMID)
	}

	values := map[string]string{}
	d := Description{Kind: g.Kind, VMID: g.VMID}
	if g.Kind == cluster.QEMU {
		s.qemuDefaults(t.Node, &d, values)
	} else {
		s.lxcDefaults(t.Node, &d, values)
	}

	boot := ""
	for _, k := range slices.SortedFunc(maps.Keys(set), cluster.ByDriveOrder) {
		v := set[k]
		store, size, ok := storage.ParseAllocation(g.Kind, v)
		switch {
		case ok && cluster.DriveKey.MatchString(k):
			format := cluster.Option(v, "format")
			v = s.allocated(t.Node, g, k, v)
			if st := s.storages.Stores[store]; st.FileBased() {
				volid, _, _ := strings.Cut(v, ",")
				t.Print(formatting(st.FilePath(volid), format, size))
			}
			t.Print(k + ": successfully created disk '" + v + "'")
			boot = cmp.Or(boot, "order="+k)
		case k == "rootfs":
			volid, _, _ := strings.Cut(v, ",")
			if _, vol := s.storages.Volume(t.Node, volid); vol == nil {
				return s.storages.MissingVolume(t.Node, volid)
			}
			s.RecordEffect(t, cluster.VolumeOverwritten, g, volid)
		case strings.HasPrefix(k, "net"):
			v = s.withMAC(g.Kind, v)
		case k == "unprivileged" && v == "0":
			continue
		case k == "tags":
			v = strings.Join(cluster.SplitList(v), ";")
		}
		values[k] = v
	}

	if g.Kind == cluster.QEMU {
		if values["boot"] == "" {
			values["boot"] = boot
		}
		if values["boot"] == "" {
			values["boot"] = " "
		}
	}

	s.ReplaceConfig(g, cluster.GuestConfig{Values: values})
	if startIt {
		g.Start()
	}
	return ""
}

// withMAC adds a MAC address to a network card without one.
func (s *Guests) withMAC(kind cluster.GuestKind, v string) string {
	if macPattern.MatchString(v) {
		return v
	}
	if kind == cluster.LXC {
		return v + ",hwaddr=" + s.cluster.Random.MAC() + ",type=veth"
	}
	model, rest, more := strings.Cut(v, ",")
	if more {
		rest = "," + rest
	}
	return model + "=" + s.cluster.Random.MAC() + rest
}

// formatting returns what qemu-img prints for a new image.
func formatting(path, format string, size int64) string {
	if format == "qcow2" {
		return fmt.Sprintf("Formatting '%s', fmt=qcow2 cluster_size=65536 extended_l2=off preallocation=metadata "+
			"compression_type=zlib size=%d lazy_refcounts=off refcount_bits=16", path, size)
	}
	return fmt.Sprintf("Formatting '%s', fmt=raw size=%d preallocation=off", path, size)
}

// manageByHA makes a new or restored guest an HA resource.
func (s *Guests) manageByHA(vmid int, started bool) {
	s.HA[vmid] = map[bool]string{true: "started", false: "stopped"}[started]
}

// restoreOptions are the request's keys that aren't config keys.
var restoreOptions = []string{
	"node", "vmid", "archive", "ostemplate", "restore", "force", "unique", "pool", "start", "storage", "bwlimit", "live-restore",
	"import-working-storage", "ignore-unpack-errors", "password", "ssh-public-keys", "allow-identity-mismatch", "ha-managed",
}

// MayCreate returns why the caller may not make or overwrite the guest, or "". VM.Backup is enough to restore over a
// guest.
func (s *Guests) MayCreate(c *cluster.Call, overwrites bool) string {
	r, vm := c.Rights(), "/vms/"+c.Params["vmid"]
	pool := c.Params["pool"]
	switch {
	case c.On("ha-managed") && r.All("/", "Sys.Console") != "":
		return r.All("/", "Sys.Console")
	case pool != "" && c.Node.Users().Pools[pool] == nil:
		return "Permission check failed (pool '" + pool + "' does not exist)"
	case r.All(vm, "VM.Allocate") == "":
		return ""
	case pool != "" && r.All("/pool/"+pool, "VM.Allocate") == "":
		return ""
	case overwrites && r.All(vm, "VM.Backup") == "":
		return ""
	}
	return "Permission check failed"
}
