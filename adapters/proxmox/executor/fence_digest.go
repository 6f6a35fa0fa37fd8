package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// invalidateDigest is the fence for requests that name the digest of the configuration that they change. It changes that digest by
// a line in the guest's notes, so the request can't take effect any more. Each such line is unique, so writ's next one doesn't
// restore the digest. The line stays until the guest is set aside or kept.
//
// The fence has a digest only if its own write has changed the configuration. Then the request had not taken effect before either.
// Otherwise others have changed the configuration, and the target itself must show what became of the request.
func invalidateDigest(ctx context.Context, h *Connection, t Attempt) (host.Fence, error) {
	var last error
	line := inventory.KeptLine(string(t.Announced.Nonce))
	written := false // the host has accepted the digest, or may have
	for try := 0; ; try++ {
		at, err := h.LocateFor(ctx, t.Node, t.Guest)
		if err != nil {
			return host.Fence{Reasons: []string{fmt.Sprintf("the guest could not be read: %v", err)}}, ctx.Err()
		}

		now := at.Config.Seen
		changed := at.Found && now.Digest != t.Seen.Digest
		hasOwnLine := strings.Contains(at.Config.Option("description"), line)
		changedByFence := changed && written && now.Protection == t.Seen.Protection
		refused := api.AsStatus(last) != nil && !inventory.IsConfigConflict(last) // such as a lock, or a missing right
		switch {
		case hasOwnLine, changedByFence:
			const why = "the guest's configuration was changed, so the call no longer matches it"
			return host.Fence{Confirmed: true, Digest: now.Digest, Reasons: []string{why}}, nil
		case !at.Found || changed:
			const why = "others have changed the guest's configuration, so the call no longer matches it"
			return host.Fence{Confirmed: true, Gone: !at.Found, Reasons: []string{why}}, nil
		case try == protectTries, errors.Is(last, errPending), refused:
			why := fmt.Sprintf("the guest's configuration could not be changed, so the call may still match it: %v", last)
			return host.Fence{Reasons: []string{why}}, ctx.Err()
		}

		query := harmlessChange(&at.Config, line)
		query.Set("digest", now.Digest)
		last = h.Configure(ctx, api.Mutation{
			Kind: api.ChangeDigest, Scope: api.Scope{Node: now.Node, Guest: t.Guest},
			Request: op.Request{Method: http.MethodPut, Path: api.GuestPath(now.Node, t.Guest) + "/config", Query: query.Encode()},
		})
		written = !query.Has("description") && (last == nil || inventory.MayHaveWritten(last))
	}
}

// harmlessChange returns a write that changes a configuration's digest and nothing that matters. If the notes have no room for the
// line, it spells autostart that is off in another way.
func harmlessChange(config *inventory.GuestConfig, line string) url.Values {
	notes := inventory.AddLine(config.Option("description"), line)
	switch {
	case inventory.NotesFit(notes):
	case config.Option("onboot") == "":
		return url.Values{"onboot": {"0"}}
	case config.Option("onboot") == "0":
		return url.Values{"delete": {"onboot"}}
	}
	return url.Values{"description": {notes}}
}
