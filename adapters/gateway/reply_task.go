package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// A Task is the state of one of writ's tasks.
type Task struct {
	UPID UPID
	// Exit is the exit status: OK, "WARNINGS: n", or why the task failed. It is empty while the
	// task is running.
	Exit string
	// Waits is what the task is waiting for, shown instead of its process id. Optional.
	Waits string
}

// taskStatus is the host's JSON for a task.
type taskStatus struct {
	UPID       string `json:"upid"`
	Node       string `json:"node"`
	PID        any    `json:"pid"`
	PStart     uint64 `json:"pstart"`
	StartTime  int64  `json:"starttime"`
	Type       string `json:"type"`
	ID         string `json:"id"`
	User       string `json:"user"`
	TokenID    string `json:"tokenid,omitempty"`
	Status     string `json:"status"`
	ExitStatus string `json:"exitstatus,omitempty"`
}

// ReplyTaskStatus responds to GET /nodes/{node}/tasks/{upid}/status.
func ReplyTaskStatus(w http.ResponseWriter, f call.Format, t Task) {
	s := taskStatus{
		UPID: t.UPID.String(), Node: t.UPID.Node, PID: t.UPID.PID, PStart: t.UPID.PStart, StartTime: t.UPID.Start.Unix(),
		Type: t.UPID.Type, ID: t.UPID.ID, Status: "running",
	}
	s.User, s.TokenID = t.UPID.user()
	if t.Exit != "" {
		s.Status, s.ExitStatus = "stopped", safeText(t.Exit)
	}
	if t.Waits != "" {
		s.PID = "none yet, " + safeText(t.Waits)
	}
	ReplyData(w, f, s)
}

// A LogLine is one line of a task's log.
type LogLine struct {
	N int    `json:"n"` // from 1 on
	T string `json:"t"`
}

// defaultLogLimit is how many lines the host returns by default.
const defaultLogLimit = 50

// ReplyTaskLog responds to GET /nodes/{node}/tasks/{upid}/log with at most limit lines from start on, which counts
// from 0. A limit of 0 means all.
func ReplyTaskLog(w http.ResponseWriter, f call.Format, lines []string, start, limit int) {
	if len(lines) == 0 {
		lines = []string{"no content"} // in the host's words
	}
	shown := []LogLine{}
	for i, text := range lines {
		if i >= start && (limit == 0 || i-start < limit) {
			shown = append(shown, LogLine{N: i + 1, T: safeText(text)})
		}
	}
	replyList(w, f, shown, len(lines))
}

// replyTaskFile responds to a download of a task's log.
func replyTaskFile(w http.ResponseWriter, u UPID, lines []string) {
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(safeText(line) + "\n")
	}
	h := w.Header()
	h.Set("Content-Type", "text/plain")
	name := fmt.Sprintf("task-%s-%s-%s.log", u.Node, u.Type, u.Start.UTC().Format(time.RFC3339))
	h.Set("Content-Disposition", `attachment; filename="`+name+`"`)
	_, _ = w.Write([]byte(text.String())) // fails only if the client has disconnected
}
