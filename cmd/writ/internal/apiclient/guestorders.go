package apiclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// OpOfGuest returns the newest op on the guest with a name or VMID. It explains its choice in notes.
func (c *Client) OpOfGuest(ctx context.Context, notes io.Writer, guest string) (op.Nonce, error) {
	newest, err := c.newestOp(ctx, guest)
	if err != nil {
		return "", err
	}
	if newest.Nonce == "" {
		return "", console.Usagef("%q is not an id, and no op was ordered for such a guest. For a request that is still waiting, run writ status %s",
			guest, files.ShellQuote(guest))
	}

	c.noteChoice(ctx, notes, guest, "newest op", newest.Nonce)
	return op.Nonce(newest.Nonce), nil
}

// OrderOfGuest returns the open request for the guest with a name or VMID, or else its newest order. It explains its choice in notes.
func (c *Client) OrderOfGuest(ctx context.Context, notes io.Writer, guest string) (op.Nonce, error) {
	open, err := c.openRequestOf(ctx, guest)
	if err != nil {
		return "", err
	}
	if open.Nonce != "" {
		c.noteChoice(ctx, notes, guest, "open request", open.Nonce)
		return op.Nonce(open.Nonce), nil
	}

	nonce, err := c.newestOrder(ctx, guest)
	if err != nil {
		return "", err
	}
	if nonce == "" {
		return "", console.Usagef("%q is not an id or a file, and no order that you may see is for such a guest: see writ changes", guest)
	}

	c.noteChoice(ctx, notes, guest, "newest order", nonce)
	return op.Nonce(nonce), nil
}

// newestOrder returns the nonce of a guest's newest op or request; empty if it has neither.
func (c *Client) newestOrder(ctx context.Context, guest string) (string, error) {
	newest, err := c.newestOp(ctx, guest)
	if err != nil && !hasStatus(err, http.StatusForbidden) { // a requester may only read requests
		return "", err
	}

	nonce, at := newest.Nonce, newest.Began
	for query := guestQuery(guest); query != nil; {
		list, err := c.Requests(ctx, query)
		if err != nil {
			return "", err
		}

		for _, r := range list.Requests {
			if r.MadeAt.After(at) {
				nonce, at = r.Nonce, r.MadeAt
			}
		}
		if list.Next == "" {
			break
		}
		query.Set("cursor", list.Next)
	}
	return nonce, nil
}

// newestOp returns zero if a guest has no op. It skips the recycle bin's own steps, whose success isn't that of the removal.
func (c *Client) newestOp(ctx context.Context, guest string) (ops.OpItem, error) {
	for query := guestQuery(guest); query != nil; {
		list, err := c.Ops(ctx, query)
		if err != nil {
			return ops.OpItem{}, err
		}

		for _, o := range list.Ops {
			isStepOfBin := op.Class(o.Class).Recycles()
			isReplaced := o.Status != nil && o.Status.Outcome == request.OutcomeReplaced // its void can be newer than its successor
			if !isStepOfBin && !isReplaced {
				return o, nil
			}
		}
		if list.Next == "" {
			break
		}
		query.Set("cursor", list.Next)
	}
	return ops.OpItem{}, nil
}

// guestQuery returns the filter for a guest. It is nil for an empty name, which would match every guest.
func guestQuery(guest string) url.Values {
	if strings.TrimSpace(guest) == "" {
		return nil
	}
	return url.Values{"guest": {guest}}
}

func (c *Client) noteChoice(ctx context.Context, w io.Writer, guest, what, nonce string) {
	fmt.Fprintf(w, "The %s for %s is %.8s. For all others, run writ changes --guest %[2]s\n", what, files.ShellQuote(guest), nonce)
	c.NoteSeveralGuests(ctx, w, guestQuery(guest))
}

func hasStatus(err error, status int) bool {
	p, ok := errors.AsType[*route.Problem](err)
	return ok && p.Status == status
}
