package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
)

// The host doesn't know writ's tasks, so the gateway adds them to its lists. The host's page finds tasks only there, and some tools
// take a task that isn't listed as active for finished.

const clusterTasks = "/cluster/tasks"

func listsTasks(c call.Call) bool {
	part := strings.Split(c.Path, "/")
	ofNode := len(part) == 4 && inNodeTasks(part[1:])
	return c.Path == clusterTasks || ofNode
}

// mostListed is how many of a caller's newest tasks a list has, as for the host's own. Older ones are listed while they wait.
const mostListed = 25

// A taskRow is a task in the host's lists.
type taskRow struct {
	UPID      string `json:"upid"`
	Node      string `json:"node"`
	PID       uint32 `json:"pid,omitzero"`
	PStart    uint64 `json:"pstart,omitzero"`
	StartTime int64  `json:"starttime"`
	EndTime   int64  `json:"endtime,omitempty"`
	Type      string `json:"type"`
	ID        string `json:"id"`
	User      string `json:"user"`
	TokenID   string `json:"tokenid,omitempty"`
	Status    string `json:"status,omitempty"`
}

// listTasks answers with writ's tasks and the host's.
func (g *Gateway) listTasks(w http.ResponseWriter, r *http.Request, c call.Call) {
	filter := filterOf(c)
	rows, err := g.ownRows(r, filter)
	if err != nil {
		replyBare(w, NoAnswer, err.Error())
		return
	}
	start, limit, valid := pagingOf(c)
	if len(rows) == 0 || !valid {
		g.cfg.Relay.Pass(w, r, nil)
		return
	}

	// Each of our rows can push one of the host's from an earlier page onto this one.
	read, pushed := r.Clone(r.Context()), min(start, len(rows))
	if pushed > 0 {
		query := read.URL.Query()
		query.Set("start", strconv.Itoa(start-pushed))
		query.Set("limit", strconv.Itoa(limit+pushed))
		read.URL.RawQuery = query.Encode()
	}

	a := g.readHost(read)
	var theirs struct {
		Data  []json.RawMessage `json:"data"`
		Total int               `json:"total"`
	}
	if failed(a) || json.Unmarshal(a.Body, &theirs) != nil {
		g.passRefusal(w, r, a)
		return
	}

	if filter.node == "" { // the cluster's list has neither an order nor pages
		replyList(w, c.Format, slices.Concat(asAny(rows), asAny(theirs.Data)), 0)
		return
	}
	page := mergeRows(rows, theirs.Data)[pushed:]
	replyList(w, c.Format, page[:min(limit, len(page))], theirs.Total+len(rows))
}

func asAny[T any](items []T) []any {
	all := make([]any, len(items))
	for i, item := range items {
		all[i] = item
	}
	return all
}

// pagingOf returns the part of a node's list that a call asks for. The host must answer a call that isn't valid.
func pagingOf(c call.Call) (start, limit int, valid bool) {
	const hostsLimit = 50
	valid = true
	number := func(name string, otherwise int) int {
		if !c.Params.Has(name) {
			return otherwise
		}
		n, err := strconv.ParseUint(c.Params.Get(name), 10, 62)
		valid = valid && err == nil
		return int(n)
	}

	start, limit = number("start", 0), number("limit", hostsLimit)
	return start, limit, valid
}

// mergeRows puts our rows among those of a node, whose order stays.
func mergeRows(ours []taskRow, theirs []json.RawMessage) []any {
	slices.SortStableFunc(ours, compareRows)

	all := make([]any, 0, len(ours)+len(theirs))
	for _, text := range theirs {
		var next taskRow
		_ = json.Unmarshal(text, &next) // a member of another type doesn't keep the times from being read
		for len(ours) > 0 && compareRows(ours[0], next) <= 0 {
			all, ours = append(all, ours[0]), ours[1:]
		}
		all = append(all, text)
	}
	return append(all, asAny(ours)...)
}

// compareRows orders tasks as a node does: first the active ones, oldest first, and then the others, the last to end first.
func compareRows(a, b taskRow) int {
	switch {
	case a.EndTime == 0 && b.EndTime == 0:
		return cmp.Compare(a.StartTime, b.StartTime)
	case a.EndTime == 0:
		return -1
	case b.EndTime == 0:
		return 1
	}
	return cmp.Compare(b.EndTime, a.EndTime)
}

// ownRows returns the writ tasks that the caller sees in a list. It fails if the host can't identify the caller at the moment.
func (g *Gateway) ownRows(r *http.Request, filter taskFilter) ([]taskRow, error) {
	who, err := g.cfg.Callers.Identify(r.Context(), r)
	switch {
	case errors.As(err, new(*Refusal)):
		return nil, nil // the host will refuse the call
	case err != nil:
		return nil, err
	}

	tasks, err := g.callersTasks(r.Context(), who, filter)
	if err != nil {
		g.cfg.Log.Warn("a client's tasks can't be listed", "client", who.Client, "err", err)
		return nil, nil
	}

	var rows []taskRow
	for _, t := range append(tasks, g.colleaguesTasks(r, who, filter, tasks)...) {
		u, err := ParseUPID(t.Order.UPID)
		if err != nil {
			continue
		}

		if u.Shared() && t.Order.Client == who.Client { // colleagues may not see all of its guests
			if slices.ContainsFunc(rows, func(row taskRow) bool { return u.sharesWith(row.UPID) }) {
				continue
			}
			s, err := g.ordersSharing(r.Context(), who.Client, u)
			if err != nil {
				continue
			}
			t = g.visibleOrders(r, s).task()
			u, _ = ParseUPID(t.Order.UPID)
		}

		if row := g.rowOf(r, t, u, filter.node != ""); filter.admits(u) && filter.admitsState(row) {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// callersTasks returns a caller's newest tasks that a filter may admit, and the older ones that still wait. One order stands for all
// that share its task.
func (g *Gateway) callersTasks(ctx context.Context, who Caller, filter taskFilter) ([]orders.Task, error) {
	listed := make(map[string]bool)
	isNew := func(o *client.Order) bool {
		upid := followedUPID(o)
		u, err := ParseUPID(upid)
		return err == nil && o.Client == who.Client && !listed[upid] && filter.admits(u)
	}

	tasks, err := g.cfg.Orders.TasksMatching(ctx, who.Client, mostListed, func(o *client.Order) bool {
		if !isNew(o) {
			return false
		}
		listed[followedUPID(o)] = true
		return true
	})
	if err != nil || len(listed) < mostListed || filter.source == "archive" {
		return tasks, err
	}

	older, err := g.cfg.Orders.Noteworthy(ctx, isNew)
	if err != nil {
		g.cfg.Log.Warn("a client's older tasks can't be listed", "client", who.Client, "err", err)
	}
	return append(tasks, older...), nil
}

// followedUPID returns the task by which an order's own client follows it.
func followedUPID(o *client.Order) string {
	if u, err := ParseUPID(o.UPID); err == nil && u.Shared() {
		return sharedUPIDOf(o)
	}
	return o.UPID
}

// rowOf returns a task as a node's list, or else the cluster's, shows it to the sender of a request.
func (g *Gateway) rowOf(r *http.Request, t orders.Task, u UPID, ofNode bool) taskRow {
	row := taskRow{UPID: t.Order.UPID, Node: u.Node, StartTime: u.Start.Unix(), Type: u.Type, ID: u.ID}
	row.User, row.TokenID = u.user()

	// In the cluster's list, a process id means that the task is running: the page then shows a spinner instead of the text.
	ended, waits := t.Phase == orders.Ended, t.Waits != "" && fromPage(r)
	if ofNode {
		row.PID, row.PStart = u.PID, u.PStart
	} else if !ended && !waits {
		row.PID = u.PID
	}

	switch {
	case ended:
		row.EndTime, row.Status = t.EndAt.Unix(), safeText(g.visibleTask(r, t).Exit)
	case waits:
		row.Status = "WARNINGS: " + safeText(g.visibleTask(r, t).Waits) // the page shows any other text as an error
	case ofNode:
		row.Status = running
	}

	if fromPage(r) {
		g.reword(r.Context(), &row, t)
	}
	return row
}

// reword gives people more detail in a row than a task of the host could. Tools get the row unchanged.
func (g *Gateway) reword(ctx context.Context, row *taskRow, t orders.Task) {
	if title := t.Order.Intent.Params.CallTitle(); title != "" {
		row.Type, row.ID = notInTitles.ReplaceAllString(title, " "), "" // the page shows a type that it doesn't know as it is
	}
	switch kept, err := g.cfg.Orders.KeptNote(ctx, t); {
	case err != nil:
		row.Status = "WARNINGS: writ can't read what became of the guest"
	case kept != "":
		row.Status = "WARNINGS: " + safeText(kept)
	}
}

// notInTitles keeps markup out of the page. A title can have a value that the caller chose.
var notInTitles = regexp.MustCompile(`[^A-Za-z0-9 _.,:/@-]+`)
