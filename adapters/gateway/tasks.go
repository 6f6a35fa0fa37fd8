package gateway

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client/orders"
)

// A taskCall is a call about one of writ's tasks, which the host doesn't know.
type taskCall struct {
	upid UPID
	part string // status, log, or nothing
}

// inNodeTasks reports whether the parts of a path begin with nodes/{node}/tasks.
func inNodeTasks(part []string) bool {
	return len(part) >= 3 && part[0] == "nodes" && part[2] == "tasks"
}

// taskIn returns the task if a call is about one of ours.
func taskIn(c call.Call) (taskCall, bool) {
	part := strings.Split(strings.TrimPrefix(c.Path, "/"), "/")
	if !inNodeTasks(part) || len(part) < 4 || len(part) > 5 {
		return taskCall{}, false
	}
	u, err := ParseUPID(part[3])
	if err != nil || !u.Ours() {
		return taskCall{}, false
	}
	return taskCall{upid: u, part: strings.Join(part[4:], "")}, true
}

// statusOf returns the task whose status a call reads.
func statusOf(c call.Call) (upid string, ok bool) {
	part := strings.Split(c.Path, "/")
	if len(part) != 6 || !inNodeTasks(part[1:]) || part[5] != "status" {
		return "", false
	}
	return part[4], true
}

// showTask answers with the state of one of our tasks. It never returns a temporary error: some tools would treat that
// as the end of the task, and repeat their call.
func (g *Gateway) showTask(w http.ResponseWriter, r *http.Request, c call.Call, asked taskCall) {
	t := orders.Task{Phase: orders.Running}
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	var known orders.Task
	if err == nil {
		known, err = g.findTask(r, who, asked.upid)
	}
	switch {
	case errors.Is(err, orders.ErrNoTask):
		ReplyError(w, c.Format, http.StatusBadRequest, "Parameter verification failed.",
			map[string]string{"upid": "writ has no such task"})
		return
	case errors.As(err, new(*Refusal)):
		refuseCaller(w, c, err)
		return
	case err == nil:
		t = g.visibleTask(r, known)
	}

	var log []string
	if err == nil && asked.part == "log" {
		log, err = g.logOf(r, who, asked.upid, t)
	}
	if err != nil {
		g.cfg.Log.Warn("can't read the state of a client's task", "task", asked.upid.String(), "err", err)
		log = []string{"writ can't read the state of this task at the moment, because its ledger or Proxmox VE doesn't answer. " +
			"The task goes on when they do: see writ status"}
	}

	switch asked.part {
	case "status":
		s := Task{UPID: asked.upid, Exit: t.Exit}
		if fromPage(r) {
			s.Waits = t.Waits
		}
		ReplyTaskStatus(w, c.Format, s)
	case "log":
		if c.Params.Get("download") == "1" {
			replyTaskFile(w, asked.upid, log)
			return
		}
		ReplyTaskLog(w, c.Format, log, intParam(c, "start", 0), intParam(c, "limit", defaultLogLimit))
	default:
		ReplyData(w, c.Format, []map[string]string{{"name": "log"}, {"name": "status"}})
	}
}

// fromPage reports whether a request comes from the host's own page, where people read the texts instead of programs.
func fromPage(r *http.Request) bool { return r.Header.Get("X-Requested-With") == "XMLHttpRequest" }

func intParam(c call.Call, name string, otherwise int) int {
	if n, err := strconv.Atoi(c.Params.Get(name)); err == nil && n >= 0 {
		return n
	}
	return otherwise
}

func (g *Gateway) logOf(r *http.Request, who Caller, u UPID, t orders.Task) ([]string, error) {
	if !coversMany(u) {
		return g.cfg.Orders.Log(r.Context(), t, g.readerOf(r, t))
	}
	s, err := g.ordersSharing(r.Context(), who.Client, u)
	if err != nil {
		return nil, err
	}
	return g.visibleOrders(r, s).log(g.cfg.Now(), func(t orders.Task) []string { //nolint:contextcheck // it is in the request
		return g.cfg.Orders.WaitLog(r.Context(), t, g.readerOf(r, t))
	}), nil
}

// findTask looks for a task among the caller's own, then among those of the user in the task's id. The error is a
// *Refusal if the caller may not see the task.
func (g *Gateway) findTask(r *http.Request, who Caller, u UPID) (orders.Task, error) {
	by := orders.Caller{Client: who.Client, AuthID: u.AuthID, Limited: g.callerFor(r, who).Limited}
	if coversMany(u) {
		s, err := g.ordersSharing(r.Context(), who.Client, u)
		if err != nil {
			return orders.Task{}, err
		}
		by.AuthID = who.AuthID // the id of a shared task isn't on record
		for _, t := range s {
			if t.Phase == orders.Preparing {
				_, _ = g.cfg.Orders.Follow(r.Context(), by, t.Order.UPID) // the next poll counts, too
			}
		}
		return g.visibleOrders(r, s).task(), nil
	}
	t, err := g.cfg.Orders.Follow(r.Context(), by, u.String())
	if other := g.cfg.Callers.NameOf(u.AuthID); errors.Is(err, orders.ErrNoTask) && other != who.Client {
		if t, err = g.cfg.Orders.Task(r.Context(), other, u.String()); err == nil { // a colleague's look continues nothing
			err = g.maySee(r, who, u, t.Order.Intent.Target)
		}
	}
	return t, err
}

// stopTask declines the orders of a task.
func (g *Gateway) stopTask(w http.ResponseWriter, r *http.Request, c call.Call, asked taskCall) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}
	if c.Method != http.MethodDelete || asked.part != "" {
		ReplyError(w, c.Format, http.StatusNotImplemented, "Method '"+c.Method+" "+c.Path+"' not implemented", nil)
		return
	}
	err := g.stopOrders(r, who, who.Client, asked.upid)
	if errors.Is(err, orders.ErrNoTask) {
		err = g.stopOrders(r, who, g.cfg.Callers.NameOf(asked.upid.AuthID), asked.upid)
	}
	switch {
	case errors.As(err, new(*Refusal)):
		refuseCaller(w, c, err)
	case errors.As(err, new(*orders.RefusedError)), errors.Is(err, orders.ErrNoTask):
		ReplyError(w, c.Format, http.StatusBadRequest, err.Error(), map[string]string{"upid": err.Error()})
	case err != nil:
		ReplyError(w, c.Format, http.StatusInternalServerError, err.Error(), nil)
	default:
		ReplyData(w, c.Format, nil)
	}
}

// stopOrders stops a client's task. Like the host, it obeys the task's user, and callers with Sys.Modify on its node.
func (g *Gateway) stopOrders(r *http.Request, who Caller, owner string, u UPID) error {
	ctx := r.Context()
	t, err := g.cfg.Orders.Task(ctx, owner, u.String())
	tasks := sharedOrders{t}
	if coversMany(u) {
		tasks, err = g.ordersSharing(ctx, owner, u)
	}
	if err != nil {
		return err
	}
	u, _ = ParseUPID(tasks[0].Order.UPID) // as it is on record
	if user, _, _ := strings.Cut(u.AuthID, "!"); who.Client != owner && who.AuthID != user {
		if err := g.cfg.Callers.meets(ctx, r, needAny("/nodes/"+u.Node, "Sys.Modify")); err != nil {
			return err
		}
	}
	for _, t := range tasks {
		err = errors.Join(err, g.cfg.Orders.StopTask(ctx, who.Client, t))
	}
	return err
}
