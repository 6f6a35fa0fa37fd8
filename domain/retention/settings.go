package retention

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Settings come from a backup job, a storage or a node's vzdump.conf. Each value has the form of a call's parameter.
type Settings map[string]string

func (s Settings) has(name string) bool {
	_, set := s[name]
	return set
}

func (s Settings) on(name string) bool { return s[name] != "" && s[name] != "0" }

// listItem matches an item of a list. The host splits lists at commas, semicolons, white space and zero bytes.
var listItem = regexp.MustCompile(`[^,;\s\x00]+`)

func (s Settings) list(name string) []string { return listItem.FindAllString(s[name], -1) }

// Sorted returns the items of a list.
func (s Settings) Sorted(name string) []string { return slices.Sorted(slices.Values(s.list(name))) }

// After returns the settings after a call with these parameters.
func (s Settings) After(form map[string][]string) Settings { return update(s, settingsIn(form)) }

func settingsIn(form map[string][]string) Settings {
	params := make(Settings, len(form))
	for name, values := range form {
		params[name] = strings.Join(values, ",")
	}
	return params
}

// vmids returns the numbers in a list. The host ignores leading zeros.
func (s Settings) vmids(name string) (vmids []int) {
	for _, item := range s.list(name) {
		if vmid, err := strconv.Atoi(item); err == nil {
			vmids = append(vmids, vmid)
		}
	}
	return vmids
}

// ruleText returns the settings' own rule as a value of prune-backups; empty if they have none.
func (s Settings) ruleText() string {
	if s["prune-backups"] == "" && s["maxfiles"] != "" { // of Proxmox VE 8
		return "keep-last=" + s["maxfiles"]
	}
	return s["prune-backups"]
}

// HasRule reports whether the settings have their own rule, which overrides the defaults.
func (s Settings) HasRule() bool { return s.ruleText() != "" }

// TakesBackups reports whether a storage has the content type for backups.
func (s Settings) TakesBackups() bool { return slices.Contains(s.list("content"), "backup") }

// isOnNode reports whether a storage is defined for a node. An empty node stands for any.
func (s Settings) isOnNode(node string) bool {
	nodes := s.list("nodes")
	return node == "" || len(nodes) == 0 || slices.Contains(nodes, node)
}

// location identifies the backups that a storage shows.
func (s Settings) location() string {
	folder := "dump"
	for _, entry := range s.list("content-dirs") {
		if path, ok := strings.CutPrefix(entry, "backup="); ok {
			folder = path
		}
	}
	const backupServerPort = "8007"
	monitors := strings.Join(s.Sorted("monhost"), ",")
	return strings.Join([]string{
		s["server"], cmp.Or(s["port"], backupServerPort), monitors, s["fs-name"], s["export"], s["share"], s["subdir"],
		s["datastore"], s["namespace"], s["path"], folder,
	}, "\n")
}

// namesYear matches a schedule that can run out.
var namesYear = regexp.MustCompile(`[0-9]{4}`)

// runs reports whether the host's scheduler will start a job (pve-manager Jobs.pm#run_jobs). The host lists no next run for a
// schedule that has run out, and neither for the jobs of vzdump.cron.
func (s Settings) runs() bool {
	hasRunOut := !s.has("next-run") && namesYear.MatchString(s["schedule"])
	return s["enabled"] != "0" && !hasRunOut
}

// runsOnNode reports whether a job is for a node. An empty node stands for any.
func (s Settings) runsOnNode(node string) bool {
	return node == "" || s["node"] == "" || s["node"] == node
}
