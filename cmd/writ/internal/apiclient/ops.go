package apiclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
)

// IsOpID reports whether a word has the form of an attempt's id, which writ submit prints.
func IsOpID(given string) bool {
	return len(given) == op.OpIDDigits && strings.Trim(given, "0123456789abcdef") == ""
}

// NonceOfAttempt returns the nonce of an attempt's operation, or "" if the service doesn't know the
// attempt.
func (c *Client) NonceOfAttempt(ctx context.Context, opID string) (op.Nonce, error) {
	query := url.Values{"op_id": {opID}}
	for {
		list, err := c.Ops(ctx, query)
		switch {
		case err != nil:
			return "", fmt.Errorf("look for op %s: %w", opID, err)
		case len(list.Ops) > 0:
			return op.Nonce(list.Ops[0].Nonce), nil
		case list.Next == "":
			return "", nil
		}
		query.Set("cursor", list.Next)
	}
}

// minPrefix is how many digits of a nonce are required. Lists show as many.
const minPrefix = 8

// pageOfOps is the longest page of the list of operations.
const pageOfOps = 500

// FindNonce completes the nonce of an operation. It also accepts the id of an attempt.
func (c *Client) FindNonce(ctx context.Context, given string) (op.Nonce, error) {
	if given = BareID(given); IsOpID(given) {
		if n, err := c.NonceOfAttempt(ctx, given); n != "" || err != nil {
			return n, err
		}
	}
	return completeNonce(given, "op", func(prefix string) ([]string, error) {
		var nonces []string
		for query := (url.Values{"search": {prefix}, "limit": {strconv.Itoa(pageOfOps)}}); ; {
			list, err := c.Ops(ctx, query)
			for _, o := range list.Ops {
				nonces = append(nonces, o.Nonce)
			}
			if err != nil || list.Next == "" {
				return nonces, err
			}
			query.Set("cursor", list.Next)
		}
	})
}

// streamName matches the name of a stream with an id, whole or as writ shortens it. A guest called op-20261123 doesn't match.
var streamName = regexp.MustCompile(`^(?:op|no|request|standing|settling|delay|obstacles)-([0-9a-f]{32,}|[0-9a-f]{8,}…)[.,:]*$`)

// BareID returns an id without the spaces, the punctuation and the stream's prefix that people copy along with it.
func BareID(given string) string {
	given = streamName.ReplaceAllString(strings.TrimSpace(given), "$1")
	return strings.TrimRight(given, "….,:")
}

// AttemptText names an attempt. People only need their order's id, so only output for scripts has the attempt's own.
func AttemptText(w io.Writer, opID string, attempt int) string {
	if safe, ok := w.(console.SafeWriter); ok {
		return AttemptText(safe.W, opID, attempt)
	}
	if console.IsTerminal(w) {
		return fmt.Sprint("attempt ", attempt)
	}
	return fmt.Sprintf("%s, attempt %d", opID, attempt)
}

// IsID reports whether a word is a nonce or enough of its beginning, as lists show it.
func IsID(given string) bool {
	given = BareID(given)
	return len(given) >= minPrefix && strings.Trim(given, "0123456789abcdef") == ""
}

// ErrUnknownID means that nothing has an id which begins with the given digits.
var ErrUnknownID = errors.New("there is no")

// completeNonce accepts a complete nonce, or the beginning of one that list returns. what names
// their kind in errors.
func completeNonce(given, what string, list func(prefix string) ([]string, error)) (op.Nonce, error) {
	if !IsID(given) {
		return "", console.Usagef("%q is not an id: give the %d digits that lists show, or more", given, minPrefix)
	}
	given = BareID(given)
	if n, err := op.ParseNonce(given); err == nil {
		return n, nil
	}

	nonces, err := list(given)
	if err != nil {
		return "", err
	}
	var found []op.Nonce
	for _, n := range nonces {
		if strings.HasPrefix(n, given) && !slices.Contains(found, op.Nonce(n)) {
			found = append(found, op.Nonce(n))
		}
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", fmt.Errorf("%w %s with an id that begins with %s", ErrUnknownID, what, given)
	}
	return "", fmt.Errorf("more than one %s has an id that begins with %s: give more digits, which lists have with --json", what, given)
}

// UnendedStates are the states of operations that are in flight or need attention.
const UnendedStates = "in-flight,corrupt"

// Ops returns a page of the list of operations.
func (c *Client) Ops(ctx context.Context, query url.Values) (ops.OpList, error) {
	return get[ops.OpList](ctx, c, "/v1/ops?"+query.Encode())
}

// Applied returns a page of the list of spent nonces.
func (c *Client) Applied(ctx context.Context, query url.Values) (ops.AppliedList, error) {
	return get[ops.AppliedList](ctx, c, "/v1/applied?"+query.Encode())
}

// Refusals returns a page of the list of refused writs.
func (c *Client) Refusals(ctx context.Context, query url.Values) (ops.RefusalList, error) {
	return get[ops.RefusalList](ctx, c, "/v1/refusals?"+query.Encode())
}

// Projections returns how far each view is.
func (c *Client) Projections(ctx context.Context) (record.ProjectionList, error) {
	return get[record.ProjectionList](ctx, c, "/v1/projections")
}

// Recovery returns the operations in flight and why they are.
func (c *Client) Recovery(ctx context.Context) (ops.Recovery, error) {
	return get[ops.Recovery](ctx, c, "/v1/recovery")
}

// FindInFlight finds an operation in flight by its nonce, the beginning of it, the id of an
// attempt, or its guest.
func (c *Client) FindInFlight(ctx context.Context, given string) (ops.RecoveryItem, error) {
	r, err := c.Recovery(ctx)
	if err != nil {
		return ops.RecoveryItem{}, err
	}
	return c.findInQueue(ctx, r, given)
}

// FindFenced is like FindInFlight, for an operation that has ended, but whose guest is still protected.
func (c *Client) FindFenced(ctx context.Context, given string) (ops.FencedGuest, bool) {
	r, err := c.Recovery(ctx)
	if err != nil {
		return ops.FencedGuest{}, false
	}

	r.Ops = nil
	for _, g := range r.Fenced {
		r.Ops = append(r.Ops, ops.RecoveryItem{Nonce: g.Nonce, Class: g.Class, Target: g.Target, Name: g.Name})
	}

	it, err := c.findInQueue(ctx, r, given)
	if err != nil {
		return ops.FencedGuest{}, false
	}
	return r.Fenced[slices.IndexFunc(r.Fenced, func(g ops.FencedGuest) bool { return g.Nonce == it.Nonce })], true
}

func (c *Client) findInQueue(ctx context.Context, r ops.Recovery, given string) (ops.RecoveryItem, error) {
	if !IsID(given) {
		return inFlightOnGuest(r.Ops, strings.TrimSpace(given))
	}

	if given = BareID(given); IsOpID(given) {
		n, err := c.NonceOfAttempt(ctx, given)
		if err != nil {
			return ops.RecoveryItem{}, err
		}
		given = cmp.Or(string(n), given)
	}

	n, err := completeNonce(given, "op in flight", func(string) ([]string, error) {
		nonces := make([]string, len(r.Ops))
		for i, it := range r.Ops {
			nonces[i] = it.Nonce
		}
		return nonces, nil
	})
	if errors.Is(err, ErrUnknownID) { // a guest's name or VMID can look like an id
		if it, err := inFlightOnGuest(r.Ops, given); err == nil {
			return it, nil
		}
	}
	if err != nil {
		return ops.RecoveryItem{}, err
	}

	for _, it := range r.Ops {
		if it.Nonce == string(n) {
			return it, nil
		}
	}

	why := "it has ended, or never ran here"
	if !r.CaughtUp {
		why += ", or the service's view lags behind its ledger"
	}
	return ops.RecoveryItem{}, fmt.Errorf("op %s is not in flight: %s (see writ ops show)", n.Short(), why)
}

// inFlightOnGuest returns the only operation in flight on the guest with a name or VMID.
func inFlightOnGuest(all []ops.RecoveryItem, guest string) (found ops.RecoveryItem, _ error) {
	var choices []string
	for _, it := range all {
		hasName := guest != "" && strings.EqualFold(it.Name, guest)
		if g := it.Target.Guest; g != nil && (hasName || strconv.Itoa(g.VMID) == guest) {
			found = it
			choices = append(choices, fmt.Sprintf("%.8s (%s of %s)", it.Nonce, it.Class, TargetText(it.Target, it.Name)))
		}
	}

	switch len(choices) {
	case 1:
		return found, nil
	case 0:
		return found, console.Usagef("%q is not an id, and no op is in flight on such a guest: writ recovery lists the ops", guest)
	}
	return ops.RecoveryItem{}, console.Usagef("%s has %d ops in flight, so name one by its id: %s", guest, len(choices), strings.Join(choices, ", "))
}

// TargetText describes a target in a line. A guest's name is optional.
func TargetText(t ops.Target, name string) string {
	what := t.Volume + t.Disk // one of them
	switch {
	case t.Guest != nil:
		what = fmt.Sprintf("%s %d", t.Guest.Type, t.Guest.VMID)
		if name != "" {
			what += " (" + console.OneLine(name) + ")"
		}
	case t.Pool != nil:
		what = op.Pool{Kind: op.PoolKind(t.Pool.Kind), Name: t.Pool.Name, VolumeGroup: t.Pool.VolumeGroup}.String()
	}
	if what == "" {
		return t.Node
	}
	return what + " on " + t.Node
}
