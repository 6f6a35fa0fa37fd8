package inventory

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
)

// Limits of a task's log. Some storages write a hundred lines for each volume, so warnings are kept beside the
// log's end.
const (
	tailLines    = 30
	tailLineMax  = 1000
	warnedLines  = 5000 // searched for warnings
	keptWarnings = 50
)

// WarningMark begins each warning in a task's log.
const WarningMark = "WARN: "

// Task implements host.Host. If the log of an ended task can't be read, Log is one line that says so.
func (cl *Cluster) Task(ctx context.Context, upid string) (host.Task, error) {
	u, err := api.ParseUPID(upid)
	if err != nil {
		return host.Task{}, fmt.Errorf("ask for a task: %w", err)
	}

	base := "/nodes/" + u.Node + "/tasks/" + url.PathEscape(upid)
	r, err := cl.Get(ctx, cl.At(u.Node), base+"/status")
	if e := api.AsStatus(err); e != nil && e.Status == http.StatusBadRequest && e.ParamError("upid") == "no such task" {
		return cl.taskWithoutLog(ctx, u)
	}
	if err != nil {
		return host.Task{}, err
	}

	var status struct {
		UPID       string  `json:"upid"`
		Status     string  `json:"status"`
		ExitStatus *string `json:"exitstatus"`
	}
	if err := r.Decode(&status); err != nil {
		return host.Task{}, fmt.Errorf("GET %s/status: %w", base, err)
	}
	switch {
	case status.UPID != upid:
		return host.Task{}, fmt.Errorf("GET %s/status: the answer is about %q", base, api.Clip(status.UPID))
	case status.Status == "running" && status.ExitStatus == nil:
		return host.Task{Phase: host.TaskActive, Began: u.StartTime()}, nil
	case status.Status == "stopped" && status.ExitStatus != nil && *status.ExitStatus != "":
	default:
		return host.Task{}, fmt.Errorf("GET %s/status: status %q and exit status %s are not valid for a task",
			base, api.Clip(status.Status), api.Clip(orNone(status.ExitStatus)))
	}

	return host.Task{
		Phase:      host.TaskEnded,
		Began:      u.StartTime(),
		ExitStatus: api.ClipTo(*status.ExitStatus, 4*tailLineMax),
		Log:        cl.logTail(ctx, u, base, strings.HasPrefix(*status.ExitStatus, "WARNINGS: ")),
	}, nil
}

// taskWithoutLog looks for a task in its node's list. The host answers "no such task" as soon as the log file is missing, even while
// the task is running.
func (cl *Cluster) taskWithoutLog(ctx context.Context, u api.UPID) (host.Task, error) {
	start := fmt.Sprint(u.Start)
	rows, err := cl.ListTasks(ctx, u.Node, url.Values{"limit": {fmt.Sprint(PageRows)}, "source": {"all"}, "since": {start}, "until": {start}})
	if err != nil {
		return host.Task{}, err
	}

	t := host.Task{Phase: host.TaskForgotten, Began: u.StartTime()}
	for _, row := range rows {
		switch {
		case row.UPID != u.String():
		case row.End == nil:
			t.Phase = host.TaskActive
		case host.Succeeded(row.Status):
			// No other status counts. A task that ends without its log is listed like a killed one, even if it has succeeded.
			return host.Task{Phase: host.TaskEnded, Began: t.Began, ExitStatus: row.Status, Log: []string{unreadLog + "it is missing)"}}, nil
		}
	}
	return t, nil
}

// TaskLog returns the log of a task, without its exit status.
func (cl *Cluster) TaskLog(ctx context.Context, upid string) ([]string, error) {
	u, err := api.ParseUPID(upid)
	if err != nil {
		return nil, fmt.Errorf("ask for a task's log: %w", err)
	}
	lines, _, err := cl.logLines(ctx, u, "/nodes/"+u.Node+"/tasks/"+url.PathEscape(upid), 0, warnedLines)
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "TASK ") || line == "no content" }), err
}

func orNone(s *string) string {
	if s == nil {
		return "none"
	}
	return fmt.Sprintf("%q", *s)
}

// unreadLog begins the line that replaces an unreadable log.
const unreadLog = "(the task's log could not be read: "

// HasLog reports whether the log could be read.
func HasLog(log []string) bool { return len(log) > 0 && !strings.HasPrefix(log[0], unreadLog) }

// logTail reads the end of a task's log, and the warnings and dropped settings before it. The log is only for people, so a read
// error isn't retried.
func (cl *Cluster) logTail(ctx context.Context, u api.UPID, base string, warned bool) []string {
	lines, total, err := cl.logLines(ctx, u, base, 0, tailLines)
	switch {
	case err == nil && total > tailLines && warned:
		lines, _, err = cl.logLines(ctx, u, base, max(0, total-warnedLines), warnedLines)
	case err == nil && total > tailLines:
		lines, _, err = cl.logLines(ctx, u, base, total-tailLines, tailLines)
	}
	if err != nil {
		return []string{unreadLog + api.ClipTo(err.Error(), tailLineMax) + ")"}
	}
	if len(lines) <= tailLines {
		return lines
	}
	rest, end := lines[:len(lines)-tailLines], lines[len(lines)-tailLines:]
	rest = slices.DeleteFunc(rest, func(line string) bool { return !strings.HasPrefix(line, WarningMark) && !isRawSetting(line) })
	return slices.Concat(rest[:min(len(rest), keptWarnings)], end)
}

// logLines reads lines of a task's log, and returns their total number.
func (cl *Cluster) logLines(ctx context.Context, u api.UPID, base string, start, limit int) (lines []string, total int, err error) {
	path := fmt.Sprintf("%s/log?limit=%d&start=%d", base, limit, start)
	r, err := cl.Get(ctx, cl.At(u.Node), path)
	if err != nil {
		return nil, 0, err
	}
	var rows []struct {
		Text string `json:"t"`
	}
	if err := r.Decode(&rows); err != nil {
		return nil, 0, fmt.Errorf("GET %s: %w", path, err)
	}
	for _, row := range rows {
		lines = append(lines, api.ClipTo(row.Text, tailLineMax))
	}
	return lines, r.Total, nil
}
