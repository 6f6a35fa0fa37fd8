package guest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// Backups makes and restores backups. The archives are volumes of package storage.
type Backups struct {
	cluster  *cluster.Cluster
	api      *cluster.Service
	tasks    *cluster.Tasks
	storages *storage.Storages
	guests   *Guests
}

// NewBackups returns the backups of a cluster and registers itself for restores.
func NewBackups(cl *cluster.Cluster, service *cluster.Service, tasks *cluster.Tasks, storages *storage.Storages, guests *Guests) *Backups {
	s := &Backups{cluster: cl, api: service, tasks: tasks, storages: storages, guests: guests}
	guests.Restore = s.restore
	return s
}

type backupCall struct {
	*cluster.Call

	s *Backups
}

func (s *Backups) with(f func(*backupCall)) func(*cluster.Call) {
	return func(c *cluster.Call) { f(&backupCall{Call: c, s: s}) }
}

var backupParams = map[string]cluster.Param{
	"all": cluster.BooleanParam, "bwlimit": cluster.NaturalParam, "compress": cluster.EnumParam("0", "1", "gzip", "lzo", "zstd"),
	"dumpdir": cluster.StringParam, "exclude": cluster.StringParam,
	"exclude-path": cluster.StringListParam, "fleecing": cluster.StringParam, "ionice": {Kind: "integer", Min: new(0), Max: new(8)},
	"job-id": cluster.StringParam, "lockwait": cluster.NaturalParam,
	"mailnotification": cluster.EnumParam("always", "failure"), "mailto": cluster.StringParam,
	"mode": cluster.EnumParam("snapshot", "suspend", "stop"), "node": cluster.StringParam,
	"notes-template": {Kind: "string", Requires: "storage"},
	"notification-mode": {
		Kind: "string", Enum: []string{"auto", "legacy-sendmail", "notification-system"}, Enum93: []string{"none"},
	},
	"pbs-change-detection-mode": cluster.EnumParam("legacy", "data", "metadata"), "performance": cluster.StringParam,
	"pigz": cluster.IntegerParam, "pool": cluster.StringParam,
	"protected": {Kind: "boolean", Requires: "storage"}, "prune-backups": cluster.StringParam, "quiet": cluster.BooleanParam,
	"remove": cluster.BooleanParam, "script": cluster.StringParam,
	"stdexcludes": cluster.BooleanParam, "stdout": cluster.BooleanParam, "stop": cluster.BooleanParam, "stopwait": cluster.NaturalParam,
	"storage": cluster.StringParam, "tmpdir": cluster.StringParam,
	"vmid": {Kind: "string", ListToo: true, Check: checkVMIDs}, "zstd": cluster.IntegerParam,
}

func checkVMIDs(text string) string {
	for _, one := range cluster.SplitList(text) {
		if complaint := cluster.CheckVMID(one); complaint != "" {
			return complaint
		}
	}
	return ""
}

// Methods returns the API methods of this package.
func (s *Backups) Methods() []cluster.Method {
	return append(s.guests.BackupJobMethods(backupParams),
		cluster.Post("/nodes/{node}/vzdump", cluster.Method{Protected: true, Params: backupParams, Handle: s.with(startBackup)}),
		cluster.Get("/nodes/{node}/vzdump/extractconfig", cluster.Method{
			Protected: true, Params: map[string]cluster.Param{"volume": cluster.Required(cluster.StringParam)},
			Handle: s.with(extractConfig), Takes: s.storages.ReadingConfig,
		}),
	)
}

// restore is POST of a guest from a backup.
func (s *Backups) restore(c *cluster.Call, kind cluster.GuestKind) {
	if kind == cluster.QEMU {
		s.with(restoreVM)(c)
		return
	}
	s.with(restoreCT)(c)
}

// backupLockTimeout is how long a job waits for another job on the node.
const backupLockTimeout = 180 * time.Minute

// startBackup is POST vzdump. The task does most checks. If all guests are on other nodes, the call returns OK
// without a task.
// (pve-manager: PVE::API2::VZDump#vzdump)
func startBackup(c *backupCall) {
	if c.Auth != cluster.RootUser && !c.maySetOptions() {
		return
	}
	if c.Has("node") && c.Params["node"] != c.Node.Name {
		c.OK("OK")
		return
	}

	b := c.newBackup()
	rights := c.Rights()
	if c.On("stop") {
		if text := rights.All("/nodes/"+c.Node.Name, "Sys.Modify"); text != "" {
			c.Forbid(text)
			return
		}
		c.ReportAdmission()
		c.interruptBackups()
	}

	if len(b.vmids) == 0 && (c.On("stop") || !c.On("all")) {
		c.OK("OK")
		return
	}
	if text := rights.All("/storage/"+b.store, "Datastore.AllocateSpace"); text != "" {
		c.Forbid(text)
		return
	}

	c.forkBackup(b)
}

// maySetOptions reports whether a caller other than root may set the given options. If not, it answers the call.
func (c *backupCall) maySetOptions() bool {
	errs := map[string]string{}
	for _, k := range []string{"dumpdir", "job-id", "script", "tmpdir"} {
		if c.Has(k) {
			errs[k] = "Only root may set this option."
		}
	}
	if len(errs) > 0 {
		c.FailParams(errs)
		return false
	}

	rights := c.Rights()
	refusal := ""
	if c.Has("bwlimit") || c.Has("ionice") || c.Has("performance") {
		refusal = rights.All("/", "Sys.Modify")
	}
	if c.Has("prune-backups") {
		refusal = cmp.Or(refusal, rights.All("/storage/"+c.backupStore(), "Datastore.Allocate"))
	}
	if refusal != "" {
		c.Forbid(refusal)
		return false
	}
	return true
}

// newBackup returns the job that the call describes. The mode defaults to the node's.
func (c *backupCall) newBackup() *backup {
	b := &backup{s: c.s, auth: c.Auth, params: maps.Clone(c.Params), store: c.backupStore()}
	if mode := c.Node.BackupDefaults["mode"]; mode != "" && !c.Has("mode") {
		b.params["mode"] = mode
	}
	b.vmids, b.elsewhere = c.included()
	return b
}

// interruptBackups interrupts the backups that are running on the node.
func (c *backupCall) interruptBackups() {
	for _, t := range c.s.tasks.LogOf(c.Node).Running() {
		if t.Type == "vzdump" {
			t.Interrupt()
		}
	}
}

// forkBackup starts the job's task, which first waits for the node's backup lock.
func (c *backupCall) forkBackup(b *backup) {
	id := ""
	if len(b.vmids) == 1 {
		id = strconv.Itoa(b.vmids[0])
	}

	c.s.tasks.Fork(c.Call, "vzdump", id, c.s.tasks.StartStage(),
		cluster.Stage{Name: cluster.StageLock, Wait: func(t *cluster.Task, resume func(string)) {
			t.TakeLock(cluster.LockKey{Node: t.Node.Name, Name: "vzdump"}, backupLockTimeout,
				func(string) string { return "can't acquire lock '/var/run/vzdump.lock' - got timeout" }, resume)
		}}, cluster.Instant(cluster.StageJob, 0, b.begin))
}

func (c *backupCall) backupStore() string {
	if c.Has("storage") {
		return c.Params["storage"]
	}
	return "local"
}

// included returns the guests to back up on this node, and those on other nodes. Missing guests count as here and
// fail in the task.
func (c *backupCall) included() (here, elsewhere []int) {
	var all []int
	switch {
	case c.Has("pool"):
		if p := c.Node.Users().Pools[c.Params["pool"]]; p != nil {
			all = slices.Collect(maps.Keys(p.VMs))
		}
	case c.Has("vmid"):
		for _, one := range cluster.SplitList(c.Params["vmid"]) {
			all = append(all, int(cluster.LeadingInt(one)))
		}
	case c.On("all"):
		left := cluster.SplitList(c.Params["exclude"])
		for vmid := range c.s.guests.Guests {
			if !slices.Contains(left, strconv.Itoa(vmid)) {
				all = append(all, vmid)
			}
		}
	}

	slices.Sort(all)
	for _, vmid := range slices.Compact(all) {
		if ref, known := c.Node.Exists(vmid); known && ref.Node != c.Node.Name {
			elsewhere = append(elsewhere, vmid)
			continue
		}
		here = append(here, vmid)
	}
	return here, elsewhere
}

// commandLine returns the command in the first line of the log. The real order of the options is random.
func (b *backup) commandLine(node string) string {
	line := "vzdump " + strings.Join(cluster.SplitList(b.params["vmid"]), " ")
	for _, k := range slices.Sorted(maps.Keys(b.params)) {
		if k != "vmid" && k != "node" {
			line += " --" + k + " " + b.params[k]
		}
	}
	return line + " --node " + node
}

// extractConfig is GET vzdump/extractconfig.
// (pve-manager: PVE::API2::VZDump#extractconfig)
func extractConfig(c *backupCall) {
	volid := c.Params["volume"]
	name, failure := c.s.storages.VolumeNamed(volid)
	switch {
	case failure != "":
		c.Fail(failure)
		return
	case name.Content != "backup":
		c.Fail("unable to use volume " + volid + " - content type needs to be 'backup'")
		return
	}

	if text := c.s.storages.RefuseVolume(c.Call, volid, name, 0); text != "" {
		c.FailTyped(text)
		return
	}
	// Required in addition to any rights on the storage.
	if text := c.Rights().All("/vms/"+strconv.Itoa(name.Owner), "VM.Backup"); text != "" {
		c.FailTyped(text)
		return
	}

	_, v := c.s.storages.Volume(c.Node, volid)
	switch {
	case v == nil:
		c.Fail("volume '" + volid + "' does not exist")
	case v.Archive == nil:
		c.Fail("ERROR: archive contains no configuration file")
	default:
		c.OK(archivedText(v.Archive))
	}
}

// archivedText returns the config in an archive. For a VM it ends with a line for each archived drive.
// (qemu-server: PVE::VZDump::QemuServer#assemble, PVE::QemuConfig#get_backup_volumes)
func archivedText(a *storage.Archive) string {
	var b strings.Builder
	if a.Kind == cluster.LXC {
		cluster.Section(&b, a.Config)
		return b.String()
	}
	config := maps.Clone(a.Config)
	maps.DeleteFunc(config, func(k, _ string) bool { return strings.HasPrefix(k, "unused") || k == "parent" })
	cluster.Section(&b, config)
	for _, x := range drivesIn(a.Kind, config) {
		device := "drive-" + x.key
		if strings.HasPrefix(x.key, "tpmstate") {
			device += "-backup"
		}
		if x.excluded == "" {
			b.WriteString("#qmdump#map:" + x.key + ":" + device + ":" + storage.StorageOf(x.volid) + ":raw:\n")
		}
	}
	return b.String()
}

// AddBackup makes a backup of a guest at once, without a task or an effect.
func (s *Backups) AddBackup(vmid int, store string) (storage.VolumeInfo, error) {
	g, st := s.guests.Guests[vmid], s.storages.Stores[store]
	if g == nil || st == nil || !slices.Contains(st.Content, "backup") {
		return storage.VolumeInfo{}, fmt.Errorf("add backup of guest %d on %s: no such guest, or no storage for backups", vmid, store)
	}

	d := &dump{b: &backup{s: s, store: store, params: map[string]string{"compress": "zstd"}}, vmid: vmid, begun: g.Node.Now()}
	s.guests.keepRegistered(g) // a backup writes its lock
	d.archive = storage.Archive{Kind: g.Kind, Config: maps.Clone(g.Conf.Values)}
	delete(d.archive.Config, "lock")

	for _, x := range drivesIn(g.Kind, d.archive.Config) {
		if _, v := s.storages.Volume(g.Node, x.volid); v != nil && x.excluded == "" {
			d.size += v.Size
		}
	}
	if st.Type == "pbs" {
		d.size = max(d.size, 2) // 1 would mean unfinished
	}

	out := storage.VolumeInfo{
		VolID: d.volid(st), Node: g.Node.Name, VMID: vmid, Size: max(d.size, 1), Content: "backup", Format: d.format(st),
		CTime: d.begun.Unix(), Archive: &d.archive,
	}
	if _, taken := s.storages.Volume(g.Node, out.VolID); taken != nil {
		return storage.VolumeInfo{}, fmt.Errorf("add backup of guest %d: %s already exists: names only differ by the second",
			vmid, out.VolID)
	}
	s.storages.PutVolume(st, g.Node, out)
	return out, nil
}
