package call

import (
	"cmp"
	"fmt"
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

		v := m.judgeAddedGuests(h, cluster.Join(pool, m.Params.Get("vms")))
		if guests := m.withoutJob(cluster); guests != "" {
			v = v.noting(op.OldMeanwhile, "no backup job covers "+guests)
		}
		return v, nil
	})
}

// withoutJob names the guests of a pool's call that no job backs up; empty if there are none. Terraform takes a guest out of its old
// pool first, so declining the call isn't the safe choice that it seems to be.
func (m matched) withoutJob(cluster retention.Cluster) string {
	vmids := slices.DeleteFunc(m.list("vms"), func(text string) bool {
		id, err := vmid(text)
		return err != nil || len(cluster.Runs(id)) > 0
	})
	switch {
	case len(vmids) == 0:
		return ""
	case len(vmids) == 1:
		return "guest " + vmids[0]
	case len(vmids) > mostNames:
		return fmt.Sprintf("%d of these guests", len(vmids))
	}
	return "guests " + strings.Join(vmids, ", ")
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
