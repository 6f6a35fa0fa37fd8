package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// A backupJob is a section of jobs.cfg. The simulator never runs it.
type backupJob map[string]string

// BackupJobMethods returns the methods for backup jobs. options are the parameters of a backup.
// (pve-manager: PVE::API2::Backup)
func (s *Guests) BackupJobMethods(options map[string]cluster.Param) []cluster.Method {
	create := maps.Clone(options)
	delete(create, "stdout")
	maps.Copy(create, map[string]cluster.Param{
		"schedule": cluster.StringParam, "enabled": cluster.BooleanParam,
		"repeat-missed": cluster.BooleanParam, "comment": cluster.StringParam,
	})
	update := maps.Clone(create)
	create["id"] = cluster.StringParam
	update["delete"] = cluster.StringListParam
	const jobsPath, jobPath = "/cluster/backup", "/cluster/backup/{id}"
	audit, modify := cluster.OnRoot("Sys.Audit"), cluster.OnRoot("Sys.Modify")
	return []cluster.Method{
		cluster.Get("/cluster/backup-info/not-backed-up", cluster.Method{Protected: true, Perm: audit, Handle: s.with(listNotBackedUp)}),
		cluster.Get(jobsPath, cluster.Method{Perm: audit, Handle: s.with(listBackupJobs)}),
		cluster.Post(jobsPath, cluster.Method{Protected: true, Perm: modify, Params: create, Handle: s.with(createBackupJob)}),
		cluster.Get(jobPath, cluster.Method{Perm: audit, Handle: s.with(readBackupJob)}),
		cluster.Put(jobPath, cluster.Method{Protected: true, Perm: modify, Params: update, Handle: s.with(updateBackupJob)}),
	}
}

func (s *Guests) backupJob(id string) backupJob {
	if i := slices.IndexFunc(s.backupJobs, func(j backupJob) bool { return j["id"] == id }); i >= 0 {
		return s.backupJobs[i]
	}
	return nil
}

// show returns a job as the API shows it, with numbers for switches and objects for options that have parts.
func (j backupJob) show() map[string]any {
	out := map[string]any{"type": "vzdump"}
	for name, value := range j {
		switch name {
		case "enabled", "all", "remove", "stop", "repeat-missed":
			out[name] = cluster.Flag(value == "1")
		case "prune-backups", "fleecing", "performance":
			parts := map[string]string{}
			for part := range strings.SplitSeq(value, ",") {
				key, text, _ := strings.Cut(part, "=")
				parts[key] = text
			}
			out[name] = parts
		default:
			out[name] = value
		}
	}
	return out
}

func listBackupJobs(c *call) {
	out := []map[string]any{}
	for _, j := range c.s.backupJobs {
		out = append(out, j.show())
	}
	c.OK(out)
}

func readBackupJob(c *call) {
	if j := c.s.backupJob(c.Params["id"]); j != nil {
		c.OK(j.show())
		return
	}
	c.FailParam("id", "No such job '"+c.Params["id"]+"'")
}

func (j backupJob) selectsNothing() bool {
	return j["vmid"]+j["pool"]+j["exclude"] == "" && j["all"] != "1"
}

func createBackupJob(c *call) {
	j := backupJob{"id": c.s.cluster.Random.UUID(), "enabled": "1"}
	maps.Copy(j, c.Params)
	switch {
	case c.s.backupJob(j["id"]) != nil:
		c.Fail("Job '" + j["id"] + "' already exists")
	case j["schedule"] == "":
		c.FailParam("schedule", "neither 'starttime' nor 'schedule' were set")
	case j.selectsNothing():
		c.FailParam("vmid", "property is missing")
	default:
		c.s.backupJobs = append(c.s.backupJobs, j)
		c.OK(nil)
	}
}

func updateBackupJob(c *call) {
	stored := c.s.backupJob(c.Params["id"])
	if stored == nil {
		c.Fail("no such vzdump job")
		return
	}

	j := maps.Clone(stored)
	drop := func(names ...string) {
		maps.DeleteFunc(j, func(name, _ string) bool { return slices.Contains(names, name) })
	}
	drop(cluster.SplitList(c.Params["delete"])...)
	maps.Copy(j, c.Params)
	drop("delete")

	if _, excludes := j["exclude"]; excludes && j["pool"] == "" {
		j["all"] = "1"
	}
	switch {
	case c.Has("vmid"):
		drop("all", "exclude", "pool")
	case c.On("all"), c.Has("exclude") && c.Params["pool"] == "":
		j["all"] = "1"
		drop("vmid", "pool")
	case j["pool"] != "":
		drop("vmid", "all", "exclude")
	}

	if j.selectsNothing() {
		c.FailParam("vmid", "property is missing")
		return
	}

	clear(stored)
	maps.Copy(stored, j)
	c.OK(nil)
}

// dropFromBackupJobs removes a guest from all jobs, and deletes the jobs that become empty. (pve-manager:
// PVE::VZDump::Plugin#remove_vmid_from_backup_jobs)
func (s *Guests) dropFromBackupJobs(vmid int) {
	s.backupJobs = slices.DeleteFunc(s.backupJobs, func(j backupJob) bool {
		vmids := cluster.SplitList(j["vmid"])
		i := slices.Index(vmids, strconv.Itoa(vmid))
		if i < 0 {
			return false
		}
		j["vmid"] = strings.Join(slices.Delete(vmids, i, i+1), ",")
		return j["vmid"] == ""
	})
}

// listNotBackedUp lists the guests without a backup job.
func listNotBackedUp(c *call) {
	out := []map[string]any{}
	for _, vmid := range slices.Sorted(maps.Keys(c.s.Guests)) {
		selectsGuest := func(j backupJob) bool {
			listedIn := func(key string) bool { return slices.Contains(cluster.SplitList(j[key]), strconv.Itoa(vmid)) }
			byAll := j["all"] == "1" && !listedIn("exclude")
			byPool := j["pool"] != "" && j["pool"] == c.Node.Users().PoolOf[vmid]
			return listedIn("vmid") || byAll || byPool
		}
		if slices.ContainsFunc(c.s.backupJobs, selectsGuest) {
			continue
		}
		g := c.s.Guests[vmid]
		row := map[string]any{"vmid": vmid, "type": g.Kind}
		if name := g.Conf.Values["name"] + g.Conf.Values["hostname"]; name != "" {
			row["name"] = name
		}
		out = append(out, row)
	}
	c.OK(out)
}

// AddBackupJob makes a job for these guests.
func (s *Guests) AddBackupJob(vmids ...int) (id string) {
	var list []string
	for _, vmid := range vmids {
		list = append(list, strconv.Itoa(vmid))
	}
	id = "backup-" + strconv.Itoa(len(s.backupJobs)+1)
	s.backupJobs = append(s.backupJobs,
		backupJob{"id": id, "enabled": "1", "schedule": "21:00", "storage": "local", "mode": "snapshot", "vmid": strings.Join(list, ",")})
	return id
}
