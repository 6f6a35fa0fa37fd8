package standing

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func (h History) isRotation() bool { return h.Made != nil && h.Order.Unverified().IsRotation() }

// RotationsOf returns a client's orders for rotating snapshots that have neither ended nor been replaced, newest first.
func (d *Desk) RotationsOf(ctx context.Context, client string) (rotations []signedop.StandingOrder, _ error) {
	orders, err := d.histories(ctx, client)
	now := d.cfg.Clock.Now()
	orders = slices.DeleteFunc(orders, func(h History) bool { return !h.isRotation() || !h.hasBegun(now) })
	for i, h := range orders {
		terms := h.Order.Unverified()
		replaces := func(newer History) bool { return newer.Order.Unverified().Renews(terms) }
		if h.Voided == nil && now.Before(terms.ExpiresAt) && !slices.ContainsFunc(orders[:i], replaces) {
			rotations = append(rotations, terms)
		}
	}
	return rotations, err
}

// StoppedByKeep returns the orders for rotating snapshots that would cover a guest if people hadn't kept it.
func (rd *Reader) StoppedByKeep(ctx context.Context, vmid int) ([]signedop.StandingOrder, error) {
	orders, err := rd.ordersOnGuest(ctx, vmid, signedop.StandingOrder.IsRotation)
	return slices.DeleteFunc(orders, func(o signedop.StandingOrder) bool { return rd.liftsKeepOf(ctx, o, vmid) }), err
}

// KeepWarning is [RotationWarning] for one kept guest. It returns "" after an error, because the tool's next request says the same.
func (d *Desk) KeepWarning(ctx context.Context, vmid int) string {
	stopped, _ := d.StoppedByKeep(ctx, vmid)
	var tools []string
	var orders []op.Nonce
	for _, s := range stopped {
		tools, orders = append(tools, s.Client), append(orders, s.Nonce)
	}
	return RotationWarning(tools, orders, vmid)
}

// RotationWarning names the tools that keeps stop, and the command that lets them go on; "" if there are none.
func RotationWarning(tools []string, orders []op.Nonce, vmids ...int) string {
	if len(tools) == 0 {
		return ""
	}
	tools, orders = slices.Sorted(slices.Values(tools)), slices.Sorted(slices.Values(orders))
	return fmt.Sprintf("A keep also protects snapshots, so %s can't delete old ones, and they pile up. To let the rotation go on: %s",
		strings.Join(slices.Compact(tools), " and "), CommandToLift(slices.Compact(orders), vmids...))
}

// stillLifted returns the guests in an order's Kept whose keeps it provably lifts.
func (rd *Reader) stillLifted(ctx context.Context, order signedop.StandingOrder) []signedop.GuestIdentity {
	return slices.DeleteFunc(slices.Clone(order.Kept), func(guest signedop.GuestIdentity) bool {
		g, err := bin.Load(ctx, rd.cfg.Store, bin.GuestStream(guest.VMID))
		if err != nil {
			return true
		}
		left, err := bin.NotLifted(ctx, rd.cfg.Store, g.Keeps, order, guest)
		return err != nil || len(left) > 0
	})
}

// CommandToLift returns the command that lets renewable orders cover kept guests again.
func CommandToLift(orders []op.Nonce, vmids ...int) string {
	var ids, guests []string
	for _, n := range orders {
		ids = append(ids, fmt.Sprintf("%.8s", string(n)))
	}
	for _, vmid := range vmids {
		guests = append(guests, strconv.Itoa(vmid))
	}
	return "writ standing renew " + strings.Join(ids, " ") + " --kept " + strings.Join(guests, ",")
}
