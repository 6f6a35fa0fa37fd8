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
		s, vmid := c.s, c.VMID()
		archive := c.Params["archive"]
		switch {
		case kind == cluster.QEMU && archive != "" && archive != "0", kind == cluster.LXC && c.On("restore"):
			s.Restore(c.Call, kind)
			return
		}
		if kind == cluster.QEMU && c.Has("args") && c.Auth != cluster.RootUser {
			c.Fail("only root can set 'args' config")
			return
		}
		if !c.Node.Quorate {
			c.Fail("cluster not ready - no quorum?")
			return
		}
		if kind == cluster.QEMU {
			if text := c.s.MayCreate(c.Call, false); text != "" {
				c.Forbid(text)
				return
			}
		}
		// With force the host accepts a VMID in use on its own node, even without an archive
		// (pve-guest-common AbstractConfig.pm#create_and_lock_config).
		old := s.GuestOn(c.Node, kind, vmid)
		if old != nil && (kind != cluster.QEMU || !c.On("force")) {
			old = nil
		}
		if ref, taken := c.Node.Exists(vmid); taken && old == nil {
			text := ref.Kind.Word() + " " + strconv.Itoa(vmid) + " already exists on node '" + ref.Node + "'"
			if kind == cluster.QEMU {
				text = "unable to create VM " + strconv.Itoa(vmid) + " - " + text
			}
			c.Fail(text)
			return
		}
		if kind == cluster.LXC {
			if text := c.s.MayCreate(c.Call, false); text != "" {
				c.Forbid(text)
				return
			}
			if name, bad := s.storages.VolumeNamed(c.Params["ostemplate"]); bad == "" && name.Content != "vztmpl" {
				c.Fail("unable to use volume " + c.Params["ostemplate"] + " - content type needs to be 'vztmpl'")
				return
			}
		}
		if old != nil && old.Locked() != "" {
			c.Fail("unable to create VM " + strconv.Itoa(vmid) + " - " + old.Locked())
			return
		}
		if text := s.cluster.RefuseVMID(vmid); text != "" && old == nil {
			c.Fail("unable to create " + kind.Word() + " " + strconv.Itoa(vmid) + " - " + text)
			return
		}
		set, _ := c.changes()
		if kind == cluster.LXC && set["rootfs"] == "" {
			set["rootfs"] = cmp.Or(c.Params["storage"], "local") + ":4"
		}
		for _, k := range slices.Sorted(maps.Keys(set)) {
			v := set[k]
			if store, _, ok := storage.ParseAllocation(kind, v); ok && cluster.DriveKey.MatchString(k) {
				if text := s.storages.Usable(store, c.Node); text != "" {
					c.Fail(text)
					return
				}
			}
		}
		c.ReportAdmission()
		// The VMID is in use before the worker runs.
		g := old
		if old == nil {
			g = s.Insert(c.Node, kind, vmid, map[string]string{"lock": "create"})
		}
		if p := set["pool"]; p != "" {
			s.cluster.Users.SetPool(vmid, p)
		}
		for _, k := range restoreOptions {
			delete(set, k)
		}
		startIt := c.On("start")
		c.s.tasks.Fork(c.Call, kind.Prefix()+"create", strconv.Itoa(vmid), s.tasks.StartStage(),
			cluster.Instant(cluster.StageAct, s.cluster.Pace.Volume, func(t *cluster.Task) string {
				if old != nil {
					lost := *old
					s.RecordEffect(t, cluster.GuestOverwritten, &lost, "")
					s.BecomeAnother(old)
				}
				failure := s.build(t, g, set, startIt)
				if failure == "" && c.On("ha-managed") {
					s.manageByHA(g.VMID, startIt)
				}
				return failure
			}))
	}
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
