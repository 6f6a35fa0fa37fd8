package call

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A retention is how many backups of each kind the host keeps, such as 7 for keep-daily. An empty one keeps all.
type retention map[string]int

var keepOptions = []string{"keep-last", "keep-hourly", "keep-daily", "keep-weekly", "keep-monthly", "keep-yearly"}

// tighter reports whether r deletes backups that old keeps.
func (r retention) tighter(old retention) bool {
	return len(r) > 0 && (len(old) == 0 || slices.ContainsFunc(keepOptions, func(name string) bool { return r[name] < old[name] }))
}

// settings are those of a backup job or a storage, by name.
type settings map[string]string

// after returns the settings after a call.
func (m matched) after(old settings) settings {
	now := make(settings)
	maps.Copy(now, old)
	for _, name := range m.list("delete") {
		delete(now, name)
	}
	for name := range m.Params {
		now[name] = m.Params.Get(name)
	}
	return now
}

// mentions reports whether a call sets or deletes one of the settings.
func (m matched) mentions(names ...string) bool {
	return slices.ContainsFunc(names, m.Params.Has) || m.lists("delete", names...)
}

func (s settings) on(name string) bool { return s[name] != "" && s[name] != "0" }

// retention returns the retention in the settings. It is nil if they have none, so that the host uses a default.
func (s settings) retention() (retention, error) {
	text := s["prune-backups"]
	switch {
	case text != "":
	case s["maxfiles"] != "": // of Proxmox VE 8
		text = "keep-last=" + s["maxfiles"]
	default:
		return nil, nil //nolint:nilnil // see above
	}
	var object map[string]json.Number // the host shows that of a job as an object
	if json.Unmarshal([]byte(text), &object) == nil {
		text = ""
		for name, n := range object {
			text += name + "=" + n.String() + ","
		}
	}
	r := make(retention)
	for option := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(option, "=")
		n, err := strconv.ParseUint(value, 10, 31)
		switch {
		case option == "", name == "keep-all": // the host refuses keep-all=1 beside a number, and keeps all without one
		case err != nil || !slices.Contains(keepOptions, name) || r[name] > 0:
			return nil, fmt.Errorf("prune-backups: %q can't be read: write it like keep-last=3,keep-daily=7", clip(option))
		case n > 0:
			r[name] = int(n)
		}
	}
	return r, nil
}

// addsStorage needs approval if the storage prunes: its folder may already hold backups.
func addsStorage(m matched) Verdict {
	if why := formatsBase(m); why != "" {
		return refuse("%s", why)
	}
	switch r, err := m.after(nil).retention(); {
	case err != nil:
		return refuse("%s", err)
	case len(r) > 0:
		return m.hostCall()
	}
	return Verdict{Kind: Passes}
}

// changesStorage needs approval if the storage will keep fewer backups.
func changesStorage(m matched) Verdict {
	if why := losesKey(m); why != "" {
		return refuse("%s", why)
	}
	if !m.mentions("prune-backups", "maxfiles") {
		return Verdict{Kind: Passes}
	}
	return m.depends(func(h Host) (Verdict, error) {
		old, err := h.Settings(m.Path)
		if err != nil {
			return Verdict{}, err
		}
		was, err := settings(old).retention()
		if err != nil {
			return m.hostCall(), nil //nolint:nilerr // people can read it
		}
		switch now, err := m.after(old).retention(); {
		case err != nil:
			return refuse("%s", err), nil
		case now.tighter(was), now == nil && was != nil: // the defaults of the nodes may prune, and the host doesn't show them yet
			return m.hostCall(), nil
		case m.Params.Has("digest") || old["digest"] == "":
			return Verdict{Kind: Passes}, nil
		}
		// The host refuses the call if people have raised the retention since it was read.
		return Verdict{Kind: Passes, Adds: "digest=" + old["digest"]}, nil
	})
}
