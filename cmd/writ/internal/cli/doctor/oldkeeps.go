package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// Commit 7bebeb9 kept a guest by withdrawing its request and removing its marks. It recorded nothing that bars other orders.
// Later versions only run a guest-keep for a guest that has waited in a stream of its own, and that stream holds the lasting keep.

const (
	oldKeepsCheck = "old keeps"
	oldKeepsTime  = time.Minute // the service searches its ledger
)

// errListBehind is likely right after an upgrade, which rebuilds the list.
var errListBehind = errors.New("the list of operations isn't up to date yet")

// checkOldKeeps warns of guests that were kept without a lasting keep. It needs a running service.
func (dr *doctor) checkOldKeeps(ctx context.Context) {
	c, err := dr.service()
	if err != nil || !dr.serviceAnswers {
		return
	}

	dr.progress("look for old keeps")
	ctx, cancel := context.WithTimeout(ctx, oldKeepsTime)
	defer cancel()

	keeps, err := newestKeeps(ctx, c)
	if err != nil && !errors.Is(err, errListBehind) {
		return // other checks report a service that fails, or a caller that may not read
	}

	var guests []string
	if len(keeps) > 0 {
		guests, err = withoutLastingKeep(ctx, c, keeps)
	}

	switch {
	case err != nil:
		dr.diagnosis.add(Warn, oldKeepsCheck, "run writ doctor again", "it isn't known whether all kept guests have a lasting keep: %v", err)
	case len(guests) > 0:
		dr.diagnosis.add(Warn, oldKeepsCheck,
			"for each guest, run these two commands, and approve nothing. Use --lxc for a container, and add --shut-down "+
				"to the first if the guest is running:\nwrit request --qemu VMID --in 1h --reason renew-keep\nwrit keep --qemu VMID",
			"an early version has kept these guests, so older approvals and standing orders can still destroy them:\n%s",
			strings.Join(guests, "\n"))
	}
}

// newestKeeps returns the newest successful guest-keep for each VMID.
func newestKeeps(ctx context.Context, c *apiclient.Client) (map[int]ops.OpItem, error) {
	keeps := make(map[int]ops.OpItem)
	query := url.Values{"class": {string(op.GuestKeep)}, "state": {op.StateSucceeded.String()}, "limit": {"500"}}
	for {
		page, err := c.Ops(ctx, query)
		if err != nil {
			return nil, err
		}
		if !page.CaughtUp {
			return nil, errListBehind
		}

		for _, keep := range page.Ops {
			if guest := keep.Target.Guest; guest != nil && keeps[guest.VMID].Nonce == "" {
				keeps[guest.VMID] = keep
			}
		}

		if page.Next == "" {
			return keeps, nil
		}
		query.Set("cursor", page.Next)
	}
}

// withoutLastingKeep names the guests of some keeps that still exist, and have never waited in a stream of their own.
func withoutLastingKeep(ctx context.Context, c *apiclient.Client, keeps map[int]ops.OpItem) (guests []string, _ error) {
	waited, err := streamsWithWaits(ctx, c)
	if err != nil {
		return nil, err
	}

	for _, vmid := range slices.Sorted(maps.Keys(keeps)) {
		if waited[bin.GuestStream(vmid)] {
			continue
		}

		keep := keeps[vmid]
		exists, err := stillExists(ctx, c, vmid, keep.Identity)
		if err != nil {
			return nil, err
		}
		if exists {
			guests = append(guests, apiclient.TargetText(keep.Target, keep.Name))
		}
	}
	return guests, nil
}

func streamsWithWaits(ctx context.Context, c *apiclient.Client) (map[string]bool, error) {
	streams := make(map[string]bool)
	for e, err := range c.API().Events(ctx, client.EventQuery{Types: []string{bin.TypeOrdered}, Streams: []string{bin.StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		if e.CaughtUp {
			break
		}
		streams[e.Stream] = true
	}
	return streams, ctx.Err()
}

// stillExists reports whether a VMID may still belong to the guest with an identity. Only a guest that is gone, or has another
// identity, proves otherwise: one whose node is off can't be read, but comes back.
func stillExists(ctx context.Context, c *apiclient.Client, vmid int, identity string) (bool, error) {
	var now ops.GuestDetail
	err := c.Get(ctx, fmt.Sprintf("/v1/guests/%d", vmid), &now)
	if problem, ok := errors.AsType[*route.Problem](err); ok {
		return problem.Status != http.StatusNotFound, nil
	}
	return identity == "" || now.Identity == "" || now.Identity == identity, err
}
