package call

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// changesJob judges a new or changed backup job. It needs approval if the job will delete backups that it kept so far.
//
// Jobs have no digest, so a change by others between the look and the call is overwritten.
func changesJob(m matched) Verdict {
	isNew := m.Method == http.MethodPost
	if !isNew && !m.mentions("mode", "stop", "prune-backups", "maxfiles", "remove", "storage", "dumpdir", "node", "vmid", "all", "exclude", "pool") {
		return Verdict{Kind: Passes}
	}
	return m.depends(func(h Host) (Verdict, error) {
		if isNew {
			return m.judgeJob(h, nil)
		}
		old, err := h.Settings(m.Path)
		if err != nil {
			return Verdict{}, err
		}
		return m.judgeJob(h, old)
	})
}

// judgeJob compares a job with what it was; old is nil for a new one.
func (m matched) judgeJob(h Host, old settings) (Verdict, error) {
	now := m.jobAfter(old)
	more := old == nil || addsGuests(old, now)
	if why := now.stopsGuests(); why != "" && (more || why != old.stopsGuests()) {
		return refuse("%s", why), nil
	}
	own, err := now.retention()
	if err != nil {
		return refuse("%s", err), nil
	}
	had, err := old.retention()
	if err != nil {
		return m.hostCall(), nil //nolint:nilerr // people can read it
	}
	// A job deletes any backup of its guests on its storage, also those that it didn't make.
	more = more || old["storage"] != now["storage"] || old["dumpdir"] != now["dumpdir"]
	if !more && maps.Equal(own, had) && (own == nil) == (had == nil) && old["remove"] == now["remove"] {
		return Verdict{Kind: Passes}, nil
	}
	if own, err = now.inEffect(h, own); err != nil || more || len(own) == 0 {
		had = nil
	} else {
		had, err = old.inEffect(h, had)
	}
	switch {
	case errors.Is(err, errUnknownDefault), err == nil && own.tighter(had):
		return m.hostCall(), nil
	case err != nil:
		return Verdict{}, err
	}
	return Verdict{Kind: Passes}, nil
}

// jobAfter returns a job after a call. One way to select guests replaces the others (pve-manager API2/Backup.pm#update_job).
func (m matched) jobAfter(old settings) settings {
	job := m.after(old)
	if m.Params.Has("maxfiles") && !m.Params.Has("prune-backups") {
		delete(job, "prune-backups") // Proxmox VE 8 turns the call's maxfiles into it
	}
	// The host reads exclude without pool as all=1, even if the job has a pool (VZDump.pm#verify_vzdump_parameters).
	all := m.on("all") || m.Params.Has("exclude") && !m.after(nil).on("pool")
	if _, excludes := job["exclude"]; all || excludes && job["pool"] == "" {
		job["all"] = "1"
	}
	switch {
	case m.Method == http.MethodPost:
	case m.Params.Has("vmid"):
		job["all"], job["exclude"], job["pool"] = "", "", ""
	case all:
		job["vmid"], job["pool"] = "", ""
	case job["pool"] != "":
		job["vmid"], job["all"], job["exclude"] = "", "", ""
	}
	return job
}

// addsGuests reports whether a job may now back up a guest that it didn't.
func addsGuests(old, now settings) bool {
	if old["node"] != "" && now["node"] != old["node"] {
		return true
	}
	excluded, hadAll := splitList(old["exclude"]), old.on("all") && old["pool"] == "" // the host prefers the pool
	if now.on("all") && (!hadAll || !containsAll(splitList(now["exclude"]), excluded)) {
		return true
	}
	if now["pool"] != "" && now["pool"] != old["pool"] && (!hadAll || len(excluded) > 0) {
		return true
	}
	listed := splitList(now["vmid"])
	if hadAll {
		return slices.ContainsFunc(listed, func(id string) bool { return slices.Contains(excluded, id) })
	}
	return !containsAll(splitList(old["vmid"]), listed)
}

func containsAll(list, some []string) bool {
	return !slices.ContainsFunc(some, func(id string) bool { return !slices.Contains(list, id) })
}

var errUnknownDefault = errors.New("the node's default retention can't be read")

// inEffect returns the retention by which a job prunes: its own, or else that of its storage or node (pve-manager VZDump.pm#new).
func (s settings) inEffect(h Host, own retention) (retention, error) {
	switch {
	case s["remove"] == "0":
		return retention{}, nil
	case own != nil:
		return own, nil
	}
	path, storage := "/nodes/"+cmp.Or(s["node"], "localhost")+"/vzdump/defaults", s["storage"]
	if storage != "" {
		path += "?storage=" + url.QueryEscape(storage)
	}
	defaults, err := h.Settings(path)
	if err != nil && storage != "" { // the storage is off, or that node doesn't have it
		if defaults, err = h.Settings("/storage/" + storage); err == nil && defaults["prune-backups"] == "" && defaults["maxfiles"] == "" {
			err = errUnknownDefault
		}
	}
	if err != nil {
		return nil, err
	}
	return settings(defaults).retention()
}

// stopsGuests returns the objection to a backup that stops guests or other backups, or "".
func (s settings) stopsGuests() string {
	switch mode := s["mode"]; {
	case s.on("stop"):
		return "stop: it cancels running backups: leave it out"
	case mode != "" && mode != "snapshot" && mode != "suspend":
		return "mode=" + clip(mode) + " stops the guest: use mode=snapshot"
	}
	return ""
}
