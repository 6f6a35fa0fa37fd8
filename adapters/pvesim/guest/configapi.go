package guest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

func guestConfig(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil {
			return
		}

		if name := c.Params["snapshot"]; name != "" {
			if sn := c.theSnapshot(kind, name); sn != nil && c.mayRead(kind, sn.Values) {
				m := cluster.JSONValues(kind, sn.Keys())
				m["digest"] = g.Conf.Digest()
				c.OK(c.withoutHidden(m))
			}
			return
		}

		if c.On("current") || len(g.Conf.Pending) == 0 {
			if c.mayRead(kind, g.Conf.Values) {
				c.OK(c.withoutHidden(g.show()))
			}
			return
		}

		if c.mayRead(kind, g.Conf.Next()) {
			next := cluster.JSONValues(kind, g.Conf.Next())
			next["digest"] = g.Conf.Digest()
			c.OK(c.withoutHidden(next))
		}
	}
}

// mayRead answers with an error if a container has environment variables that the caller may not change. Since 9.3, the host
// leaves them out instead: see withoutHidden.
// (pve-container: PVE::LXC#delete_read_restricted_options)
func (c *call) mayRead(kind cluster.GuestKind, sections ...map[string]string) bool {
	hasVariables := slices.ContainsFunc(sections, func(values map[string]string) bool { return values["env"] != "" })
	if kind != cluster.LXC || !hasVariables || c.s.cluster.Version.Since93() {
		return true
	}
	text := c.refuseVariables()
	if text != "" {
		c.Forbid(text)
	}
	return text == ""
}

// refuseVariables returns why the caller may not read a container's environment variables, or "".
func (c *call) refuseVariables() string {
	return c.Rights().All("/vms/"+strconv.Itoa(c.VMID()), "VM.Config.Options")
}

// withoutHidden removes the environment variables from a config if the caller may not read them. The digest still covers them.
func (c *call) withoutHidden(config map[string]any) map[string]any {
	if config["env"] != nil && c.refuseVariables() != "" {
		delete(config, "env")
	}
	return config
}

// setConfig is PUT config. It works without a task, and checks the digest if there is one.
func setConfig(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		if !c.mayConfigure() {
			return
		}
		if c.s.GuestOn(c.Node, kind, c.VMID()) == nil {
			c.Fail(noConfig(kind, c.Node.Name, c.VMID()))
			return
		}
		c.underConfigLock(kind, func() string { return c.applyConfig(kind) })
	}
}

// inBin reports whether the guest's notes say that it is in writ's recycle bin.
func (g *Guest) inBin() bool {
	return strings.Contains(g.Conf.Values["description"], "In writ's recycle bin")
}

// underConfigLock calls write under the config's lock. It answers null, or 500 with the error that write returns.
func (c *call) underConfigLock(kind cluster.GuestKind, write func() string) {
	l := c.s.cluster.Locks.At(ConfigLock(c.Node, kind, c.VMID()))
	l.Acquire(cluster.LockTimeout, func(got bool) {
		if !got {
			c.Fail("can't lock file '" + flockPath(kind, c.VMID()) + "' - got timeout")
			return
		}
		text := write()
		l.Release()
		switch {
		case len(c.unapplied) > 0:
			c.FailParams(c.unapplied)
		case text != "":
			c.Fail(text)
		default:
			c.OK(nil)
		}
	})
}

// changes returns the config keys that the request sets and deletes.
func (c *call) changes() (set map[string]string, del []string) {
	set = map[string]string{}
	kind := cluster.QEMU
	if strings.Contains(c.Path, "/lxc") {
		kind = cluster.LXC
	}
	for k, v := range c.Params {
		switch k {
		case "node", "vmid", "digest", "delete", "skiplock", "force", "revert", "background_delay":
		default:
			if cluster.DriveKey.MatchString(k) || cluster.UnusedKey.MatchString(k) {
				v = plainDrive(kind, v, c.Params["storage"])
			}
			set[k] = v
		}
	}
	return set, cluster.SplitList(c.Params["delete"])
}

// refusesOptions answers with an error if the request has an option for root@pam only.
func (c *call) refusesOptions(names ...string) bool {
	for _, name := range names {
		if v := c.Params[name]; v != "" && v != "0" && c.Auth != cluster.RootUser {
			c.FailParam(name, "Only root may use this option.")
			return true
		}
	}
	return false
}

// mayConfigure answers with an error if a key's privilege is missing.
func (c *call) mayConfigure() bool {
	if c.refusesOptions("skiplock") {
		return false
	}
	set, del := c.changes()
	for _, k := range append(slices.Sorted(maps.Keys(set)), del...) {
		rootOnly := (k == "lock" || k == "args") && strings.Contains(c.Path, "/qemu/")
		if rootOnly && c.Auth != cluster.RootUser {
			c.Fail("only root can set '" + k + "' config")
			return false
		}
		if text := c.Rights().All("/vms/"+strconv.Itoa(c.VMID()), privFor(k)); text != "" {
			c.Forbid(text)
			return false
		}
	}
	return true
}

func (c *call) applyConfig(kind cluster.GuestKind) string {
	g := c.s.GuestOn(c.Node, kind, c.VMID())
	if g == nil {
		// The guest was destroyed while this call waited for the lock.
		return noConfig(kind, c.Node.Name, c.VMID())
	}

	set, del := c.changes()
	if d := c.Params["digest"]; d != "" && d != g.Conf.Digest() {
		return digestMismatch(kind)
	}
	if text := g.Locked(); text != "" && !c.On("skiplock") {
		return text
	}
	if text := unwritable(c.Node, kind, g.VMID, c.Node.DaemonPID()); text != "" {
		return text
	}
	reverted := cluster.SplitList(c.Params["revert"])
	if len(set)+len(del)+len(reverted) == 0 {
		return "no options specified"
	}

	wasInBin := g.inBin()
	for _, k := range slices.Concat(reverted, del, slices.Collect(maps.Keys(set))) {
		delete(g.Conf.Pending, k)
	}
	for _, k := range del {
		if text := c.deleteKey(g, k); text != "" {
			return text
		}
	}

	for _, k := range slices.Sorted(maps.Keys(set)) {
		v := set[k]
		if kind == cluster.LXC && cluster.DriveKey.MatchString(k) && g.Conf.Values["protection"] == "1" {
			return "can't update CT " + strconv.Itoa(g.VMID) + " drive '" + k + "' - protection mode enabled"
		}
		switch {
		case v != "" && g.waits(k, v):
			g.Conf.Defer(k, cluster.PendingChange{Value: c.s.allocated(g.Node, g, k, v)})
			continue
		case k == "description":
			v = strings.TrimRight(cluster.ShownDescription(kind, v), "\n")
		case cluster.DriveKey.MatchString(k):
			if text := c.s.putDrive(g, k, v); text != "" {
				return text
			}
			continue
		case k == "tags":
			v = strings.Join(cluster.SplitList(v), ";")
		case k == "vmgenid" && v == "1":
			v = c.s.cluster.Random.UUID() // 1 means a new one, 0 none
		}
		g.Conf.Values[k] = v
		if k == "description" && v == "" {
			delete(g.Conf.Values, k)
		}
	}

	if !g.Running {
		lacks := func(path, privilege string) string { return c.Rights().All(path, privilege) }
		c.unapplied = g.applyPending(lacks, func(volid string) { c.s.recordEffectOfCall(c.Auth, cluster.VolumeFreed, g, volid) })
	}

	c.s.NoteWrite(g)
	switch {
	case g.inBin() && !wasInBin:
		c.s.recordEffectOfCall(c.Auth, cluster.GuestSetAside, g, "")
	case wasInBin && !g.inBin():
		c.s.recordEffectOfCall(c.Auth, cluster.GuestKept, g, "")
	}

	// The host reports these after it has written.
	if len(c.unapplied) > 0 {
		return "Parameter verification failed."
	}
	return g.missingDevice()
}

// devices lists the devices that every node has.
var devices = []string{"/dev/null", "/dev/zero", "/dev/fuse", "/dev/kvm", "/dev/net/tun"}

// missingDevice returns the error for a device of a container that its node lacks (pve-container: PVE::LXC#update_lxc_config).
func (g *Guest) missingDevice() string {
	for _, k := range slices.Sorted(maps.Keys(g.Conf.Values)) {
		if m := cluster.Numbered.FindStringSubmatch(k); m == nil || m[1] != "dev" {
			continue
		}
		path, _, _ := strings.Cut(g.Conf.Values[k], ",")
		if path = cmp.Or(cluster.Option(g.Conf.Values[k], "path"), path); !slices.Contains(devices, path) {
			return "Device " + path + " does not exist"
		}
	}
	return ""
}

func digestMismatch(kind cluster.GuestKind) string {
	if kind == cluster.LXC {
		return "detected modified configuration - file changed by other user? Try again."
	}
	return "checksum mismatch (file change by other user?)"
}

// deleteKey removes a key. A drive is only detached and becomes the next free unused key. Deleting an unused drive, or
// forcing it, frees the volume at once.
func (c *call) deleteKey(g *Guest, key string) string {
	v := g.Conf.Values[key]
	volid, _, _ := strings.Cut(v, ",")
	disk := v != "" && c.s.storages.OwnerOf(g.Node, volid) == g.VMID
	requiredInLXC := key == "memory" || key == "rootfs" || key == "ostype"
	if g.Kind == cluster.LXC && requiredInLXC {
		return "unable to delete required option '" + key + "'"
	}

	if isDrive := v != "" && cluster.DriveKey.MatchString(key); (disk || isDrive) && g.Conf.Values["protection"] == "1" {
		if g.Kind == cluster.QEMU && cluster.UnusedKey.MatchString(key) {
			return "can't remove unused disk '" + volid + "' - protection mode enabled"
		}
		whose := "drive"
		if g.Kind == cluster.LXC {
			whose = "CT " + strconv.Itoa(g.VMID) + " drive"
		}
		return "can't remove " + whose + " '" + key + "' - protection mode enabled"
	}

	if g.waits(key, "") {
		g.Conf.Defer(key, cluster.PendingChange{Force: c.On("force")})
		return ""
	}

	delete(g.Conf.Values, key)
	g.dropFromBootOrder(key)
	forced := g.Kind == cluster.QEMU && c.On("force")
	switch {
	case !disk && g.Kind == cluster.LXC && cluster.DriveKey.MatchString(key) && strings.Contains(volid, ":"):
		g.Conf.AddUnused(volid) // a container also lists the volumes of others
	case !disk:
	case g.Kind == cluster.QEMU && cluster.DriveKey.MatchString(key) && c.s.storages.Stores[storage.StorageOf(volid)] == nil:
		// A disk on a removed storage doesn't become an unused one.
	case isCloudInit(v):
		c.freeVolume(g, volid)
	case cluster.UnusedKey.MatchString(key) || forced:
		if g.Conf.Refers(volid) {
			g.Conf.Values[key] = v
			return "unable to delete '" + volid + "' - volume is still in use (snapshot?)"
		}
		c.freeVolume(g, volid)
	default:
		g.Conf.AddUnused(volid)
	}
	return ""
}

// freeVolume deletes a guest's volume, if it exists.
func (c *call) freeVolume(g *Guest, volid string) {
	if _, vol := c.s.storages.Volume(g.Node, volid); vol != nil {
		vol.Drop()
		c.s.recordEffectOfCall(c.Auth, cluster.VolumeFreed, g, volid)
	}
}

// dropFromBootOrder takes a deleted device out of the boot order. (qemu-server: PVE::API2::Qemu#update_vm_api)
func (g *Guest) dropFromBootOrder(key string) {
	order := strings.Split(cluster.Option(g.Conf.Values["boot"], "order"), ";")
	i := slices.Index(order, key)
	if i < 0 {
		return
	}
	g.Conf.Values["boot"] = " "
	if len(order) > 1 {
		g.Conf.Values["boot"] = "order=" + strings.Join(slices.Delete(order, i, i+1), ";")
	}
}

// unlinkDisks is PUT unlink, a config write that only deletes.
func unlinkDisks(c *call) {
	c.Params["delete"] = c.Params["idlist"]
	delete(c.Params, "idlist")
	setConfig(cluster.QEMU)(c)
}

// queueConfig is POST config, which does the same in a task.
func queueConfig(c *call) {
	if !c.mayConfigure() {
		return
	}
	if c.theGuest(cluster.QEMU) == nil {
		return
	}
	set, _ := c.changes()
	c.s.tasks.Fork(c.Call, "qmconfig", strconv.Itoa(c.VMID()), c.s.tasks.StartStage(), lockStage(cluster.QEMU, c.VMID()),
		cluster.Instant(cluster.StageAct, 0, func(t *cluster.Task) string {
			line := "update VM " + strconv.Itoa(c.VMID()) + ":"
			for _, k := range slices.Sorted(maps.Keys(set)) {
				line += " -" + k + " " + set[k]
			}
			t.Print(line)
			failure := c.applyConfig(cluster.QEMU)
			if g := c.s.Guests[c.VMID()]; g != nil && failure == "" {
				logNewDisks(t, g, set)
			}
			return failure
		}))
}
