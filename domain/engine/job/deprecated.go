package job

import "time"

// Recheck is [Job.Recheck] on a copy of the job.
//
// Deprecated: Use [Job.Recheck].
func Recheck(j Job, now func() time.Time, read func(Command) Result) (nodeTime int64, _ error) {
	return j.Recheck(now, read)
}
