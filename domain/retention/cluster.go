package retention

import (
	"cmp"
	"maps"
	"slices"
)

// A Cluster holds everything that decides about retention.
type Cluster struct {
	// Jobs and Storages are by id.
	Jobs, Storages map[string]Settings
	// Nodes has the vzdump.conf of each node; nil if it can't be read. Unless it has a rule, the node's rule is unknown.
	Nodes  map[string]Settings
	Guests map[int]Guest
	// PoolsHidden is set if the guests' pools can't be read. A job for a pool may then include any guest.
	PoolsHidden bool
}

// A Guest is what jobs select guests by, besides the VMID. The zero Guest is a free number, which a guest on any node may get.
type Guest struct{ Node, Pool string }

// A Run is what one job does with one guest's backups.
type Run struct {
	Job string
	// Storage is empty if the job writes to a plain folder, or to a node's default that can't be read.
	Storage string
	Rule    Rule

	place  string // identifies the backups that the rule applies to
	ifPool string // the job only includes the guest if the guest is in this pool, which is unknown
}

// Runs returns the effective retention of a guest: one Run for each job that backs it up, sorted by job.
//
// A disabled storage counts as enabled: hook scripts enable it for each run.
func (c Cluster) Runs(vmid int) []Run {
	var runs []Run
	for _, id := range slices.Sorted(maps.Keys(c.Jobs)) {
		job, node := c.Jobs[id], c.Guests[vmid].Node
		if !job.runs() || !c.selects(job, vmid) {
			continue
		}
		run := c.runOn(job, node)
		if !c.canWrite(run, node) {
			continue
		}
		run.Job = id
		if c.PoolsHidden {
			run.ifPool = job["pool"]
		}
		runs = append(runs, run)
	}
	return runs
}

// selects reports whether a job includes a guest (pve-manager VZDump.pm#get_included_guests).
func (c Cluster) selects(job Settings, vmid int) bool {
	guest := c.Guests[vmid]
	switch {
	case !job.runsOnNode(guest.Node):
		return false
	case job["pool"] != "":
		return c.PoolsHidden || job["pool"] == guest.Pool
	case job["vmid"] != "":
		return slices.Contains(job.vmids("vmid"), vmid)
	case job.on("all") || job.has("exclude"):
		return !slices.Contains(job.vmids("exclude"), vmid)
	}
	return false
}

// runOn fills a job's gaps with the defaults of its storage and of a node.
func (c Cluster) runOn(job Settings, node string) Run {
	defaults, target := c.Nodes[node], job
	if job["storage"] == "" && job["dumpdir"] == "" {
		target = defaults
	}
	run := Run{Storage: target["storage"]}
	switch {
	case run.Storage != "":
		run.place = run.Storage + "\n" + c.Storages[run.Storage].location()
	case target["dumpdir"] != "":
		run.place = "folder " + target["dumpdir"]
	default:
		run.place = "default of " + node
	}
	if cmp.Or(job["remove"], defaults["remove"]) != "0" {
		run.Rule = c.firstRule(node, job, c.Storages[run.Storage])
	}
	return run
}

// firstRule returns the first rule among some settings, or else that of a node.
func (c Cluster) firstRule(node string, settings ...Settings) Rule {
	for _, s := range append(settings, c.Nodes[node]) {
		if s.HasRule() {
			rule, _ := parseRule(s.ruleText()) // it is unknown after an error
			return rule
		}
	}
	return Rule{unknown: "by the vzdump.conf of " + cmp.Or(node, "its node") + ", which can't be read"}
}

// canWrite reports whether a node can use a run's storage. A failed backup prunes nothing.
func (c Cluster) canWrite(run Run, node string) bool {
	storage := c.Storages[run.Storage]
	return run.Storage == "" || (storage.TakesBackups() && storage.isOnNode(node))
}

// mayPrune reports whether a run can push out older backups. A backup server has its own rules, which Proxmox VE doesn't show.
func (c Cluster) mayPrune(run Run) bool {
	return run.Rule.Prunes() || c.Storages[run.Storage]["type"] == "pbs"
}

// tighterRuns returns the runs that may delete backups of a guest which no run deleted before.
func tighterRuns(before, after []Run) []Run {
	return slices.DeleteFunc(after, func(run Run) bool {
		return !run.Rule.Prunes() || slices.ContainsFunc(before, run.isWithin)
	})
}

// isWithin reports whether an older run already deletes everything that r deletes.
func (r Run) isWithin(old Run) bool {
	isCertain := old.ifPool == "" || old.ifPool == r.ifPool
	return isCertain && r.place == old.place && !r.Rule.tighter(old.Rule)
}
