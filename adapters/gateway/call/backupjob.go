package call

import "github.com/writ-pve/writ/domain/retention"

// changesJob judges a new or changed backup job. It needs approval if the job may delete backups that were kept so far.
//
// Jobs have no digest, so a change by others between the look and the call is overwritten.
func changesJob(m matched) Verdict {
	return m.dependsOnRetention(func(h Host, change retention.Change) Verdict {
		why := stopsGuests(change.New)
		switch {
		case why != "" && (why != stopsGuests(change.Old) || change.SelectsMore()):
			return refuse("%s", why)
		case why != "" && change.SwitchesOn(), change.Tightens():
			return m.hostCall()
		}
		for storage, vmids := range change.AddedGuests() {
			if !h.HasNoBackups(storage, vmids) {
				return m.hostCall()
			}
		}
		return Verdict{Kind: Passes}
	})
}

// stopsGuests returns the objection to a backup that stops guests or other backups, or "".
func stopsGuests(backup map[string]string) string {
	switch mode, stop := backup["mode"], backup["stop"]; {
	case stop != "" && stop != "0":
		return "stop: it cancels running backups: leave it out"
	case mode != "" && mode != "snapshot" && mode != "suspend":
		return "mode=" + clip(mode) + " stops the guest: use mode=snapshot"
	}
	return ""
}
