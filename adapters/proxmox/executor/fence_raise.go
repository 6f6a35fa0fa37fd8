package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// fencing raises the fence against an attempt's request that may still arrive. What stops it depends on where it is:
//
//   - Before the host checks its credential: the token is dead, and the guest's node has shown so. The answer to the
//     write isn't enough, as it comes from another copy of the cluster's files.
//   - After that check, with a task that waits or hasn't begun: the guest's protection. Its write takes the lock under
//     which a destroy works, and a destroy checks the protection again under that lock. So after the write every destroy
//     of this guest has ended or will fail. The same holds for a restore over a VM (restoreGuard), but not over a
//     container, and for no other class.
//
// Both are needed: the first doesn't reach a request after the check, and others can remove the second, after which a
// waiting request with a valid token would destroy the guest.
type fencing struct {
	host    *Connection
	attempt Attempt
	reasons []string
	gone    bool
	digest  string
	// voidAt is when the guest's node refused the token.
	voidAt time.Time
	// recordsWrite means that the write of the protection is recorded before it is sent. recorded is what the ledger
	// has of that write, and protection what it will have.
	recordsWrite         bool
	recorded, protection *op.Protection
	// written means that the recorded write may have been sent and so may be what protects the guest.
	written bool
}

// planLifetime is how long after its planning a dead process's write counts as possibly sent. It is enough for a restart
// or take-over. A person who protects the guest of an op that hangs takes longer, and that protection must not be
// removed.
const planLifetime = 2 * time.Minute

func (f *fencing) addReason(format string, args ...any) {
	f.reasons = append(f.reasons, fmt.Sprintf(format, args...))
}

// raiseFence raises the fence against an attempt's request. It may be repeated and only makes a token's expiry and a
// guest's protection stricter. liftFence removes the protection.
//
// With the attempt's own token, the fence is confirmed if the guest's node says that the token is dead, the guest is
// the announced one and protected, and the node's tasks were read once more. With a shared token it is never
// confirmed: a waiting request destroys the guest when its protection is removed.
//
// The fence also stays unconfirmed if the protection doesn't stop the request, or only stops it early on. In the latter case
// the guest is protected nevertheless. Nor is it confirmed if the guest is gone: it can't be protected, and a request
// after the check could destroy a later guest with the VMID.
//
// recorded is the ledger's record of the fence, or nil. If it has no plan for the present configuration, raiseFence returns
// one and stops there.
//
// A fence doesn't stop the attempt's tasks that have begun. The reasons name them, and FindTasks finds them. An error
// means that ctx has ended.
func raiseFence(ctx context.Context, h *Connection, t Attempt, recorded *op.Fenced) (host.Fence, error) {
	held := t.requestDescription().Protection
	// The record lets writ recognise its own protection, and remove it later. In the recycle bin the protection stays, and the record
	// shows that a person may have removed it to keep the guest. If the fence can never be complete, a person removes the protection.
	f := &fencing{host: h, attempt: t, recordsWrite: t.Token.Name != "" && held == class.Respected}
	if recorded != nil {
		f.recorded, f.written = recorded.Protection, time.Since(recorded.At).Abs() < planLifetime
	}

	guest := false
	switch {
	case held == class.Respected:
		guest = f.protect(ctx)
	case held == class.ReadEarly:
		// Never confirmed: the request may wait for the guest's lock after it has checked the old protection,
		// and effect none must not be recorded then.
		f.protect(ctx)
		f.addReason("the host reads the protection of a container before it takes the lock of its configuration, "+
			"and not again: a %s that waits in between is not held back, and one may still be waiting on node %s", t.Class, t.Node)
	case !t.ByRoot:
		f.addReason("nothing at the host holds back a call of class %s that had passed the check of its token, "+
			"and one may still be waiting on node %s", t.Class, t.Node)
	}

	if _, planned := f.protection.Planned(); planned {
		return host.Fence{Protection: f.protection, Reasons: f.reasons}, nil
	}

	// This comes after the write of the protection, as a node that is behind can take long to confirm it.
	token := f.revokeToken(ctx)
	tasks := f.rereadTasks(ctx)
	if err := ctx.Err(); err != nil {
		return host.Fence{}, fmt.Errorf("fence %s: %w", t.Target, err)
	}

	fence := host.Fence{
		Confirmed: token && guest && tasks, Gone: f.gone, Digest: f.digest, Protection: f.protection, Reasons: f.reasons,
	}
	if fence.Confirmed {
		fence.VoidAt = f.voidAt
	}
	return fence, nil
}

// revokeToken returns true if the guest's node refuses the token from now on.
func (f *fencing) revokeToken(ctx context.Context) bool {
	switch {
	case f.attempt.ByRoot:
		f.addReason("the call was sent with a ticket of %s, which can't be made void: "+
			"one still waiting on node %s would wipe whatever disk is at %s then", api.RootUser, f.attempt.Node, f.attempt.Target.Disk)
		return false
	case f.attempt.Token.Name == "":
		f.addReason("the call was sent with a token that others use too, so it can't be made void: "+
			"a request still waiting on node %s can take effect once nothing protects the target", f.attempt.Node)
		return false
	case f.attempt.Token.Untouchable != "":
		f.addReason("the attempt's token can't be made void: %s", f.attempt.Token.Untouchable)
		return false
	}

	by := api.Scope{User: f.host.Service.User, Token: f.attempt.Token.Name}
	at, other, err := f.host.QuorateEndpoint(ctx, f.attempt.Node)
	if err == nil {
		comment := fmt.Sprintf("writ tombstone op=%s attempt=%d %s",
			f.attempt.Announced.OpID, f.attempt.Announced.Attempt, f.attempt.tokenComment())
		_, err = f.host.Service.Revoke(ctx, at, by, comment)
	}
	switch {
	case err != nil:
		f.addReason("the attempt's token could not be made void: %v", err)
	case other:
		f.addReason("the attempt's token was made void through another node (%s)", at.URL.Host)
	default:
		f.addReason("the attempt's token was made void through the guest's own node, there was no other to ask")
	}

	// Read even after an error, as the write may have succeeded or the token may have been revoked before.
	if err := f.awaitRevocation(ctx, by); err != nil {
		f.addReason("node %s is not known to refuse the attempt's token: %v. "+
			"If it can't be asked, its own clock ends the token at the end of its lease, "+
			"after which it starts nothing new; ask again, and look at its tasks, when it is back", f.attempt.Node, err)
		return false
	}
	f.addReason("node %s itself shows the token as void", f.attempt.Node)

	if f.voidAt, err = f.host.NodeTime(ctx, f.attempt.Node); err != nil {
		// Without the time, it isn't known when the guest's protection may be removed.
		f.addReason("its clock could not be read: %v", err)
		return false
	}
	return true
}

// awaitRevocation waits until the guest's node shows the token as dead.
func (f *fencing) awaitRevocation(ctx context.Context, by api.Scope) error {
	// SyncTimeout limits the polling. However short it is, the node gets the usual time for an answer.
	polling, stop := context.WithTimeout(ctx, f.host.SyncTimeout)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, max(f.host.SyncTimeout, inventory.DefaultSyncTimeout))
	defer cancel()

	at, err := f.host.DirectEndpoint(ctx, f.attempt.Node)
	if err != nil {
		return err
	}

	var known error // the node's last state
	for pause := inventory.FirstPause; ; pause = min(2*pause, inventory.LastPause) {
		t, found, err := f.host.Service.Read(ctx, at, by)
		switch {
		case err != nil && known != nil && ctx.Err() != nil:
			return known // only this last read was interrupted
		case err != nil && !api.Unanswered(err):
			return err
		case err == nil && found && t.Expire == access.VoidExpiry:
			return nil
		case err == nil && found:
			known = errors.New("it still shows the token as valid, so it lags behind the other nodes")
		case err == nil:
			known = errors.New("it doesn't show the token yet, so it lags behind the other nodes")
		default:
			known = err
		}

		if inventory.Wait(polling, pause) != nil {
			return known
		}
	}
}

// rereadTasks reads the node's tasks once more.
func (f *fencing) rereadTasks(ctx context.Context) bool {
	var s host.TaskSearch
	s.Exact = f.attempt.Token.Name != ""
	tr, err := f.host.filterFor(ctx, f.attempt)
	if err == nil {
		err = f.host.searchNode(ctx, tr, &s)
	}
	if err != nil {
		f.addReason("the tasks of node %s could not be searched: %v", f.attempt.Node, err)
		return false
	}
	for _, upid := range s.UPIDs {
		f.addReason("a task that may be this attempt's has begun, follow it: %s", upid)
	}
	if len(s.UPIDs) == 0 {
		f.addReason("no task of the attempt was found on node %s", f.attempt.Node)
	}
	f.reasons = append(f.reasons, s.Reasons...)
	return true
}
