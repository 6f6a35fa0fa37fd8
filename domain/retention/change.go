package retention

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A Change is a call that adds or changes a backup job or a storage, or adds guests to a pool, with the cluster before and after it.
type Change struct {
	before, after Cluster
	isJob, isPool bool
	id            string
	// Old and New are the settings of the job or storage. Old is nil if the call adds it.
	Old, New Settings
	// SetsRule is true if the call has a rule, even an unchanged one.
	SetsRule bool
}

// Apply returns what a POST or PUT of /cluster/backup, /storage or /pools changes. The error says that the call's rule is invalid.
func (c Cluster) Apply(path string, form map[string][]string) (Change, error) {
	params := settingsIn(form)
	if rest, isPool := strings.CutPrefix(path, "/pools"); isPool {
		return c.Join(cmp.Or(strings.TrimPrefix(rest, "/"), params["poolid"]), params["vms"]), nil
	}

	if _, err := parseRule(params.ruleText()); err != nil {
		return Change{}, err
	}

	ch := Change{before: c, after: c, SetsRule: params.HasRule()}
	if rest, isJob := strings.CutPrefix(path, "/cluster/backup"); isJob {
		ch.isJob, ch.id = true, strings.TrimPrefix(rest, "/") // empty for a new job
		ch.Old = c.Jobs[ch.id]
		ch.New = updateJob(ch.Old, params)
		ch.after.Jobs = with(c.Jobs, ch.id, ch.New)
		return ch, nil
	}

	ch.id = cmp.Or(strings.TrimPrefix(strings.TrimPrefix(path, "/storage"), "/"), params["storage"])
	ch.Old = c.Storages[ch.id]
	ch.New = update(ch.Old, params)
	takesBackupsByDefault := ch.New["type"] == "pbs" || ch.New["type"] == "cephfs"
	if ch.New["content"] == "" && takesBackupsByDefault {
		ch.New["content"] = "backup"
	}
	ch.after.Storages = with(c.Storages, ch.id, ch.New)
	return ch, nil
}

// Join returns what adding a list of guests to a pool changes. Only AddedGuests, WeekShifts and TighterFor apply to it.
func (c Cluster) Join(pool, vmids string) Change {
	c.PoolsHidden = false // a guest whose pool can't be read then counts as new in this one
	ch := Change{before: c, after: c, isPool: true}
	ch.after.Guests = make(map[int]Guest, len(c.Guests))
	maps.Copy(ch.after.Guests, c.Guests)
	for _, vmid := range (Settings{"vms": vmids}).vmids("vms") {
		ch.after.Guests[vmid] = Guest{Node: c.Guests[vmid].Node, Pool: pool}
	}
	return ch
}

func with(all map[string]Settings, id string, s Settings) map[string]Settings {
	changed := make(map[string]Settings, len(all)+1)
	maps.Copy(changed, all)
	changed[id] = s
	return changed
}

// update returns settings after a call.
func update(old, params Settings) Settings {
	now := make(Settings)
	maps.Copy(now, old)
	for _, name := range params.list("delete") {
		delete(now, name)
	}
	maps.Copy(now, params)
	return now
}

// updateJob returns a job after a call. One way to select guests replaces the others (pve-manager API2/Backup.pm#update_job).
func updateJob(old, params Settings) Settings {
	job := update(old, params)
	if params.has("maxfiles") && !params.has("prune-backups") {
		delete(job, "prune-backups") // Proxmox VE 8 turns the call's maxfiles into it
	}
	if job["schedule"] != old["schedule"] || params.has("starttime") {
		job["next-run"] = "unknown"
	}

	if old == nil {
		return job
	}

	// The host reads exclude without pool as all=1, even if the job has a pool (VZDump.pm#verify_vzdump_parameters).
	excludesOnly := params.has("exclude") && !params.on("pool")
	var dropped []string
	switch {
	case params.has("vmid"):
		dropped = []string{"all", "exclude", "pool"}
	case params.on("all") || excludesOnly:
		job["all"], dropped = "1", []string{"vmid", "pool"}
	case job["pool"] != "":
		dropped = []string{"vmid", "all", "exclude"}
	}
	for _, name := range dropped {
		delete(job, name)
	}
	return job
}

// Tightens reports whether the job or storage itself will keep fewer backups, or will prune other ones. That also affects
// future guests and backups, so the present ones can't prove it harmless.
func (ch Change) Tightens() bool {
	if ch.isJob {
		return slices.ContainsFunc(ch.nodes(), ch.tightensJobOn)
	}
	if ch.repoints() || slices.ContainsFunc(ch.nodes(), ch.tightensStorageOn) {
		return true
	}
	// Jobs begin to prune there if the storage gets backups as content, or another node. Its backups can't be listed before that.
	return len(ch.AddedGuests()) > 0
}

// nodes returns the nodes that the job or storage is for after the change.
func (ch Change) nodes() []string {
	if named := append(ch.New.list("node"), ch.New.list("nodes")...); len(named) > 0 {
		return named
	}
	return slices.Collect(maps.Keys(ch.after.Nodes))
}

func (ch Change) tightensJobOn(node string) bool {
	run := ch.after.runOn(ch.New, node)
	if !run.Rule.Prunes() || !ch.after.Storages[run.Storage].isOnNode(node) {
		return false
	}
	return ch.Old == nil || ch.SwitchesOn() || !run.isWithin(ch.before.runOn(ch.Old, node))
}

// tightensStorageOn compares the storage's rules, which also apply to backups that no job makes.
func (ch Change) tightensStorageOn(node string) bool {
	if ch.Old == nil {
		return ch.New.HasRule() && ch.after.firstRule(node, ch.New).Prunes() // its folder may already hold backups
	}
	return ch.after.firstRule(node, ch.New).tighter(ch.before.firstRule(node, ch.Old))
}

// repoints reports whether the change points a storage at other backups.
func (ch Change) repoints() bool {
	rule, _ := parseRule(ch.New.ruleText()) // it applies as soon as the storage takes backups again
	isForBackups := ch.Old.TakesBackups() || ch.New.TakesBackups() || rule.Prunes()
	return ch.Old != nil && isForBackups && ch.Old.location() != ch.New.location()
}

// MovesContent reports whether a storage gets a new entry in content-dirs. That folder may hold disks or backups, which an upload
// would then replace.
func (ch Change) MovesContent() bool {
	old := ch.Old.list("content-dirs")
	return slices.ContainsFunc(ch.New.list("content-dirs"), func(entry string) bool { return !slices.Contains(old, entry) })
}

// SwitchesOn reports whether the change makes an existing job run again.
func (ch Change) SwitchesOn() bool { return ch.Old != nil && !ch.Old.runs() && ch.New.runs() }

// Enables reports whether the change enables a disabled storage for backups.
func (ch Change) Enables() bool {
	return ch.Old.on("disable") && !ch.New.on("disable") && ch.New.TakesBackups()
}

// PruningJobs returns the jobs that may push out backups of some guests on the changed storage, sorted.
func (ch Change) PruningJobs(vmids []int) (jobs []string) {
	for _, vmid := range vmids {
		for _, run := range ch.after.Runs(vmid) {
			if cmp.Or(run.Storage, ch.id) == ch.id && ch.after.mayPrune(run) {
				jobs = append(jobs, run.Job)
			}
		}
	}
	slices.Sort(jobs)
	return slices.Compact(jobs)
}

// MayStopOn returns a node whose vzdump.conf makes a job without a mode stop its guests, or can't be read; "" if there is none.
func (ch Change) MayStopOn(job Settings) string {
	if job == nil || job["mode"] != "" {
		return ""
	}
	for _, node := range slices.Sorted(maps.Keys(ch.after.Nodes)) {
		if defaults := ch.after.Nodes[node]; job.runsOnNode(node) && (defaults == nil || defaults["mode"] == "stop") {
			return node
		}
	}
	return ""
}

// AddedGuests returns by storage the guests whose backups a job will prune there, and none did as much before.
func (ch Change) AddedGuests() map[string][]int {
	added := make(map[string][]int)
	for _, vmid := range ch.vmids() {
		for _, run := range tighterRuns(ch.before.Runs(vmid), ch.after.Runs(vmid)) {
			added[run.Storage] = append(added[run.Storage], vmid)
		}
	}
	return added
}

// SelectsMore reports whether a job will include a guest that it didn't, now or in future.
func (ch Change) SelectsMore() bool {
	const futureGuest = -1
	isAdded := func(vmid int) bool { return ch.after.selects(ch.New, vmid) && !ch.before.selects(ch.Old, vmid) }
	otherPool := ch.New["pool"] != "" && ch.New["pool"] != ch.Old["pool"]
	moreNodes := ch.Old["node"] != "" && ch.New["node"] != ch.Old["node"]
	return otherPool || moreNodes || slices.ContainsFunc(append(ch.vmids(), futureGuest), isAdded)
}

// vmids returns the guests' numbers, and the free ones that the job names. Those may have the backups of earlier guests.
func (ch Change) vmids() []int {
	all := slices.Concat(slices.Collect(maps.Keys(ch.after.Guests)), ch.New.vmids("vmid"), ch.Old.vmids("exclude"))
	slices.Sort(all)
	return slices.Compact(all)
}

// TighterFor returns the storages on which the change tightens a guest's own retention. Where no job backs the guest up, that is
// the storage's rule. An empty name stands for a place whose backups can't be listed.
func (ch Change) TighterFor(vmid int) (storages []string) {
	after := ch.after.Runs(vmid)
	isInJob := slices.ContainsFunc(after, func(run Run) bool { return run.Storage == ch.id })
	isStorage := !ch.isJob && !ch.isPool
	if isStorage && !isInJob && ch.tightensStorageOn(ch.before.Guests[vmid].Node) {
		storages = append(storages, ch.id)
	}
	for _, run := range tighterRuns(ch.before.Runs(vmid), after) {
		storages = append(storages, run.Storage)
	}
	for _, shift := range ch.weekShiftsOf(vmid) {
		storages = append(storages, shift.Storage)
	}
	slices.Sort(storages)
	return slices.Compact(storages)
}
