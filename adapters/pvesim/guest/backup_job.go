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

// backup is a job that backs up one or more guests in turn. If one fails, the job continues with the others and
// fails in the end.
// (pve-manager: PVE::VZDump#exec_backup, #exec_backup_task)
type backup struct {
	s                *Backups
	auth             string
	params           map[string]string
	store            string
	vmids, elsewhere []int
	errors           int
}

func (b *backup) begin(t *cluster.Task) string {
	if text := b.s.storages.Usable(b.store, t.Node); text != "" {
		text = "could not activate storage '" + b.store + "': " + text
		if b.s.storages.Stores[b.store] == nil {
			text += " could not get storage information for '" + b.store + "': storage '" + b.store + "' does not exist"
		}
		return text
	}
	if !slices.Contains(b.s.storages.Stores[b.store].Content, "backup") {
		return "could not get storage information for '" + b.store + "': " +
			"can't use storage '" + b.store + "' for backups - wrong content type"
	}

	t.Print("INFO: starting new backup job: " + b.commandLine(t.Node.Name))
	if len(b.elsewhere) > 0 {
		var ids []string
		for _, vmid := range b.elsewhere {
			ids = append(ids, strconv.Itoa(vmid))
		}
		t.Print("INFO: skip external VMs: " + strings.Join(ids, ", "))
	}

	rights := &cluster.Rights{Config: t.Node.Users(), ID: b.auth}
	var plan []cluster.Stage
	for _, vmid := range b.vmids {
		if text := rights.All("/vms/"+strconv.Itoa(vmid), "VM.Backup"); text != "" && b.s.guests.Guests[vmid] != nil {
			if b.params["all"] == "1" {
				continue
			}
			t.Print("ERROR: Backup job failed - " + text)
			return text
		}
		d := &dump{b: b, vmid: vmid}
		plan = append(plan, d.stages()...)
	}

	t.Prepend(append(plan, cluster.Instant(cluster.StageEnd, 0, func(t *cluster.Task) string {
		if b.errors > 0 {
			t.Print("INFO: Backup job finished with errors")
			return "job errors"
		}
		t.Print("INFO: Backup job finished successfully")
		return ""
	}))...)
	return ""
}

// dump is the backup of one guest.
type dump struct {
	b       *backup
	vmid    int
	g       *Guest
	begun   time.Time // node clock
	stopped time.Time
	locked  bool
	restart bool
	archive storage.Archive
	size    int64
	v       *storage.Volume
	failed  string // why the remaining stages are skipped

	unfinished *storage.Volume // on a backup server
}

// stages returns the stages of one guest. After a failure only the last one, the cleanup, still runs.
func (d *dump) stages() []cluster.Stage {
	pace := d.b.s.cluster.Pace
	step := func(name string, takes time.Duration, f func(t *cluster.Task) string) cluster.Stage {
		return cluster.Instant(name, takes, func(t *cluster.Task) string {
			t.Unwind = func(text string) string { return d.unwind(t, text) }
			if d.failed == "" {
				d.failed = f(t)
			}
			return ""
		})
	}
	return []cluster.Stage{
		{Name: cluster.StageMark, Wait: d.mark},
		step(cluster.StageStop, pace.Power, d.stop),
		step(cluster.StageArchive, pace.Volume, d.writeArchive),
		step(cluster.StageStore, 0, d.storeArchive),
		step(cluster.StagePrune, 0, d.prune),
		cluster.Instant(cluster.StageUnlock, pace.Power, func(t *cluster.Task) string {
			t.Unwind = nil
			d.end(t)
			return ""
		}),
	}
}

func (d *dump) mode(running bool) string {
	mode := d.b.params["mode"]
	switch {
	case !running:
		return "stop"
	case mode == "":
		return "snapshot"
	}
	return mode
}

// mark writes the config's own lock under the config's flock, so it waits for a running destroy or restore.
func (d *dump) mark(t *cluster.Task, resume func(string)) {
	t.Unwind = func(text string) string { return d.unwind(t, text) }
	d.failed = d.findGuest(t)
	if d.failed != "" {
		resume("")
		return
	}
	key := ConfigLock(t.Node, d.g.Kind, d.vmid)
	t.TakeLock(key, cluster.LockTimeout, cluster.LockFailure(flockPath(d.g.Kind, d.vmid)), func(failure string) {
		if failure == "" {
			failure = d.lock(t)
			t.Unlock()
		}
		d.failed = failure
		resume("")
	})
}

func (d *dump) findGuest(t *cluster.Task) string {
	s := d.b.s
	d.begun = t.Node.Now()
	ref, known := t.Node.Exists(d.vmid)
	if !known {
		return "unable to find VM '" + strconv.Itoa(d.vmid) + "'"
	}
	d.g = s.guests.GuestOn(t.Node, ref.Kind, d.vmid)
	if d.g == nil {
		return noConfig(ref.Kind, t.Node.Name, d.vmid)
	}
	if d.b.params["mode"] == "stop" && s.guests.HA[d.vmid] == "started" {
		return "Cannot execute a backup with stop mode on a HA managed and enabled Service. Use snapshot mode or disable the Service."
	}
	t.Print("INFO: Starting Backup of VM " + strconv.Itoa(d.vmid) + " (" + string(d.g.Kind) + ")")
	t.Print("INFO: Backup started at " + stamp(d.begun))
	status := "stopped"
	if d.g.Running {
		status = "running"
	}
	t.Print("INFO: status = " + status)
	return d.checkLimit(t)
}

// retention returns the retention options of the request, the storage or the node; empty if they keep all backups.
func (d *dump) retention(t *cluster.Task) string {
	keep := cmp.Or(d.b.params["prune-backups"], d.b.s.storages.Stores[d.b.store].PruneBackups, t.Node.BackupDefaults["prune-backups"])
	if strings.Contains(keep, "keep-all=1") {
		return ""
	}
	return keep
}

// checkLimit refuses a backup that may not prune, once the guest has as many as the retention keeps. Protected ones don't count.
// (pve-manager: PVE::VZDump#exec_backup_task)
func (d *dump) checkLimit(t *cluster.Task) string {
	st := d.b.s.storages.Stores[d.b.store]
	if st == nil || d.b.params["remove"] != "0" || d.b.params["protected"] == "1" {
		return ""
	}
	var limit, count int
	for _, option := range cluster.SplitList(d.retention(t)) {
		_, number, _ := strings.Cut(option, "=")
		limit += int(cluster.LeadingInt(number))
	}
	for _, v := range st.VolumesOn(t.Node, d.vmid) {
		if v.Content == "backup" && !v.Protected {
			count++
		}
	}
	if limit == 0 || count < limit {
		return ""
	}
	return fmt.Sprintf("There is a max backup limit of %d enforced by the target storage or the vzdump parameters. "+
		"Either increase the limit or delete old backups.", limit)
}

// lock writes "lock: backup" into the config, unless the guest already has a lock.
func (d *dump) lock(t *cluster.Task) string {
	s := d.b.s
	if s.guests.Guests[d.vmid] != d.g {
		return noConfig(d.g.Kind, t.Node.Name, d.vmid)
	}
	if text := cmp.Or(d.g.Locked(), unwritable(t.Node, d.g.Kind, d.vmid, t.PID)); text != "" {
		return text
	}
	d.g.Conf.Values["lock"] = "backup"
	s.guests.NoteWrite(d.g)
	d.archive = storage.Archive{Kind: d.g.Kind, Config: maps.Clone(d.g.Conf.Values)}
	delete(d.archive.Config, "lock")
	d.locked = true
	return ""
}

func (d *dump) stop(t *cluster.Task) string {
	mode := d.mode(d.g.Running)
	t.Print("INFO: backup mode: " + mode)
	if v := d.b.params["bwlimit"]; v != "" && v != "0" {
		t.Print("INFO: bandwidth limit: " + v + " KiB/s")
	}
	ionice := "7"
	if v := d.b.params["ionice"]; v != "" {
		ionice = v
	}
	t.Print("INFO: ionice priority: " + ionice)

	name := "VM"
	if d.g.Kind == cluster.LXC {
		name = "CT"
	}
	t.Print("INFO: " + name + " Name: " + d.g.Title())

	for _, x := range drivesIn(d.g.Kind, d.archive.Config) {
		switch {
		case d.g.Kind == cluster.LXC && x.excluded != "":
			t.Print("INFO: excluding " + x.kind + " mount point " + x.key + " ('" + x.at + "') from backup (" + x.excluded + ")")
		case d.g.Kind == cluster.LXC:
			t.Print("INFO: including mount point " + x.key + " ('" + x.at + "') in backup")
		case x.excluded != "":
			t.Print("INFO: exclude disk '" + x.key + "' '" + x.volid + "' (" + x.excluded + ")")
		default:
			t.Print("INFO: include disk '" + x.key + "' '" + x.volid + "' " + cluster.Option(d.archive.Config[x.key], "size"))
		}

		if x.excluded != "" {
			continue
		}
		_, v := d.b.s.storages.Volume(t.Node, x.volid)
		if v == nil {
			return "volume '" + x.volid + "' does not exist"
		}
		d.size += v.Size
	}

	if mode != "stop" || !d.g.Running {
		return ""
	}
	t.Print("INFO: stopping virtual guest")
	d.stopped = t.Node.Now()
	d.restart = true
	d.b.s.guests.StopGuest(t, d.g)
	return ""
}

// freeFleecingImage ends the backup of a running machine with fleecing, even if that has failed. The image itself isn't simulated.
// (qemu-server: PVE::VZDump::QemuServer#cleanup)
func (d *dump) freeFleecingImage(t *cluster.Task) {
	fleecing := cmp.Or(d.b.params["fleecing"], t.Node.BackupDefaults["fleecing"])
	isRunningMachine := d.locked && d.g.Kind == cluster.QEMU && d.g.Running
	if isRunningMachine && cluster.Option(fleecing, "enabled") == "1" {
		storages := d.b.s.storages
		storages.WipeFreed(t, storages.Stores[cluster.Option(fleecing, "storage")], "vm-"+strconv.Itoa(d.vmid)+"-fleece-0")
	}
}

// writeArchive writes the data to a temporary file, which no list shows. A backup server lists its unfinished snapshot
// with size 1 (pve-storage: PVE::Storage::PBSPlugin#list_volumes).
func (d *dump) writeArchive(t *cluster.Task) string {
	st := d.b.s.storages.Stores[d.b.store]
	volid := d.volid(st)
	if st.Type == "pbs" {
		t.Print("INFO: creating Proxmox Backup Server archive '" + strings.TrimPrefix(volid, st.ID+":backup/") + "'")
		d.b.s.storages.PutVolume(st, t.Node, storage.VolumeInfo{
			VolID: volid, VMID: d.vmid, Size: 1, Content: "backup", Format: d.format(st), CTime: d.begun.Unix(), Archive: &d.archive,
		})
		_, d.unfinished = d.b.s.storages.Volume(t.Node, volid)
		return ""
	}
	t.Print("INFO: creating vzdump archive '" + st.FilePath(volid) + "'")
	t.Print(fmt.Sprintf("INFO: Total bytes written: %d (%dMiB, 300MiB/s)", d.size, d.size>>20))
	return ""
}

// storeArchive renames the archive. The backup exists from now on.
func (d *dump) storeArchive(t *cluster.Task) string {
	s := d.b.s
	if text := s.storages.Usable(d.b.store, t.Node); text != "" {
		return text
	}

	st := s.storages.Stores[d.b.store]
	volid := d.volid(st)
	if st.Type != "pbs" {
		t.Print(fmt.Sprintf("INFO: archive file size: %dMB", d.size>>20))
	}

	v := storage.VolumeInfo{
		VolID: volid, VMID: d.vmid, Size: max(d.size, 2), Content: "backup",
		Format: d.format(st), CTime: d.begun.Unix(), Archive: &d.archive,
		Notes: d.notes(t), Protected: d.b.params["protected"] == "1",
	}
	if v.Protected {
		t.Print("INFO: marking backup as protected")
	}

	d.unfinished = nil
	s.storages.PutVolume(st, t.Node, v)
	_, d.v = s.storages.Volume(t.Node, volid)
	s.tasks.Record(t, cluster.Effect{
		Kind: cluster.BackupCreated, VMID: d.vmid, Instance: d.g.Instance, Name: d.g.Title(), UUID: d.g.UUID(), Volume: volid,
	})
	return ""
}

func (d *dump) notes(t *cluster.Task) string {
	template := d.b.params["notes-template"]
	if template == "" {
		return ""
	}
	t.Print("INFO: adding notes to backup")
	if uid, _ := d.g.Registration(); uid != "" {
		template = strings.ReplaceAll(template, "{{uid}}", uid)
	}
	return strings.NewReplacer("{{guestname}}", d.g.Title(), "{{node}}", t.Node.Name, "{{vmid}}", strconv.Itoa(d.vmid), "{{cluster}}",
		d.b.s.cluster.Name, `\n`, "\n", `\\`, `\`).Replace(template)
}

func (d *dump) format(st *storage.Storage) string {
	switch {
	case st.Type == "pbs" && d.archive.Kind == cluster.LXC:
		return "pbs-ct"
	case st.Type == "pbs":
		return "pbs-vm"
	}
	ext := "vma"
	if d.archive.Kind == cluster.LXC {
		ext = "tar"
	}
	switch d.b.params["compress"] {
	case "zstd":
		return ext + ".zst"
	case "gzip":
		return ext + ".gz"
	case "lzo", "1":
		return ext + ".lzo"
	}
	return ext
}

func (d *dump) volid(st *storage.Storage) string {
	at := d.begun.UTC()
	if st.Type == "pbs" {
		return fmt.Sprintf("%s:backup/%s/%d/%s", st.ID, strings.TrimPrefix(d.format(st), "pbs-"), d.vmid, at.Format("2006-01-02T15:04:05Z"))
	}
	return fmt.Sprintf("%s:backup/vzdump-%s-%d-%s.%s", st.ID, d.archive.Kind, d.vmid, at.Format("2006_01_02-15_04_05"), d.format(st))
}

// prune removes older backups of the guest according to the retention options of the request, the storage or the node.
func (d *dump) prune(t *cluster.Task) string {
	keep := d.retention(t)
	if d.b.params["remove"] == "0" || keep == "" {
		return ""
	}
	t.Print("INFO: prune older backups with retention: " + strings.Join(cluster.SplitList(keep), ", "))
	removed := d.b.s.storages.PruneBackups(t, d.b.store, keep, d.vmid)
	for _, volid := range removed {
		t.Print("INFO: removing backup '" + volid + "'")
	}
	t.Print(fmt.Sprintf("INFO: pruned %d backup(s)", len(removed)))
	return ""
}

// end removes the lock and restarts a guest that was stopped, even after a failure.
func (d *dump) end(t *cluster.Task) {
	s := d.b.s
	if d.unfinished != nil {
		d.unfinished.Drop()
	}

	d.freeFleecingImage(t)

	there := d.g != nil && s.guests.Guests[d.vmid] == d.g
	holdsLock := d.locked && there && d.g.Conf.Values["lock"] == "backup"
	if holdsLock && t.Node.Quorate {
		delete(d.g.Conf.Values, "lock")
		s.guests.NoteStatus(d.g)
	}
	if d.restart && there && !d.g.Running {
		t.Print("INFO: restarting vm")
		s.guests.StartGuest(t, d.g)
		t.Print("INFO: guest is online again after " + seconds(t.Node.Now().Sub(d.stopped)) + " seconds")
	}

	if d.failed != "" {
		d.b.errors++
		t.Print("ERROR: Backup of VM " + strconv.Itoa(d.vmid) + " failed - " + d.failed)
		t.Print("INFO: Failed at " + stamp(t.Node.Now()))
		return
	}

	took := int(t.Node.Now().Sub(d.begun).Seconds())
	t.Print(fmt.Sprintf("INFO: Finished Backup of VM %d (%02d:%02d:%02d)", d.vmid, took/3600, took/60%60, took%60))
	t.Print("INFO: Backup finished at " + stamp(t.Node.Now()))
}

// unwind ends a job that was stopped or has failed between two stages.
func (d *dump) unwind(t *cluster.Task, text string) string {
	if text == "received interrupt" {
		text = "interrupted by signal"
	}
	d.failed = text
	d.end(t)
	if text == "interrupted by signal" {
		t.Print("ERROR: Backup job failed - " + text)
		return text
	}
	t.Print("INFO: Backup job finished with errors")
	return "job errors"
}

func stamp(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05") }

func seconds(d time.Duration) string {
	if d < time.Second {
		return "<1"
	}
	return strconv.Itoa(int(d.Seconds()))
}
