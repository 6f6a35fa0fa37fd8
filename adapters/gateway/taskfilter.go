package gateway

import (
	"cmp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// running is the status of an active task in a node's list.
const running = "RUNNING"

// A taskFilter selects the rows of a list of tasks, as the host does (pve-manager API2/Tasks.pm#node_tasks).
type taskFilter struct {
	call   call.Call
	node   string // empty for the cluster's list
	source string // active, archive or all
}

func filterOf(c call.Call) taskFilter {
	if c.Path == clusterTasks {
		return taskFilter{call: c, source: "all"}
	}
	return taskFilter{call: c, node: strings.Split(c.Path, "/")[2], source: cmp.Or(c.Params.Get("source"), "archive")}
}

// admits checks what a task's id shows.
func (f taskFilter) admits(u UPID) bool {
	fits := func(name, value string) bool { return cmp.Or(f.call.Params.Get(name), value) == value }
	began := int(u.Start.Unix())
	inPeriod := intParam(f.call, "since", began) <= began && began <= intParam(f.call, "until", began)
	onNode := f.node == "" || f.node == u.Node
	fitsParams := fits("vmid", u.ID) && fits("typefilter", u.Type) && f.admitsUser(u.AuthID)

	return onNode && inPeriod && fitsParams
}

func (f taskFilter) admitsUser(user string) bool {
	return strings.Contains(strings.ToLower(user), strings.ToLower(f.call.Params.Get("userfilter")))
}

// admitsState checks what changes when a task ends.
func (f taskFilter) admitsState(row taskRow) bool {
	if row.EndTime != 0 { // the host's archive has users without their tokens
		return f.source != "active" && f.admitsUser(row.User) && f.admitsStatus(row.Status)
	}
	// The page gets a waiting task as a warning, so people find it under both statuses.
	return f.source != "archive" && (f.admitsStatus(running) || f.admitsStatus(row.Status))
}

func (f taskFilter) admitsStatus(status string) bool {
	class := "error"
	switch {
	case status == "OK":
		class = "ok"
	case strings.HasPrefix(status, "WARNINGS: "):
		class = "warning"
	case status == running:
		class = "unknown"
	}

	params := f.call.Params
	if cmp.Or(params.Get("errors"), "0") != "0" {
		return class != "ok"
	}
	isSeparator := func(r rune) bool { return r < 'a' || r > 'z' }
	wanted := strings.FieldsFunc(strings.ToLower(strings.Join(params["statusfilter"], ",")), isSeparator)
	return !params.Has("statusfilter") || slices.Contains(wanted, class)
}
