package ops

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/journal"
)

const taskLogTimeout = 15 * time.Second

// A TaskLog is the log of a task on the host.
type TaskLog struct {
	UPID  string   `json:"upid" doc:"The task of the newest attempt."`
	Lines []string `json:"lines" nullable:"false" doc:"The first 5,000 lines and the last one, as Proxmox VE returns them. A line in parentheses counts those in between."`
}

type taskLogOutput struct{ Body TaskLog }

func (a *api) registerTaskLog() {
	if a.ReadTaskLog == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-task-log", Path: "/v1/ops/{nonce}/log", Summary: "Read the log of an operation's task",
		Description: "Reads the log from Proxmox VE, which deletes old logs.",
	}, TaskLog{}, "The log.", map[int]string{
		404: "No task is on record for the nonce.", 503: "The host or the ledger can't be reached.",
	}, route.ScopeRead), a.taskLog)
}

func (a *api) taskLog(ctx context.Context, in *route.NonceInput) (*taskLogOutput, error) {
	n, p := a.FindNonce(ctx, in.Nonce)
	if p != nil {
		return nil, p
	}
	o, err := journal.LoadOp(ctx, a.Ledger, a.Ledger.LedgerID(), n)
	switch {
	case err != nil:
		return nil, a.Fault(ctx, "read an op", err)
	case o.Running == nil || o.Running.UPID == "":
		return nil, route.NewProblem(http.StatusNotFound, route.NotFound, "no task of the host is on record for this operation")
	}
	ctx, cancel := context.WithTimeout(ctx, taskLogTimeout)
	defer cancel()
	lines, err := a.ReadTaskLog(ctx, o.Running.UPID)
	if err != nil {
		a.Log.Warn("can't read the log of a task", "upid", o.Running.UPID, "err", err)
		return nil, route.NewProblem(
			http.StatusServiceUnavailable, route.Unavailable, "can't read the task's log: "+route.Clip(err.Error()),
		)
	}
	return &taskLogOutput{Body: TaskLog{UPID: o.Running.UPID, Lines: append([]string{}, lines...)}}, nil
}
