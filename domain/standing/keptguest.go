package standing

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// After a keep, a tool needs approval even to stop the guest. This file finds the advice on how people end that. It decides nothing.

// A Remover is the tool that had removed a guest which people have kept since.
type Remover struct {
	Client string
	// Orders lift the keep if they are renewed with the guest. Without any, people must sign a new one.
	Orders []op.Nonce
}

// RemoverOf returns the tool that had removed a kept guest. Its Client is empty if no tool did, or if people have lifted the keep for it.
func (rd *Reader) RemoverOf(ctx context.Context, vmid int) (Remover, error) {
	g, err := bin.Load(ctx, rd.cfg.Store, bin.GuestStream(vmid))
	if err != nil || !g.RemovedByTool {
		return Remover{}, err
	}

	orders, err := rd.renewableOn(ctx, g.RemovedBy, vmid)
	if err != nil || slices.ContainsFunc(orders, func(o signedop.StandingOrder) bool { return rd.liftsKeepOf(ctx, o, vmid) }) {
		return Remover{}, err
	}
	return Remover{Client: g.RemovedBy, Orders: noncesOf(orders)}, nil
}

// OrdersToRenew returns a client's orders whose renewal with a kept guest lets its stops pass again; nil if none is known.
func (d *Desk) OrdersToRenew(ctx context.Context, client string, vmid int) []op.Nonce {
	orders, _ := d.renewableOn(ctx, client, vmid) // without them, the advice is to sign a new order, which works too
	return noncesOf(orders)
}

func (rd *Reader) renewableOn(ctx context.Context, client string, vmid int) ([]signedop.StandingOrder, error) {
	return rd.ordersOnGuest(ctx, vmid, func(o signedop.StandingOrder) bool { return o.Client == client && o.IsRenewable() })
}

// SuspendedByKeep returns all orders that would cover a guest if people hadn't kept it. It includes the orders for a client's own guests,
// and if its wait has no facts on record, those for any pool, name or tag.
func (rd *Reader) SuspendedByKeep(ctx context.Context, guest op.Target) ([]signedop.StandingOrder, error) {
	vmid := guest.Guest.VMID
	orders, err := rd.ordersOnGuest(ctx, vmid, func(o signedop.StandingOrder) bool { return !rd.liftsKeepOf(ctx, o, vmid) })

	needsFacts := func(o signedop.StandingOrder) bool {
		return len(slices.Concat(o.On.Pools, o.On.Storages, o.Only.Names, o.Only.Tags, o.Only.Nodes)) > 0
	}
	if !slices.ContainsFunc(orders, needsFacts) {
		return orders, err
	}

	// From the record, because the caller's next keep must not wait for the host.
	kept, _ := bin.Load(ctx, rd.cfg.Store, bin.StreamOf(guest))
	facts := kept.Facts()
	isForOthers := func(o signedop.StandingOrder) bool {
		o.Only.Own, o.Only.OwnSnapshots = false, false // only the client's record shows that
		inScope := gate.InStandingScope(o, signedop.Document{Class: op.GuestDestroy, Target: guest}, nil, facts)
		coversBackups := slices.Contains(o.Classes, op.BackupDelete) // those can be on any storage
		return facts.Found && !inScope && !coversBackups
	}
	return slices.DeleteFunc(orders, isForOthers), nil
}

// ordersOnGuest returns the wanted orders in force that would cover a guest if people hadn't kept it. It doesn't ask the host, so it
// includes orders that select guests by pools, names or tags.
func (rd *Reader) ordersOnGuest(
	ctx context.Context, vmid int, wanted func(signedop.StandingOrder) bool,
) (orders []signedop.StandingOrder, _ error) {
	policy, err := rd.policy(ctx)
	if err != nil {
		return nil, err
	}

	s, err := rd.Situation(ctx, policy)
	s.Orders = slices.DeleteFunc(s.Orders, func(o gate.RecordedOrder) bool { return !wanted(o.Terms) })
	if err != nil || len(s.Orders) == 0 {
		return nil, err
	}

	powers := gate.PowersOf(s).OfOrders().OnGuest(s.Site, vmid, op.Facts{}).Statements(s.Now)
	for _, o := range s.Orders {
		if slices.ContainsFunc(powers, func(p gate.Statement) bool { return p.StandingOrder == o.Terms.Nonce }) {
			orders = append(orders, o.Terms)
		}
	}
	return orders, nil
}

func (rd *Reader) liftsKeepOf(ctx context.Context, order signedop.StandingOrder, vmid int) bool {
	return slices.ContainsFunc(rd.stillLifted(ctx, order), func(g signedop.GuestIdentity) bool { return g.VMID == vmid })
}

func noncesOf(orders []signedop.StandingOrder) (nonces []op.Nonce) {
	for _, o := range orders {
		nonces = append(nonces, o.Nonce)
	}
	return nonces
}

// HowToLift says how people lift the keeps of some guests for a tool: by renewing its orders, or without any, by signing one.
func HowToLift(orders []op.Nonce, guests ...op.Guest) string {
	var vmids []int
	var items []string
	for _, g := range guests {
		vmids = append(vmids, g.VMID)
		items = append(items, fmt.Sprintf("{type: %s, vmid: %d}", g.Type, g.VMID))
	}

	if len(orders) == 0 {
		return "To lift that, sign a new standing order with kept: [" + strings.Join(items, ", ") + "]"
	}
	return "To lift that, run " + CommandToLift(orders, vmids...)
}
