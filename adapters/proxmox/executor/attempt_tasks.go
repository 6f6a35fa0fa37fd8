package executor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// Limits of the search for tasks.
const (
	// clockTolerance is how much a clock's present offset may differ from that at the announcement.
	clockTolerance = 10 * time.Second
	// clockResolution is how much two readings of a steady clock's offset may differ: each lacks its fraction, and takes time.
	clockResolution = 2 * time.Second
	// optionalReadTimeout limits optional reads.
	optionalReadTimeout = 5 * time.Second
)

// A Connection is how executors reach the host: they read the cluster with it, find the tasks of attempts, and raise fences.
type Connection struct {
	*inventory.Cluster

	Service *access.ServiceUser // nil if there is none
}

// filterFor returns the filter for an attempt's tasks. Its start time comes from the announced node's present clock
// and, with the attempt's own token, also from its clock before the token was made. The earlier one counts, in case
// the clock was changed.
func (h *Connection) filterFor(ctx context.Context, t Attempt) (inventory.TaskFilter, error) {
	there, err := h.NodeTime(ctx, t.Node)
	if err != nil {
		return inventory.TaskFilter{}, err
	}
	ahead := time.Until(there) // of our clock, minus the time that the answer took
	tr := inventory.TaskFilter{
		Node: t.Node, Type: t.TaskType, ID: t.TaskID, User: t.Announced.Credential, Own: t.Token.Name != "",
		From: t.Announced.At.Add(ahead - clockTolerance).Unix(),
	}
	switch then, known, err := h.clockBefore(ctx, t); {
	case err != nil:
		tr.Unsure = err.Error()
	case known:
		tr.From = min(tr.From, then.Add(-clockTolerance).Unix())
		// If the clock was set back since, a later task may bear an earlier time.
		if setBack := then.Sub(t.Announced.At.Add(ahead)); setBack < clockResolution {
			tr.Reread = then.Unix()
		}
	}
	return tr, nil
}

// clockBefore returns the node's clock from before the attempt's token was made, which the token's comment has. known
// is false for a shared token, and for a tombstone made without a token, with which nothing was ever sent.
func (h *Connection) clockBefore(ctx context.Context, t Attempt) (then time.Time, known bool, err error) {
	switch {
	case t.Token.Name == "":
		return time.Time{}, false, nil
	case t.Token.Untouchable != "":
		return time.Time{}, false, errors.New(t.Token.Untouchable)
	}
	// Read it at the node itself, where a fence has seen the token.
	token, found, err := h.Service.Read(ctx, h.At(t.Node), api.Scope{User: h.Service.User, Token: t.Token.Name})
	switch {
	case err != nil:
		return time.Time{}, false, err
	case !found:
		return time.Time{}, false, errors.New("the attempt's token is not there")
	}
	then, known = access.ParseClockNote(token.Comment)
	return then, known, nil
}

// searchNode searches the announced node. Its clock could only be read with Sys.Audit there, which also shows all
// tasks.
func (h *Connection) searchNode(ctx context.Context, t inventory.TaskFilter, s *host.TaskSearch) error {
	found, reaches, err := h.MatchingTasks(ctx, t)
	addTasks(s, found...)
	if err != nil {
		return err
	}
	since := time.Unix(t.From, 0).UTC().Format(time.RFC3339)
	s.Complete = reaches && t.Unsure == ""
	switch {
	case s.Complete:
		s.Reasons = append(s.Reasons, fmt.Sprintf("node %s was asked for all its tasks since %s", t.Node, since))
	case reaches:
		s.Reasons = append(s.Reasons,
			fmt.Sprintf("node %s was asked for its tasks since %s by its clock, "+
				"but writ can't tell what that clock showed at the launch: %s", t.Node, since, t.Unsure))
	default:
		s.Reasons = append(s.Reasons,
			fmt.Sprintf("the task history of node %s does not reach back to %s: "+
				"it has been cut off, or the node had none before", t.Node, since))
	}
	return nil
}

// searchLog searches the cluster's log, the only place with tasks that never got into a node's list.
func (h *Connection) searchLog(ctx context.Context, t inventory.TaskFilter, s *host.TaskSearch) {
	if t.User != h.TokenID && !h.SeesLog(ctx) {
		who := h.TokenID
		if h.Service != nil {
			who = h.Service.User
		}
		s.Reasons = append(s.Reasons,
			fmt.Sprintf("the cluster's log, which shows tasks that never got into a list, is hidden from %s: "+
				"give it Sys.Syslog on /", who))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, optionalReadTimeout)
	defer cancel()
	tasks, err := h.LoggedTasks(ctx)
	if err != nil {
		s.Reasons = append(s.Reasons, "the cluster's log could not be read: "+err.Error())
		return
	}
	for _, u := range tasks {
		if t.Matches(u) {
			addTasks(s, u.String())
		}
	}
}

// searchOtherNodes searches the other nodes that are online.
func (h *Connection) searchOtherNodes(ctx context.Context, t inventory.TaskFilter, s *host.TaskSearch) {
	ctx, cancel := context.WithTimeout(ctx, optionalReadTimeout)
	defer cancel()

	state, err := h.State(ctx, h.ActiveFront(ctx))
	if err != nil {
		s.Reasons = append(s.Reasons, "the other nodes could not be listed: "+err.Error())
		return
	}

	query := url.Values{"limit": {fmt.Sprint(inventory.PageRows)}, "source": {"all"}, "typefilter": {t.Type}}
	for _, node := range slices.Sorted(maps.Keys(state.Online)) {
		if node == t.Node || !state.Online[node] {
			continue
		}
		rows, err := h.ListTasks(ctx, node, query)
		if err != nil {
			s.Reasons = append(s.Reasons,
				fmt.Sprintf("node %s, which can't have run the request, could not be asked: %v", node, err))
			continue
		}
		for _, row := range rows {
			if u, err := api.ParseUPID(row.UPID); err == nil && t.Matches(u) {
				addTasks(s, row.UPID)
			}
		}
	}
}

func addTasks(s *host.TaskSearch, upids ...string) {
	for _, upid := range upids {
		if !slices.Contains(s.UPIDs, upid) {
			s.UPIDs = append(s.UPIDs, upid)
		}
	}
}

// errPending means that a write was not sent, because it would have applied changes that writ was not ordered to make.
var errPending = errors.New("the configuration was left alone")

// Configure changes a guest's configuration as the service user, or with the API token if there is none. The host can report an
// error after it has written: see inventory.MayHaveWritten.
func (h *Connection) Configure(ctx context.Context, m api.Mutation) error {
	switch pending, err := h.PendingChanges(ctx, m.Scope.Node, m.Scope.Guest); {
	case inventory.IsNoGuest(err, m.Scope.Node, m.Scope.Guest):
		return err
	case err != nil:
		return api.NotSent(m, fmt.Errorf("look for pending changes: %w", err))
	case len(pending) > 0:
		return fmt.Errorf("%w: %s", errPending, op.PendingAdvice(m.Scope.Node, m.Scope.Guest.VMID, pending))
	}
	at := h.At(m.Scope.Node)
	if h.Service != nil {
		_, err := h.Service.SendAsUser(ctx, at, m)
		return err
	}
	_, err := h.Send(ctx, at, m, h.Token, h.PollTimeout)
	return err
}
