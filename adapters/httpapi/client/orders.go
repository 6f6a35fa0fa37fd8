package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/textfile"
)

// Submit submits the content of a file from writ sign, and waits for the op's end for up to wait, which may be 5 minutes at most.
// Without an error, the answer's Outcome is succeeded, already-applied, in-flight or indeterminate. It is safe to repeat.
func (c *Client) Submit(ctx context.Context, writ []byte, wait time.Duration) (*ops.Answer, error) {
	writ, parsed, err := parseWrit(writ)
	if err != nil {
		return nil, err
	}
	return c.SubmitIntent(ctx, parsed.UnverifiedDocument().Intent(), writ, wait)
}

// envelopeOf returns the envelope in a file, however an editor or a mail program has saved that.
func envelopeOf(file []byte) ([]byte, error) {
	text, err := textfile.DecodeEnvelope(file)
	if err != nil {
		return nil, fmt.Errorf("read the writ: %w", err)
	}
	return signedop.Restore(text), nil
}

func parseWrit(file []byte) (envelope []byte, parsed *signedop.Unverified, err error) {
	if envelope, err = envelopeOf(file); err != nil {
		return nil, nil, err
	}
	if parsed, err = signedop.Parse(envelope); err != nil {
		return nil, nil, fmt.Errorf("read the writ: %w", err)
	}
	return envelope, parsed, nil
}

// SubmitIntent is like [Client.Submit], but the service rejects a writ that orders anything else than the intent. For a benign class,
// such as snapshot-create, writ is nil. Each such call is a new op, so it is not safe to repeat.
func (c *Client) SubmitIntent(ctx context.Context, intent op.Intent, writ []byte, wait time.Duration) (*ops.Answer, error) {
	writ, err := envelopeOf(writ)
	if err != nil {
		return nil, err
	}
	return post[ops.Answer](ctx, c, "/v1/ops?wait="+wait.String(), http.Header{}, struct {
		Intent   op.Intent `json:"intent"`
		Envelope []byte    `json:"envelope,omitempty"`
	}{intent, writ})
}

// A Request describes an operation for people to approve. Intent and Reason are required.
type Request struct {
	Intent op.Intent `json:"intent"`
	Reason string    `json:"reason"`
	// Expect names the guest that the caller means, because Proxmox VE reuses VMIDs.
	Expect *requests.ExpectedGuest `json:"expect,omitempty"`
	// Key is an idempotency key. Calls with the same key make only one request.
	Key string `json:"-"`

	Role     string   `json:"role,omitempty"`      // whose holders approve; by default the service chooses
	ValidFor string   `json:"valid_for,omitempty"` // how long people have to approve, such as 8h
	In       string   `json:"in,omitempty"`        // how long the operation waits before it runs, such as 14d
	Strict   bool     `json:"strict,omitempty"`    // any change to the guest voids the request
	ShutDown bool     `json:"shut_down,omitempty"` // also requests the shutdown of a running guest; Sign approves both
	AtOnce   bool     `json:"at_once,omitempty"`   // skips the recycle bin, if the policy allows that
	SetAside op.Nonce `json:"set_aside,omitempty"` // from an earlier request's document: the guest must still be in the recycle bin
}

// Removal returns the request to destroy a guest, whose type is qemu or lxc. The guest must have the given name.
func Removal(guestType string, vmid int, name, reason string) Request {
	target := op.Target{Guest: &op.Guest{Type: op.GuestType(guestType), VMID: vmid}}
	return Request{Intent: op.Intent{Class: op.GuestDestroy, Target: target}, Expect: &requests.ExpectedGuest{Name: name}, Reason: reason}
}

// Request asks for an operation, which runs once it has enough approvals. It is only safe to repeat with a [Request.Key].
func (c *Client) Request(ctx context.Context, r Request) (*requests.OpRequest, error) {
	header := http.Header{}
	if r.Key != "" {
		header.Set("Idempotency-Key", strconv.Quote(r.Key))
	}
	return post[requests.OpRequest](ctx, c, "/v1/requests", header, r)
}

// Keep takes a guest out of the recycle bin and cancels its removal. If the guest isn't waiting, Keep declines its open requests.
// The guest's type is qemu or lxc, and the reason may be empty. It is safe to repeat.
func (c *Client) Keep(ctx context.Context, guestType string, vmid int, reason string) (*requests.OpRequest, error) {
	return c.keep(ctx, http.Header{}, guestType, vmid, reason)
}

// RecordKeep is like [Client.Keep], but returns as soon as the keep is on record. The guest is safe then, and the service removes the
// marks of the recycle bin later. Use it for several guests, so that none waits for another.
func (c *Client) RecordKeep(ctx context.Context, guestType string, vmid int, reason string) (*requests.OpRequest, error) {
	return c.keep(ctx, http.Header{"Prefer": {route.RespondAsync}}, guestType, vmid, reason)
}

func (c *Client) keep(ctx context.Context, header http.Header, guestType string, vmid int, reason string) (*requests.OpRequest, error) {
	path := fmt.Sprintf("/v1/bin/%s/%d/keep", url.PathEscape(guestType), vmid)
	return post[requests.OpRequest](ctx, c, path, header, map[string]string{"reason": cmp.Or(strings.TrimSpace(reason), request.NoReason)})
}

// Order returns the status of a request or a submitted writ. If seen is the Version of an earlier status, Order first waits up to
// 20 seconds for a change.
func (c *Client) Order(ctx context.Context, nonce, seen string) (requests.Order, error) {
	path := "/v1/orders/" + url.PathEscape(nonce)
	if seen != "" {
		path += "?wait=20s&seen=" + url.QueryEscape(seen)
	}
	return get[requests.Order](ctx, c, path)
}

// Orders returns an answer for each of up to 100 ids, in their order: the status that [Client.Order] would return, or its problem.
// It makes one call, and doesn't wait. An error means that the whole call has failed.
func (c *Client) Orders(ctx context.Context, ids ...string) ([]requests.OrderAnswer, error) {
	if len(ids) == 0 {
		return nil, nil
	}

	// A comma would shift all later answers, and the service rejects an empty list. With a space instead, only that id fails.
	items := make([]string, len(ids))
	for i, id := range ids {
		items[i] = url.QueryEscape(cmp.Or(strings.ReplaceAll(id, ",", " "), " "))
	}

	list, err := get[requests.OrderList](ctx, c, "/v1/orders?id="+strings.Join(items, ","))
	if err != nil {
		return nil, err
	}
	if len(list.Orders) != len(ids) {
		return nil, fmt.Errorf("the service returned %d answers for %d ids", len(list.Orders), len(ids))
	}
	for i, id := range ids {
		list.Orders[i].ID = id
	}
	return list.Orders, nil
}

// Wait waits until a request or a submitted writ has ended or is stranded, and returns its last status. The error is nil only if the
// operation has succeeded. A guest can spend days in the recycle bin first. If ctx ends, only the wait ends.
//
// Wait passes each new status to progress, which may be nil.
func (c *Client) Wait(ctx context.Context, nonce string, progress func(requests.Order)) (requests.Order, error) {
	var last requests.Order
	retry := backoff{onRetry: c.OnRetry}
	for !last.IsOver() {
		asking, cancel := context.WithTimeout(ctx, maxSilence)
		next, err := c.Order(asking, nonce, last.Version)
		cancel()
		if err != nil {
			if err := retry.wait(ctx, err); err != nil {
				return last, err
			}
			continue
		}

		retry.reset()
		if progress != nil && next.Version != last.Version {
			progress(next)
		}
		last = next
	}

	if last.MayHaveRun {
		return last, errors.New("the operation's outcome is unknown: " + request.MayHaveRunDetail)
	}
	if last.Outcome != request.OutcomeSucceeded {
		how := cmp.Or(string(last.Outcome), string(last.Phase))
		return last, errors.New(strings.TrimSuffix("the operation has not succeeded: "+how+": "+last.Why, ": "))
	}
	return last, nil
}
