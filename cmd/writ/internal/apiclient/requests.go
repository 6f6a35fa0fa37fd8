package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Requests returns a page of the list of requests.
func (c *Client) Requests(ctx context.Context, query url.Values) (requests.OpRequestList, error) {
	return get[requests.OpRequestList](ctx, c, "/v1/requests?"+query.Encode())
}

// Withdraw withdraws or declines a request. It is safe to repeat.
func (c *Client) Withdraw(ctx context.Context, n op.Nonce, reason string) (*requests.OpRequest, error) {
	r := new(requests.OpRequest)
	return r, c.Post(ctx, "/v1/requests/"+string(n)+"/withdraw", map[string]string{"reason": reason}, r)
}

// Bin returns the guests in the recycle bin.
func (c *Client) Bin(ctx context.Context) (requests.RecycledList, error) {
	return get[requests.RecycledList](ctx, c, "/v1/bin")
}

// Dismiss takes a volume off the list of disks that destroys have left behind.
func (c *Client) Dismiss(ctx context.Context, volume string) (requests.LeftoverList, error) {
	var list requests.LeftoverList
	err := c.Post(ctx, "/v1/bin/leftovers/dismiss", map[string]string{"volume": volume}, &list)
	return list, err
}

// Request returns one request.
func (c *Client) Request(ctx context.Context, n op.Nonce) (requests.OpRequest, error) {
	return get[requests.OpRequest](ctx, c, "/v1/requests/"+string(n))
}

// RequestLink returns the address of a request's page, or "" if the service has no known address for
// people.
func (c *Client) RequestLink(ctx context.Context, n op.Nonce) string {
	page := ""
	if base, err := url.Parse(c.Base); err == nil && net.ParseIP(base.Hostname()).IsLoopback() {
		page = base.Scheme + "://" + net.JoinHostPort("localhost", base.Port()) // where browsers allow passkeys
	}
	if s, err := c.Session(ctx); err == nil && s.URL != "" {
		page = s.URL
	}
	if page == "" {
		return ""
	}
	return page + "/#/request/" + string(n)
}

// FindRequest returns the nonce of a request, given its first digits. An open request is also found by its guest's name or
// VMID.
func (c *Client) FindRequest(ctx context.Context, given string) (op.Nonce, error) {
	n, err := c.findRequest(ctx, given)
	if errors.Is(err, ErrUnknownID) {
		err = c.MentionRestore(ctx, err)
	}
	return n, err
}

func (c *Client) findRequest(ctx context.Context, given string) (op.Nonce, error) {
	if !IsID(given) {
		return c.findRequestOfGuest(ctx, given)
	}
	if given = BareID(given); IsOpID(given) {
		if o, err := c.API().Order(ctx, given, ""); err == nil { // otherwise the search below reports the error
			return o.Nonce, nil
		}
	}

	var ofGuest []string // a guest's name or VMID can look like an id
	n, err := completeNonce(given, "request that you may see", func(prefix string) ([]string, error) {
		var nonces []string
		for query := (url.Values{"limit": {"200"}}); ; {
			list, err := c.Requests(ctx, query)
			for _, r := range list.Requests {
				if strings.HasPrefix(r.Nonce, prefix) {
					nonces = append(nonces, r.Nonce)
				} else if r.IsOpen() && isForGuest(&r, given) {
					ofGuest = append(ofGuest, r.Nonce)
				}
			}

			// The open ones come first. All of them are read, so that it is never unclear which one gets approved.
			pastOpen := slices.ContainsFunc(list.Requests, func(r requests.OpRequest) bool { return !r.IsOpen() })
			hasAllCandidates := pastOpen && len(nonces) > 0
			if err != nil || list.Next == "" || hasAllCandidates {
				return nonces, err
			}
			query.Set("cursor", list.Next)
		}
	})

	switch {
	case len(ofGuest) > 0 && errors.Is(err, ErrUnknownID):
		return c.findRequestOfGuest(ctx, given)
	case len(ofGuest) > 0 && err == nil:
		return "", console.Usagef("%s is both the beginning of an id and a guest, so give the whole id: %s, or for the guest %s", given,
			string(n), strings.Join(ofGuest, ", "))
	}
	return n, err
}

// FindOrder is FindRequest, but also finds the id of a call at the gateway, or of an op. It leaves MentionRestore to the caller.
func (c *Client) FindOrder(ctx context.Context, given string) (op.Nonce, error) {
	n, err := c.findRequest(ctx, given)
	if errors.Is(err, ErrUnknownID) {
		if o, err := c.API().Order(ctx, BareID(given), ""); err == nil {
			return o.Nonce, nil
		}
	}
	return n, err
}

// isForGuest reports whether a request's target is the guest with a name or VMID.
func isForGuest(r *requests.OpRequest, guest string) bool {
	g := r.Target.Guest
	if g == nil {
		return false
	}
	hasName := guest != "" && strings.EqualFold(r.Name, guest)
	return hasName || strconv.Itoa(g.VMID) == guest
}

// OpenRequests returns all open requests that the caller may see, the newest first.
func (c *Client) OpenRequests(ctx context.Context) ([]requests.OpRequest, error) {
	var all []requests.OpRequest
	for query := (url.Values{"state": {"open"}, "limit": {"200"}}); ; {
		list, err := c.Requests(ctx, query)
		all = append(all, list.Requests...)
		if err != nil || list.Next == "" {
			return all, err
		}
		query.Set("cursor", list.Next)
	}
}

// findRequestOfGuest returns a guest's only open request.
func (c *Client) findRequestOfGuest(ctx context.Context, guest string) (op.Nonce, error) {
	r, err := c.openRequestOf(ctx, guest)
	if err == nil && r.Nonce == "" {
		err = console.Usagef("%q is neither an id of %d digits or more, nor a guest with an open request: see writ requests", guest, minPrefix)
	}
	return op.Nonce(r.Nonce), err
}

// openRequestOf returns a guest's only open request; zero if it has none. A shutdown counts as part of the request that waits for it.
func (c *Client) openRequestOf(ctx context.Context, guest string) (found requests.OpRequest, _ error) {
	open, err := c.OpenRequests(ctx)
	if err != nil {
		return found, err
	}

	awaited := make(map[string]bool)
	for _, r := range open {
		awaited[r.After] = true
	}

	var choices []string
	for _, r := range open {
		if isForGuest(&r, guest) && !awaited[r.Nonce] {
			found = r
			note := ""
			if r.Standing != nil {
				note = ", under a standing order, which needs no approval"
			} else if r.AtOnce {
				note = ", at once"
			}
			choices = append(choices, fmt.Sprintf("%.8s (%s of %s%s)", r.Nonce, r.Class, TargetText(r.Target, r.Name), note))
		}
	}

	if len(choices) <= 1 {
		return found, nil
	}
	return requests.OpRequest{}, console.Usagef("%s has %d open requests, so name one by its id: %s", guest, len(choices), strings.Join(choices, ", "))
}

// StatusText returns the status of an order in one line; empty if the service has sent none.
func StatusText(s *request.Status) string {
	if s == nil {
		return ""
	}
	line := s.Word()
	switch {
	case s.WaitsFor == request.NeedSettlement:
		line += ", with an unknown outcome (writ recovery ls)"
	case s.WaitsFor != "" && s.Phase == request.PhaseWaiting:
		line += " for " + s.WaitsFor.What()
	case s.WaitsFor != "":
		line += ", and waiting for " + s.WaitsFor.What()
	}
	if s.KeepCameTooLate() {
		line = request.TriedToKeep(s.EndedBy, s.Name)
	} else if s.EndedBy != "" {
		line += " by " + s.EndedBy
	}
	line += settledText(s)
	if s.Why != "" {
		line += ": " + console.Reason(s.Why, s.EndedBy != "")
	}
	return console.OneLine(line)
}

// ApprovalsText counts a request's approvals.
func ApprovalsText(r *requests.OpRequest) string {
	if r.Standing != nil {
		return "standing order"
	}
	return fmt.Sprintf("%d of %d", len(r.Approvals), r.Needed)
}

// WaitState returns the state of the guest that waits under a request, or bin.StateNone.
func WaitState(r requests.OpRequest) bin.State {
	if r.Wait == nil {
		return bin.StateNone
	}
	return r.OrderStatus().Guest
}

// PruneWarnings says which backup jobs prune the guest's backups while it waits, and how to stop that.
func PruneWarnings(r *requests.OpRequest) []string {
	if r.Plan == nil {
		return nil
	}
	return r.Plan.Op().PruneWarnings()
}
