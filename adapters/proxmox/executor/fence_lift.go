package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// liftFence removes the protection that a fence has set. It sends at most one write whose result is unknown. After that,
// call it again later, and it will read what happened.
func liftFence(ctx context.Context, h *Connection, t Attempt, own *op.Protection, notBefore time.Time) (host.Lifting, error) {
	if t.Seen.Protection {
		return host.Lifting{State: host.LeftToPeople, Reason: "the guest is in the recycle bin, so it stays protected"}, nil
	}

	written := false
	for range protectTries {
		now, l, err := checkOwnProtection(ctx, h, t, own)
		switch {
		case err != nil:
			return l, host.Definite(err) // an earlier write was refused or confirmed
		case l.State != 0:
			return l, nil
		case written:
			reason := "writ removed its protection, and the guest was protected again right after it. To remove the protection: "
			return host.Lifting{State: host.LeftToPeople, Reason: reason + unprotectCommand(now, own)}, nil
		}

		// Check the node's clock as well as the caller's, as one of them may have been changed.
		switch at, err := h.NodeTime(ctx, now.Node); {
		case err != nil:
			return host.Lifting{}, host.Definite(err)
		case at.Before(notBefore):
			reason := fmt.Sprintf("the clock of node %s says %s, it is due at %s",
				now.Node, api.FormatTime(at), api.FormatTime(notBefore))
			return host.Lifting{State: host.NotYet, Reason: reason}, nil
		}

		err = unprotect(ctx, h, now, t.Guest, &op.Protection{After: now.Digest, Line: own.Line})
		if errors.Is(err, errPending) {
			return host.Lifting{
				State:  host.LeftToPeople,
				Reason: fmt.Sprintf("%v. To remove the protection: %s", err, unprotectCommand(now, own)),
			}, nil
		}
		written = err == nil
		if written || inventory.IsConfigConflict(err) || inventory.IsNoGuest(err, now.Node, t.Guest) {
			continue // read it again
		}

		if _, l, readErr := checkOwnProtection(ctx, h, t, own); readErr == nil && l.State == host.Lifted {
			return l, nil // only the answer was lost
		}
		if re, ok := errors.AsType[*api.RequestError](err); ok && !re.Written {
			err = host.Definite(err)
		}
		return host.Lifting{}, err
	}
	return host.Lifting{}, host.Definite(errors.New("the guest's configuration keeps changing"))
}

// checkOwnProtection checks whether the guest is as the fence has left it, with the fence's own protection. If not, it returns
// the reason.
func checkOwnProtection(ctx context.Context, h *Connection, t Attempt, own *op.Protection) (op.Observed, host.Lifting, error) {
	says := func(s host.LiftState, format string, args ...any) (op.Observed, host.Lifting, error) {
		return op.Observed{}, host.Lifting{State: s, Reason: fmt.Sprintf(format, args...)}, nil
	}

	where, err := h.Locate(ctx, t.Node, t.Guest)
	if err != nil {
		return op.Observed{}, host.Lifting{}, err
	}
	if !where.Found {
		return says(host.Lifted, "there is no such guest any more")
	}

	now := where.Config.Seen
	state, err := h.Identify(ctx, h.At(now.Node))
	if err == nil && own != nil && now.Protection {
		err = h.CompareBeforeUID(ctx, &now, own.After)
	}
	switch {
	case err != nil:
		return op.Observed{}, host.Lifting{}, err
	case !state.Quorate || !state.Online[now.Node]:
		return op.Observed{}, host.Lifting{}, fmt.Errorf("node %s has no quorum", now.Node)
	case !now.Protection && own != nil && now.Digest == own.Before:
		return says(host.Lifted, "the guest's protection was taken back, and its configuration is as it was before")
	case !now.Protection:
		return says(host.Lifted, "the guest is not protected any more")
	case now.Lock != "" && now.Lock != "destroyed":
		return says(host.NotYet, "the guest is locked (%s)", now.Lock)
	case h.Service == nil:
		return says(host.LeftToPeople,
			"no service user is configured any more, and without one no protection is taken back. To remove it: %s",
			unprotectCommand(now, own))
	case own == nil:
		return says(host.LeftToPeople,
			"nothing on record says that writ has protected the guest, so someone may want it protected. "+
				"To remove the protection: %s", unprotectCommand(now, nil))
	case !now.HasDigest(own.After):
		return says(host.LeftToPeople,
			"the guest's configuration is not the one that writ had left, so someone may want it protected. "+
				"To remove the protection: %s",
			unprotectCommand(now, own))
	}
	return now, host.Lifting{}, nil
}

// toolFor returns the host's command for guests of a type.
func toolFor(t op.GuestType) string {
	if t == op.LXC {
		return "pct"
	}
	return "qm"
}

// unprotectCommand returns the command for a person on the guest's node. It deletes a line that wasn't there instead
// of setting it to 0, which would change a container's digest.
func unprotectCommand(now op.Observed, own *op.Protection) string {
	tool := toolFor(now.Type)
	if own != nil && own.Line != "" {
		return fmt.Sprintf("%s set %d --protection %s (on node %s)", tool, now.VMID, own.Line, now.Node)
	}
	return fmt.Sprintf("%s set %d --delete protection (on node %s)", tool, now.VMID, now.Node)
}

// unprotect restores the line, if the configuration is still exactly what the fence's write has left.
func unprotect(ctx context.Context, h *Connection, now op.Observed, g op.Guest, own *op.Protection) error {
	query := url.Values{"digest": {own.After}}
	if own.Line == "" {
		query.Set("delete", protectionLine)
	} else {
		query.Set(protectionLine, own.Line)
	}
	return h.Configure(ctx, api.Mutation{
		Kind: api.Unprotect, Scope: api.Scope{Node: now.Node, Guest: g, Fenced: own.After},
		Request: op.Request{Method: http.MethodPut, Path: api.GuestPath(now.Node, g) + "/config", Query: query.Encode()},
	})
}
