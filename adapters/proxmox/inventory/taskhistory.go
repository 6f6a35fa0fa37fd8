package inventory

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Limits for reading a node's tasks. The host keeps about 1,400.
const (
	PageRows  = 500
	pagesMost = 40
	logRows   = 5000
)

// A TaskFilter describes the tasks of one attempt.
type TaskFilter struct {
	Node string
	Type string
	ID   string
	User string // full auth id
	From int64  // earliest start, in UNIX seconds by the node's clock
	Own  bool   // only this attempt uses the credential
	// Reread is a time by the same clock after which the target was read again, before the call was sent; 0 if unknown.
	Reread int64
	// Unsure is why From may be too late if the node's clock was set since; empty if it can't be.
	Unsure string
}

// Matches reports whether a task can be the attempt's. With a credential of its own, the time doesn't matter, so
// the task is found even if a clock was set.
func (t TaskFilter) Matches(u api.UPID) bool {
	if u.Type != t.Type || u.ID != t.ID || u.User != t.User {
		return false
	}
	startedSince := u.Node == t.Node && int64(u.Start) >= t.From
	return t.Own || startedSince
}

// A TaskRow is a task as lists show it.
type TaskRow struct {
	UPID string      `json:"upid"`
	End  *api.Number `json:"endtime"` // when the host noticed its end; nil while it is active
	// Status is the exit status.
	Status string `json:"status"`
}

// MatchingTasks returns the tasks of a node that match. For reaches, see EachTask.
func (cl *Cluster) MatchingTasks(ctx context.Context, t TaskFilter) (found []string, reaches bool, err error) {
	reaches, err = cl.EachTask(ctx, t.Node, t.From, func(row TaskRow, u api.UPID) {
		if t.Matches(u) && !slices.Contains(found, row.UPID) {
			found = append(found, row.UPID)
		}
	})
	return found, reaches, err
}

// EachTask goes through the tasks of a node, newest first, back to one that ended before a time, in UNIX seconds
// by the node's clock. Reaches reports whether it found such a task. The archive is sorted by end, so every task
// that began later comes before it. Tasks that end meanwhile move rows to later pages, so a task can come twice,
// but none is missed.
func (cl *Cluster) EachTask(ctx context.Context, node string, from int64, do func(TaskRow, api.UPID)) (reaches bool, err error) {
	for page := range pagesMost {
		query := url.Values{"limit": {fmt.Sprint(PageRows)}, "source": {"all"}, "start": {fmt.Sprint(page * PageRows)}}
		rows, err := cl.ListTasks(ctx, node, query)
		if err != nil {
			return false, err
		}
		for _, row := range rows {
			if u, err := api.ParseUPID(row.UPID); err == nil {
				do(row, u)
			}
			if row.End != nil && int64(*row.End) < from {
				return true, nil
			}
		}
		if len(rows) < PageRows {
			return false, nil
		}
	}
	return false, nil
}

// ListTasks returns one page of a node's tasks, newest first.
func (cl *Cluster) ListTasks(ctx context.Context, node string, query url.Values) ([]TaskRow, error) {
	path := "/nodes/" + url.PathEscape(node) + "/tasks?" + query.Encode()
	var rows []TaskRow
	if err := cl.ReadNode(ctx, node, path, &rows); err != nil {
		return nil, err
	}
	return rows, nil
}

var upidInText = regexp.MustCompile(`UPID:[^\s]+:`)

// A LogRow is a line of the cluster's log.
type LogRow struct {
	Node    string     `json:"node"` // the node that wrote it
	Time    api.Number `json:"time"` // by that node's clock, in UNIX seconds
	Message string     `json:"msg"`
}

// Log returns the cluster's log as a node has it, newest first. Its size is limited. Without Sys.Syslog on /,
// callers only see their own lines.
func (cl *Cluster) Log(ctx context.Context, at api.Endpoint) ([]LogRow, error) {
	path := fmt.Sprintf("/cluster/log?max=%d", logRows)
	r, err := cl.logReader(ctx)
	if err != nil {
		return nil, err
	}
	var rows []LogRow
	if err := r.read(ctx, at, path, &rows); err != nil {
		return nil, err
	}
	return rows, nil
}

// LoggedTasks returns the tasks that the cluster's log mentions, with repetitions.
func (cl *Cluster) LoggedTasks(ctx context.Context) ([]api.UPID, error) {
	rows, err := cl.Log(ctx, cl.ActiveFront(ctx))
	if err != nil {
		return nil, err
	}
	var found []api.UPID
	for _, row := range rows {
		if u, err := api.ParseUPID(upidInText.FindString(row.Message)); err == nil {
			found = append(found, u)
		}
	}
	return found, nil
}

// A TaskHistory is the extent of a node's list of tasks.
type TaskHistory struct {
	Rows    int
	Oldest  time.Time     // when the oldest of them ended; zero if none did
	LastDay int           // how many ended within a day
	Kept    time.Duration // how long tasks are kept at least at that rate; zero if unknown
}

// A node rotates its index of tasks at 50,000 bytes (pve-common RESTEnvironment.pm#active_workers).
const (
	bytesKept = 45_000 // at least
	rowsKept  = 450    // if a line has the usual 85 to 110 bytes. Errors and long names of tokens make it longer
)

// IsWholeHistory reports whether a node's list of tasks is so short that the node has never dropped any.
func IsWholeHistory(rows int) bool { return rows < rowsKept }

// TaskHistory finds out how far a node's list of tasks goes back. Now is by the node's clock.
func (cl *Cluster) TaskHistory(ctx context.Context, node string, now time.Time) (TaskHistory, error) {
	var t TaskHistory
	_, err := cl.EachTask(ctx, node, 0, func(row TaskRow, _ api.UPID) {
		t.Rows++
		if row.End == nil {
			return
		}
		end := time.Unix(int64(*row.End), 0).UTC()
		if t.Oldest.IsZero() || end.Before(t.Oldest) {
			t.Oldest = end
		}
		if now.Sub(end) < 24*time.Hour {
			t.LastDay++
		}
	})
	if t.LastDay > 0 {
		t.Kept = rowsKept * 24 * time.Hour / time.Duration(t.LastDay)
	}
	return t, err
}

// EndedAfter returns the tasks of a node that ended after another one, newest first, and whether the list still has that
// one. The list has an order of its own, so it doesn't matter if a clock was set. An empty id stands for the beginning of
// the list.
func (cl *Cluster) EndedAfter(ctx context.Context, node, last string) (rows []TaskRow, found bool, err error) {
	known := make(map[string]bool) // tasks that end meanwhile move others to later pages
	for start, limit := 0, 50; start < pagesMost*PageRows; start, limit = start+limit, PageRows {
		page, err := cl.ListTasks(ctx, node, url.Values{"limit": {fmt.Sprint(limit)}, "start": {fmt.Sprint(start)}})
		if err != nil {
			return nil, false, err
		}
		for _, row := range page {
			if row.UPID == last {
				return rows, true, nil
			}
			if !known[row.UPID] {
				known[row.UPID] = true
				rows = append(rows, row)
			}
		}
		if len(page) < limit {
			break
		}
	}
	return rows, last == "" && len(rows) < rowsKept, nil
}

// SeesAllTasks returns an error unless the token may see all tasks. The host silently leaves the others out.
func (cl *Cluster) SeesAllTasks(ctx context.Context) error {
	byPath, err := cl.Typed().Permissions(ctx, "/nodes")
	if err != nil {
		return err
	}
	if propagates, held := byPath["/nodes"]["Sys.Audit"]; !held || !bool(propagates) {
		return lacksPrivilege("token %s does not see all tasks, give it Sys.Audit on /nodes, with propagate", cl.TokenID)
	}
	return nil
}
