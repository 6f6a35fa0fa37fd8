package gateway

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// prune orders a backup-delete for each backup that the host would prune now. People approve these backups, not a rule that
// would select others by the time it runs.
func (g *Gateway) prune(w http.ResponseWriter, r *http.Request, c call.Call, v call.Verdict) {
	who, ok := g.identify(w, r, c)
	if !ok {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), orderTime)
	defer cancel()
	all, err := g.pruneIntents(ctx, r, c, v.Intent.Target.Node)
	switch {
	case err != nil:
		refuseCaller(w, c, err)
		return
	case len(all) > signedop.MaxBatch:
		g.refuse(w, r, c, call.Verdict{Why: fmt.Sprintf(
			"prune-backups: it would delete %d backups, and people can approve %d at once: "+
				"prune one guest (vmid), or prune in several steps",
			len(all), signedop.MaxBatch)})
		return
	case len(all) == 0:
		// The client expects a task. This one deletes nothing, even if a backup was made since the preview.
		c.Params["prune-backups"] = []string{"keep-all=1"}
		r.URL.RawQuery = url.Values(c.Params).Encode()
		g.pass(w, r, c, nil)
		return
	}

	if why := g.whyNoRoleApproves(ctx, all[0]); why.Exists() {
		g.refuse(w, r, c, call.Verdict{Why: why.String()})
		return
	}

	by := g.callerWithSharedTask(r, c, who)
	upids, reasons := make([]string, len(all)), make([]string, len(all))
	var orders errgroup.Group
	orders.SetLimit(guestsAtOnce) // an order only counts until it is on record, which may take a read of its guest
	for i, in := range all {
		orders.Go(func() error {
			if t, err := g.cfg.Orders.Order(ctx, by, in); err != nil {
				reasons[i] = fmt.Sprintf("backup %s: %v", in.Target.Volume, err)
			} else {
				upids[i] = t.Order.UPID
			}
			return nil
		})
	}
	_ = orders.Wait()

	if reasons = slices.DeleteFunc(reasons, func(s string) bool { return s == "" }); len(reasons) > 0 {
		// Don't return a task for the other backups: it would end with OK, although these aren't deleted.
		why := fmt.Sprintf("%d of %d backups can't be deleted: %s", len(reasons), len(all), reasons[0])
		if len(reasons) < len(all) { // a refusal would mean that nothing has changed
			why = "the prune was partly accepted, so some backups are being deleted or wait for approval. " + why
			ReplyError(w, c.Format, http.StatusInternalServerError, why, nil)
			return
		}
		g.refuse(w, r, c, call.Verdict{Why: why})
		return
	}

	ReplyData(w, c.Format, g.sharedUPID(ctx, who.Client, upids))
}

// whyNoRoleApproves returns why the policy forbids a prune, of which in is one deletion. The client gets its task before any deletion is
// judged, so this is the only refusal that a script sees in the status.
//
// Rules grant backups by node and storage, which all deletions share. The host may know further names of the storage, but those can only
// narrow a rule. A standing order needs such a rule, too.
func (g *Gateway) whyNoRoleApproves(ctx context.Context, in op.Intent) op.Obstacle {
	policy, err := g.cfg.Policy(ctx)
	if err != nil {
		return op.Obstacle{} // each deletion is judged anyway
	}

	facts := op.Facts{Found: true, Node: in.Target.Node, Storages: []string{in.Target.Storage()}}
	terms, no := gate.RoleFor(policy, gate.Site{}, in, facts, "", "", false)
	if terms.Role != "" {
		return op.Obstacle{}
	}

	why := fmt.Sprintf("people can't be asked to prune storage %s: %s", in.Target.Storage(), no.Detail)
	if no.Reason == gate.OutOfScope {
		why += ". If the storage is newer than the policy, sudo writ setup offers to add a rule for all storages"
	}
	return op.Because(why)
}

// mayPruneStorage reports whether a call prunes a whole storage, and the host would allow that. That right covers neither the preview nor
// the deletion of a single backup (pve-storage API2/Storage/PruneBackups.pm).
func (g *Gateway) mayPruneStorage(ctx context.Context, r *http.Request, c call.Call) (bool, error) {
	if c.Params.Has("vmid") {
		return false, nil
	}

	storage := path.Base(path.Dir(c.Path))
	err := g.cfg.Callers.meets(ctx, r, needAny("/storage/"+storage, "Datastore.Allocate"))
	if isForbidden(err) {
		return false, nil
	}
	return err == nil, err
}

// pruneIntents returns an intent for each backup that the host's preview marks for removal, if the caller may delete them all.
func (g *Gateway) pruneIntents(ctx context.Context, r *http.Request, c call.Call, node string) ([]op.Intent, error) {
	session, err := g.cfg.Callers.SessionOf(r)
	if err != nil {
		return nil, err
	}

	mayPruneAll, err := g.mayPruneStorage(ctx, r, c)
	if err != nil {
		return nil, err
	}
	var reader dataReader = session
	if mayPruneAll {
		reader = changeReader{g, session}
	}

	var preview []struct {
		VolID string `json:"volid"`
		Mark  string `json:"mark"`
	}
	if err := reader.Read(ctx, c.Path, url.Values(c.Params).Encode(), &preview); err != nil {
		return nil, err
	}

	var all []op.Intent
	allowed := make(map[int]bool) // by owner
	for _, backup := range preview {
		if backup.Mark != "remove" {
			continue
		}
		in := op.Intent{Class: op.BackupDelete, Target: op.Target{Node: node, Volume: backup.VolID}}
		if err := in.Check(); err != nil {
			return nil, &Refusal{Status: http.StatusBadRequest, Text: err.Error()}
		}

		if owner := in.Target.Owner(); !mayPruneAll && !allowed[owner] {
			one := call.Call{Method: http.MethodDelete, Path: strings.TrimSuffix(c.Path, "prunebackups") + "content/" + backup.VolID}
			if err := g.cfg.Callers.May(ctx, r, one, in); err != nil {
				return nil, err
			}
			allowed[owner] = true
		}
		all = append(all, in)
	}
	return all, nil
}
