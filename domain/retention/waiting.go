package retention

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Proxmox VE only prunes the backups of a guest that it backs up, so those of a destroyed guest stay. A guest that waits is still
// backed up every night, and its new backups push out the ones that people count on.

// ActiveJobs returns an item for each job that goes on backing up a guest while it waits. If the job prunes backups that the plan
// lists as remaining, the item's note says so, and names one step that stops it.
//
// With staysInJobs, the guest must not leave its jobs, so that step is to protect the backups.
func (c Cluster) ActiveJobs(plan op.Plan, staysInJobs bool) []op.PlanItem {
	return c.activeJobs(plan, staysInJobs, "To stop that")
}

// ActiveJobsInBin is ActiveJobs for a guest in the recycle bin, whose earlier backups are pinned.
func (c Cluster) ActiveJobsInBin(plan op.Plan, staysInJobs bool) []op.PlanItem {
	return c.activeJobs(plan, staysInJobs, "Meanwhile writ protects those from before the removal. If writ bin says that it can't")
}

func (c Cluster) activeJobs(plan op.Plan, staysInJobs bool, beforeStep string) []op.PlanItem {
	vmid := plan.Target.Guest.VMID
	var items []op.PlanItem
	for _, run := range c.Runs(vmid) {
		item := op.PlanItem{Kind: op.PlanActiveJob, Name: run.Job}
		if c.mayPrune(run) && mayHaveBackups(plan, run.Storage) {
			item.Note = fmt.Sprintf("%s. %s, %s", run.warning(), beforeStep, c.stepToStop(run, vmid, staysInJobs))
		}
		items = append(items, item)
	}
	return items
}

func mayHaveBackups(plan op.Plan, storage string) bool {
	isThere := func(i op.PlanItem) bool {
		isBackup := i.Kind == op.PlanBackup || i.Kind == op.PlanOtherBackup
		return isBackup && strings.HasPrefix(i.Name, storage+":")
	}
	return storage == "" || slices.ContainsFunc(plan.Remains, isThere) || slices.ContainsFunc(plan.Unknown, op.PlanGap.AboutBackups)
}

func (r Run) warning() string {
	condition, where := "", ""
	if r.ifPool != "" {
		condition = ", if the guest is in pool " + r.ifPool
	}
	if r.Storage != "" {
		where = " on storage " + r.Storage
	}
	if !r.Rule.Prunes() {
		return fmt.Sprintf("Backup job %s goes on while the guest waits, so the backup server may prune its older backups%s%s",
			r.Job, where, condition)
	}
	return fmt.Sprintf("Backup job %s goes on while the guest waits, and prunes its older backups%s (%s)%s",
		r.Job, where, r.Rule, condition)
}

// stepToStop returns a step that the gateway lets pass, and that doesn't strand the guest.
func (c Cluster) stepToStop(run Run, vmid int, staysInJobs bool) string {
	const where = " in Proxmox VE (Datacenter > Backup)"
	job := c.Jobs[run.Job]
	isOther := func(listed int) bool { return listed != vmid }
	switch {
	case staysInJobs, job["pool"] != "": // permissions and rules of the policy can depend on the pool
		return "protect the backups that you need in Proxmox VE (the guest's Backup tab > Change Protection)"
	case job["vmid"] == "":
		return fmt.Sprintf("exclude guest %d from that job%s", vmid, where)
	case slices.ContainsFunc(job.vmids("vmid"), isOther):
		return fmt.Sprintf("take guest %d out of that job%s", vmid, where)
	}
	return "disable that job" + where // the host refuses a job without guests
}

// Uncovered returns the active jobs of a guest's plans that no longer back it up, sorted.
func (c Cluster) Uncovered(vmid int, active []op.PlanItem) (jobs []string) {
	runs := c.Runs(vmid)
	for _, item := range active {
		if !slices.ContainsFunc(runs, func(run Run) bool { return run.Job == item.Name }) {
			jobs = append(jobs, item.Name)
		}
	}
	slices.Sort(jobs)
	return slices.Compact(jobs)
}
