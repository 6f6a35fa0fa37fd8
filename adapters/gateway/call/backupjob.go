package call

import (
	"cmp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// changesJob judges a new or changed backup job. It needs approval if the job may delete backups that were kept so far.
//
// Jobs have no digest, so a change by others between the look and the call is overwritten.
// A guest that migrates to the job's node, or is created under a number with older backups, doesn't count as a change of the job.
func changesJob(m matched) Verdict {
	return m.dependsOnRetention(func(h Host, change retention.Change) Verdict {
		stops := func(job retention.Settings) op.Obstacle {
			if node := change.MayStopOn(job); node != "" {
				return cmp.Or(stopsGuests(job), op.Because("mode: missing, and the default of node "+node+" may stop guests: use mode=snapshot"))
			}
			return stopsGuests(job)
		}
		why := stops(change.New)
		switch {
		case why.Exists() && (why != stops(change.Old) || change.SelectsMore()):
			return refuse("%s", why)
		case why.Exists() && change.SwitchesOn(), change.Tightens():
			return m.hostCall()
		}
		return m.judgeAddedGuests(h, change)
	})
}

// changesPool judges a change of a pool's members. Guests that join a pool also join its backup jobs.
func changesPool(m matched) Verdict {
	if !m.Params.Has("vms") || slices.Equal(m.Params["delete"], []string{"1"}) {
		return Verdict{Kind: Passes}
	}
	pool := cmp.Or(m.named["poolid"], m.Params.Get("poolid"))
	return m.depends(func(h Host) (Verdict, error) {
		cluster, err := h.RetentionOfPool(pool)
		if err != nil {
			return Verdict{}, err
		}
		return m.judgeAddedGuests(h, cluster.Join(pool, strings.Join(m.Params["vms"], ","))), nil
	})
}

// judgeAddedGuests lets guests join a job that prunes only if they provably have no backups on its storage.
func (m matched) judgeAddedGuests(h Host, change retention.Change) Verdict {
	for storage, vmids := range change.AddedGuests() {
		if !h.HasNoBackups(storage, vmids) {
			return m.hostCall()
		}
	}
	if losesToWeeks(h, change) {
		return m.hostCall()
	}
	return Verdict{Kind: Passes}
}

// stopsGuests returns the objection to a backup that stops guests or other backups.
func stopsGuests(backup map[string]string) op.Obstacle {
	switch mode, stop := backup["mode"], backup["stop"]; {
	case stop != "" && stop != "0":
		return op.Because("stop: it cancels running backups: leave it out")
	case mode != "" && mode != "snapshot" && mode != "suspend":
		return op.Because("mode=" + clip(mode) + " stops the guest: use mode=snapshot")
	}
	return op.Obstacle{}
}
