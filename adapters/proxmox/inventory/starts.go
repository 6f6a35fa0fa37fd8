package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/internal/wait"
)

// startTypes are the tasks that start a guest (including by HA, at boot and from hibernation), or create one with its VMID.
// A restored container keeps everything that identifies it. So does a guest that is rolled back, unless it has a generation ID,
// and a rollback to saved memory starts a machine without another task. A tunnel brings a guest back from another cluster, where
// it may have run.
var startTypes = []string{
	"qmstart", "qmresume", "qmcreate", "qmrestore", "qmrollback", "qmtunnel",
	"vzstart", "vzcreate", "vzrestore", "vzrollback", "vzmtunnel",
}

// newRows is the size of the first page when only new tasks are read.
const newRows = 50

// nodeStarts is what a node's tasks have shown so far. It outlasts the node's own history. Times are by this machine's
// clock, and are the latest at which something can have happened.
type nodeStarts struct {
	lock chan struct{} // guards the other fields; callers can stop waiting for it

	read    time.Time         // when the last successful read began
	last    string            // the newest ended task
	running map[string]bool   // the tasks that were running then
	from    time.Time         // no task that ended later is missing
	started map[int]start     // the last one of each VMID
	moved   map[int]time.Time // when the last migration of each VMID ended
}

type start struct {
	upid string
	at   time.Time
	// onNode is the date in the task's id, by the node's clock.
	onNode time.Time
}

// FollowStarts reads the new tasks of all nodes that are on. It returns for each VMID when a task last started or replaced
// it, at the latest. That is a hint, because tasks can be missing: only Started proves that there was none. With an error it
// returns what it knows of the other nodes.
func (cl *Cluster) FollowStarts(ctx context.Context) (map[int]time.Time, error) {
	state, err := cl.State(ctx, cl.ActiveFront(ctx))
	failed, all := []error{err}, make(map[int]time.Time)
	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		if !state.Online[node] {
			continue // it starts nothing, and keeps its list
		}
		failed = append(failed, cl.followStarts(ctx, node, func(n *nodeStarts) {
			for vmid, s := range n.started {
				all[vmid] = journal.Later(all[vmid], s.at)
			}
		}))
	}
	return all, errors.Join(failed...)
}

// followStarts brings a node's record up to date, and passes it to use. Callers that have waited for one read share the next.
func (cl *Cluster) followStarts(ctx context.Context, node string, use func(*nodeStarts)) error {
	asked := api.ReadSince(ctx)
	cl.mu.Lock()
	n := cl.starts[node]
	if n == nil {
		n = &nodeStarts{lock: make(chan struct{}, 1), started: make(map[int]start), moved: make(map[int]time.Time)}
		cl.starts[node] = n
	}
	cl.mu.Unlock()
	if !wait.ForSlot(ctx, n.lock) {
		return ctx.Err()
	}
	defer func() { <-n.lock }()
	if !n.read.After(asked) {
		if err := cl.readStarts(api.ReadAgain(ctx), node, n); err != nil {
			return err
		}
	}
	use(n)
	return nil
}

// readStarts adds a node's new tasks to its record. An error leaves the record as it was.
func (cl *Cluster) readStarts(ctx context.Context, node string, n *nodeStarts) error {
	began := time.Now()
	rows, joins, err := cl.tasksAbove(ctx, node, n.last)
	if err != nil {
		return err
	}
	seen := time.Now()

	// Reading the clock needs the same privilege as seeing all tasks. So a list that was silently filtered, which
	// lacks the last task, ends in an error here.
	var there, here time.Time
	if !joins || slices.ContainsFunc(rows, startsOrMoves) {
		if there, err = cl.NodeTime(ctx, node); err != nil {
			return err
		}
		here = time.Now()
	}

	latest := func(second int64) time.Time {
		at := here.Add(time.Unix(second+1, 0).Sub(there))
		if joins {
			at = journal.Later(at, n.read) // the last read didn't show it, even if the node's clock was set since
		}
		if at.After(seen) {
			return seen
		}
		return at
	}

	last := ""
	oldest := seen
	size := 0
	running := make(map[string]bool)
	for _, row := range rows {
		size += len(row.UPID) + len(" 6B03E1E0 \n") + len(row.Status) // its line in the node's index
		ended := seen
		if row.End == nil {
			running[row.UPID] = true
		} else {
			ended = latest(int64(*row.End))
			last = cmp.Or(last, row.UPID)
			oldest = ended
		}
		if startsOrMoves(row) {
			n.note(row.UPID, latest, ended)
		}
	}

	if !joins {
		// On the first read, a short history shows that it was never truncated.
		if n.last != "" || len(rows) >= rowsKept || size >= bytesKept {
			n.from = journal.Later(n.from, oldest)
		}
		n.last = ""
	}

	n.read = began
	n.last = cmp.Or(last, n.last)
	n.running = running
	return nil
}

// note records a task that starts or moves a guest.
func (n *nodeStarts) note(upid string, latest func(second int64) time.Time, ended time.Time) {
	u, _ := api.ParseUPID(upid) // startsOrMoves has parsed it
	vmid, err := strconv.Atoi(u.ID)
	switch at := latest(int64(u.Start)); {
	case err != nil:
	case strings.HasSuffix(u.Type, "migrate"):
		// A migration moves the guest at its end, which can be hours after its start.
		n.moved[vmid] = journal.Later(n.moved[vmid], ended)
	case !n.running[upid] && at.After(n.started[vmid].at):
		n.started[vmid] = start{upid, at, time.Unix(int64(u.Start), 0)}
	}
}

func startsOrMoves(row TaskRow) bool {
	u, err := api.ParseUPID(row.UPID)
	return err == nil && (slices.Contains(startTypes, u.Type) || strings.HasSuffix(u.Type, "migrate"))
}

// tasksAbove returns a node's running tasks and those that ended after another one, newest first, and whether the list still has
// that one. Tasks that begin meanwhile move rows to later pages, so a task can come twice.
func (cl *Cluster) tasksAbove(ctx context.Context, node, last string) (rows []TaskRow, found bool, err error) {
	limit := PageRows
	if last != "" {
		limit = newRows
	}
	// Pages overlap: a task that has just ended can be listed twice, and later rows move up when that is over.
	const overlap = 10
	for from := 0; from < pagesMost*PageRows; from, limit = from+limit-overlap, PageRows {
		page, err := cl.ListTasks(ctx, node, url.Values{"limit": {fmt.Sprint(limit)}, "source": {"all"}, "start": {fmt.Sprint(from)}})
		if err != nil {
			return nil, false, err
		}
		if i := slices.IndexFunc(page, func(row TaskRow) bool { return row.UPID == last && row.End != nil }); i >= 0 {
			return append(rows, page[:i]...), true, nil
		}
		rows = append(rows, page...)
		if len(page) < limit {
			break
		}
	}
	return rows, false, nil
}
