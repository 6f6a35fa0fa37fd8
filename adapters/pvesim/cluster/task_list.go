package cluster

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// row is one entry of a task list.
type row struct {
	t        *Task
	archived bool
}

// shownUser returns the user in the list. Archived rows omit the token.
func (r row) shownUser() string {
	if r.archived {
		userid, _ := SplitToken(r.t.User)
		return userid
	}
	return r.t.User
}

func (r row) status() string {
	if r.archived {
		return r.t.exit
	}
	return "RUNNING"
}

func (r row) fields() map[string]any {
	t := r.t
	m := map[string]any{
		"upid": t.UPID, "node": t.Node.Name, "pid": t.PID, "pstart": t.ticks, "starttime": t.start,
		"type": t.Type, "id": t.ID, "user": r.shownUser(), "status": r.status(),
	}
	if !r.archived {
		m["saved"] = "0"
		return m
	}
	m["endtime"] = t.end
	if _, tok := SplitToken(t.User); tok != "" {
		m["tokenid"] = tok
	}
	return m
}

// statusClass returns the class of an exit text for statusfilter.
func statusClass(status string) string {
	switch {
	case status == "OK":
		return "ok"
	case strings.HasPrefix(status, "WARNINGS: "):
		return "warning"
	case status == "RUNNING" || status == "unexpected status":
		return "unknown"
	default:
		return "error"
	}
}

// rows returns the active rows from old to new, and then the archive from new to old.
func (l *TaskLog) rows(source string) []row {
	var out []row
	if source != "archive" {
		for _, t := range l.active {
			if t.Alive && t.listed {
				out = append(out, row{t: t})
			}
		}
	}
	if source != "active" {
		for _, part := range [][]*Task{l.index, l.index1} {
			for i := len(part) - 1; i >= 0; i-- {
				out = append(out, row{t: part[i], archived: true})
			}
		}
	}
	return out
}

// mayList reports whether a row belongs to the caller. In the archive, users also own the rows of their tokens.
func mayList(auth string, r row) bool {
	if r.t.User == auth {
		return true
	}
	userid, _ := SplitToken(r.t.User)
	return r.archived && userid == auth
}

func listTasks(c *call) {
	source := cmp.Or(c.Params["source"], "archive")
	all := c.Can("/nodes/"+c.Node.Name, "Sys.Audit")
	keep := slices.DeleteFunc(c.s.LogOf(c.Node).rows(source), func(r row) bool {
		visible := all || mayList(c.Auth, r)
		return !visible || !c.wants(r)
	})
	start, limit := c.Int("start", 0), c.Int("limit", 50)
	from := min(start, len(keep))
	to := min(from+limit, len(keep))
	out := make([]map[string]any, 0, to-from)
	for _, r := range keep[from:to] {
		out = append(out, r.fields())
	}
	c.OKWithTotal(out, len(keep))
}

// wants reports whether a row matches the filters.
func (c *call) wants(r row) bool {
	t := r.t
	switch {
	case c.Has("typefilter") && t.Type != c.Params["typefilter"],
		c.Has("vmid") && t.ID != c.Params["vmid"],
		c.Has("since") && t.start < int64(c.Int("since", 0)),
		c.Has("until") && t.start > int64(c.Int("until", 0)),
		c.Has("userfilter") && !strings.Contains(strings.ToLower(r.shownUser()), strings.ToLower(c.Params["userfilter"])):
		return false
	case c.On("errors"):
		return statusClass(r.status()) != "ok"
	case c.Params["statusfilter"] != "":
		return slices.Contains(SplitList(strings.ToLower(c.Params["statusfilter"])), statusClass(r.status()))
	}
	return true
}

func checkStatusFilter(s string) string {
	for _, w := range SplitList(s) {
		if !slices.Contains([]string{"ok", "error", "warning", "unknown"}, strings.ToLower(w)) {
			return "invalid format - invalid status '" + w + "'\n"
		}
	}
	return ""
}

var upidPattern = regexp.MustCompile(
	`^UPID:([a-zA-Z0-9](?:[a-zA-Z0-9\-]*[a-zA-Z0-9])?):([0-9A-Fa-f]{8}):([0-9A-Fa-f]{8,9}):([0-9A-Fa-f]{8}):([^:\s/]+):([^:\s/]*):([^:\s/]+):$`)

// theTask finds the task in the path on the node in the path, or answers with an error. It ignores the node in the UPID.
func (c *call) theTask() *Task {
	if !upidPattern.MatchString(c.Params["upid"]) {
		c.FailParam("upid", "unable to parse worker upid")
		return nil
	}
	t := c.s.LogOf(c.Node).Logs[c.Params["upid"]]
	if t == nil {
		c.FailParam("upid", "no such task")
	}
	return t
}

// MayRead reports whether a task belongs to the caller or to one of its tokens.
func MayRead(auth string, t *Task) bool {
	userid, _ := SplitToken(t.User)
	return auth == t.User || auth == userid
}

func (c *call) mayTouch(t *Task, priv string) bool {
	if MayRead(c.Auth, t) {
		return true
	}
	if text := c.Rights().All("/nodes/"+c.Node.Name, priv); text != "" {
		c.Forbid(text)
		return false
	}
	return true
}

func taskStatus(c *call) {
	t := c.theTask()
	if t == nil || !c.mayTouch(t, "Sys.Audit") {
		return
	}
	userid, tok := SplitToken(t.User)
	m := map[string]any{
		"upid": t.UPID, "node": t.Node.Name, "pid": t.PID, "pstart": t.ticks, "starttime": t.start,
		"type": t.Type, "id": t.ID, "user": userid, "status": "running",
	}
	if tok != "" {
		m["tokenid"] = tok
	}
	if !t.Alive {
		m["status"], m["exitstatus"] = "stopped", t.exit
	}
	c.OK(m)
}

func taskLogLines(c *call) {
	upid := c.Params["upid"]
	if !upidPattern.MatchString(upid) {
		c.FailParam("upid", "unable to parse worker upid")
		return
	}

	t := c.s.LogOf(c.Node).Logs[upid]
	lines := []string{"unable to open file - No such file or directory"}
	if t != nil {
		if !c.mayTouch(t, "Sys.Audit") {
			return
		}
		lines = t.lines
		if len(lines) == 0 {
			lines = []string{"no content"}
		}
	}

	if c.On("download") {
		c.Answer(Response{Status: 200, Reason: "OK", ContentType: "text/plain", Body: []byte(strings.Join(lines, "\n") + "\n")})
		return
	}

	start, limit := c.Int("start", 0), c.Int("limit", 50)
	limit = cmp.Or(limit, len(lines))
	out := []map[string]any{}
	for i := start; i < len(lines) && i < start+limit; i++ {
		out = append(out, map[string]any{"n": i + 1, "t": lines[i]})
	}
	c.OKWithTotal(out, len(lines))
}

func stopTask(c *call) {
	t := c.theTask()
	if t == nil || !c.mayTouch(t, "Sys.Modify") {
		return
	}
	c.ReportAdmission()
	t.Interrupt()
	c.OK(nil)
}

// clusterTasks lists the running and the latest finished tasks of each node. Only the newest archived one has a number in "saved".
func clusterTasks(c *call) {
	all := c.Can("/", "Sys.Audit")
	out := []map[string]any{}
	for _, n := range c.s.cluster.Order {
		for i := len(c.s.LogOf(n).active) - 1; i >= 0; i-- {
			t := c.s.LogOf(n).active[i]
			userid, tok := SplitToken(t.User)
			visible := all || userid == c.Auth
			if !t.listed || !visible {
				continue
			}

			m := map[string]any{"upid": t.UPID, "node": n.Name, "starttime": t.start, "type": t.Type, "id": t.ID, "user": userid}
			if tok != "" {
				m["tokenid"] = tok
			}
			if t.Alive {
				m["pid"] = t.PID
			} else {
				m["endtime"] = t.end
				m["status"] = t.exit
				m["saved"] = "1"
				if t == c.s.LogOf(n).newest {
					m["saved"] = 1
				}
			}
			out = append(out, m)
		}
	}

	slices.SortStableFunc(out, func(a, b map[string]any) int {
		as, _ := a["starttime"].(int64)
		bs, _ := b["starttime"].(int64)
		return int(bs - as)
	})
	c.OK(out)
}

func showClusterLog(c *call) {
	all := c.Can("/", "Sys.Syslog")
	limit := c.Int("max", 50)
	out := []map[string]any{}
	for i := len(c.s.clusterLog.entries) - 1; i >= 0 && len(out) < limit; i-- {
		e := &c.s.clusterLog.entries[i]
		if !all && e.user != c.Auth {
			continue
		}
		out = append(out, map[string]any{
			"uid": strconv.Itoa(e.uid), "time": e.at, "pri": 6, "tag": "pvedaemon",
			"pid": 900 + c.s.cluster.Nodes[e.node].ID, "node": e.node,
			"user": e.user, "msg": e.msg, "id": strconv.Itoa(e.uid) + ":" + e.node,
		})
	}
	c.OK(out)
}

// Methods returns the API methods of this package.
func (s *Tasks) Methods() []Method {
	list := map[string]Param{
		"start": NaturalParam, "limit": NaturalParam, "source": EnumParam("archive", "active", "all"), "since": IntegerParam,
		"until": IntegerParam, "typefilter": StringParam,
		"userfilter": StringParam, "errors": BooleanParam, "vmid": {Kind: "integer", Check: CheckVMID},
		"statusfilter": {Kind: "string", ListToo: true, Check: checkStatusFilter},
	}
	return []Method{
		Get("/cluster/log", Method{Params: map[string]Param{"max": PositiveParam}, Handle: s.with(showClusterLog)}),
		Get("/cluster/tasks", Method{Handle: s.with(clusterTasks)}),
		Get("/nodes/{node}/tasks", Method{Params: list, Handle: s.with(listTasks)}),
		Del("/nodes/{node}/tasks/{upid}", Method{Protected: true, Handle: s.with(stopTask)}),
		Get("/nodes/{node}/tasks/{upid}/status", Method{Protected: true, Handle: s.with(taskStatus)}),
		Get("/nodes/{node}/tasks/{upid}/log", Method{Protected: true, Handle: s.with(taskLogLines), Params: map[string]Param{
			"start": NaturalParam, "limit": NaturalParam, "download": BooleanParam,
		}}),
	}
}
