// Package powerchange shows how signing or voiding a standing order changes the powers of its client.
package powerchange

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// readTimeout limits the wait for the service. A preview must not keep people from voiding an order.
const readTimeout = 5 * time.Second

// A Plan is what people are about to do.
type Plan struct {
	Sign *signedop.StandingOrder // it may still lack its nonce and audience
	// InFile means that the order goes into a file, which people may add at any time while it is valid.
	InFile bool
	// AddsClient means that the order's client is about to get its name.
	AddsClient bool
	Void       []op.Nonce
	// Policy is the policy afterwards; nil if it stays.
	Policy *gate.PolicyDocument
}

// An Effect is the change in the powers of the clients that a plan concerns.
type Effect struct {
	Gained []gate.Statement `json:"gained"`
	Lost   []gate.Statement `json:"lost"` // wholly or in part
	// Others are the powers that the clients' other orders give afterwards.
	Others []gate.Statement `json:"other_orders"`
	// Warnings name the orders that cover less than they say, and the guests that a void strands.
	Warnings []string `json:"warnings,omitempty"`

	kept  []gate.Statement // the new order's powers, if they are no gain
	later []gate.Statement // its further powers, if it is only added after the other orders have ended
}

// Show prints the plan's effect, or a warning that it is unknown.
func (p Plan) Show(ctx context.Context, w io.Writer, service *apiclient.Client, now time.Time) {
	if p.Sign != nil && !p.AddsClient {
		warnOfUnreachable(ctx, w, service, p.Sign.Client)
	}
	if p.Sign != nil && len(p.Sign.On.Pools) > 0 {
		warnOfParentPools(ctx, w, service, p.Sign.On.Pools)
	}
	if e, err := p.Effect(ctx, service, now); err != nil {
		WarnOfUnknown(w, err)
	} else {
		e.Print(w)
	}
}

func warnOfUnreachable(ctx context.Context, w io.Writer, service *apiclient.Client, client string) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	var found httpapi.ClientLookup // Effect reports the errors
	if service.Get(ctx, "/v1/policy/client?name="+url.QueryEscape(client), &found) == nil && found.Unreachable != "" {
		fmt.Fprintf(console.SafeWriter{W: w}, "\nWARNING: a standing order for %s applies to no call, because %s.\n"+
			"It neither allows nor limits anything until a client has that name. For the names: sudo writ gateway client ls\n",
			client, found.Unreachable)
	}
}

// warnOfParentPools warns of the pools that only hold other pools. Rights on the host extend to those, but terms don't.
func warnOfParentPools(ctx context.Context, w io.Writer, service *apiclient.Client, named []string) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	var list ops.ResourcePoolList
	if err := service.Get(ctx, "/v1/pools", &list); err != nil {
		fmt.Fprintf(console.SafeWriter{W: w}, "\nWarning: the pools can't be checked: %v\nThis order doesn't cover the pools inside its pools.\n", err)
		return
	}

	for _, pool := range list.Pools {
		inside := slices.IndexFunc(list.Pools, func(p ops.ResourcePool) bool { return strings.HasPrefix(p.Name, pool.Name+"/") })
		if slices.Contains(named, pool.Name) && pool.Guests == 0 && inside >= 0 {
			fmt.Fprintf(console.SafeWriter{W: w}, "\nWARNING: pool %s has no guest of its own, and this order doesn't cover the pools inside it.\n"+
				"To cover those, name each one in on.pools, such as %s.\n", pool.Name, list.Pools[inside].Name)
		}
	}
}

// WarnOfUnknown says that the effect can't be shown.
func WarnOfUnknown(w io.Writer, err error) {
	fmt.Fprintf(console.SafeWriter{W: w}, "\nWarning: the change in powers can't be shown: %v\n"+
		"Other standing orders may allow the client more than this one does. Check that with: writ policy show\n", err)
}

// Effect compares the powers in force with those after the plan. It assumes that enough people sign.
func (p Plan) Effect(ctx context.Context, service *apiclient.Client, now time.Time) (e Effect, _ error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	before, err := p.read(ctx, service, now)
	if err != nil {
		return e, err
	}

	after := before
	if p.Policy != nil {
		if after.Policy, err = gate.Compile(*p.Policy, 1); err != nil {
			return e, err
		}
	}

	after.Orders = slices.Clone(before.Orders)
	for i, o := range after.Orders {
		if slices.Contains(p.Void, o.Terms.Nonce) && o.VoidedAt.IsZero() {
			after.Orders[i].VoidedAt = before.Now
		}
	}

	var signed signedop.StandingOrder
	if p.Sign != nil {
		signed = *p.Sign
		signed.Nonce, signed.Audience = cmp.Or(signed.Nonce, "to sign"), cmp.Or(signed.Audience, before.Site.Audience())
		if !slices.ContainsFunc(after.Orders, func(o gate.RecordedOrder) bool { return o.Terms.Nonce == signed.Nonce }) {
			after.Orders = append(after.Orders, gate.RecordedOrder{Terms: signed, AddedAt: before.Now})
		}
	}

	e = compare(before, after, signed)
	e.Warnings = append(e.Warnings, p.stranded(ctx, service)...)
	if p.InFile {
		alone := after
		alone.Orders = after.Orders[len(before.Orders):]
		further, _ := gate.Compare(gate.PowersOf(after).OfOrders(), gate.PowersOf(alone).OfOrders())
		e.later = further.Statements(after.Now)
	}
	return e, nil
}

// stranded names the guests that wait under the orders that the plan voids.
func (p Plan) stranded(ctx context.Context, service *apiclient.Client) []string {
	if len(p.Void) == 0 {
		return nil
	}
	list, err := service.Bin(ctx)
	if err != nil {
		return []string{"The guests that this strands can't be listed: see writ bin."}
	}
	var names []string
	for _, g := range list.Guests {
		if s := g.OrderStatus(); s.Phase == request.PhaseWaiting && slices.Contains(p.Void, s.StandingOrder) {
			names = append(names, apiclient.TargetText(g.Target, g.Name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"These guests will be stranded until people keep them, or request them again: " + strings.Join(names, ", ") + "."}
}

func compare(before, after gate.Situation, signed signedop.StandingOrder) Effect {
	now, powers := after.Now, gate.PowersOf(after).OfOrders()
	gained, lost := gate.Compare(gate.PowersOf(before).OfOrders(), powers)
	e := Effect{Gained: gained.Statements(now), Lost: lost.Statements(now), Others: []gate.Statement{}}

	idle := slices.Clone(signed.Classes)
	for _, s := range powers.Statements(now) {
		if s.StandingOrder != signed.Nonce {
			e.Others = append(e.Others, s)
			continue
		}
		idle = slices.DeleteFunc(idle, func(c op.Class) bool { return slices.Contains(s.Classes, c) })
		if len(e.Gained) == 0 {
			e.kept = append(e.kept, s)
		}
	}

	overruled := after.Overrulings()
	for _, c := range idle {
		if c != op.GuestDestroy || !overruled[signed.Nonce].Wholly {
			e.Warnings = append(e.Warnings, fmt.Sprintf("This order doesn't allow any %s. It may do so after a change of the policy. "+
				"Compare its role, targets, undo and dates with: writ policy show", c))
		}
	}
	for _, o := range after.Orders {
		if by, is := overruled[o.Terms.Nonce]; is {
			e.Warnings = append(e.Warnings, fmt.Sprintf("Standing order %.8s %s. %s", o.Terms.Nonce, by.Text, remedy(o.Terms, by)))
		}
	}
	return e
}

func remedy(s signedop.StandingOrder, by gate.Overruling) string {
	switch {
	case !by.Ended:
		return "That stays so after the overruling order has ended."
	case s.Undo == "":
		return "To cover those guests again, void their remaining orders with undo, even replaced ones, and then sign a new order."
	case s.IsRenewable():
		return fmt.Sprintf("To cover those guests again: writ standing renew %.8s", s.Nonce)
	}
	return "To cover those guests again, sign a new order."
}

// read returns the situation, with only the orders of the clients that the plan concerns.
func (p Plan) read(ctx context.Context, service *apiclient.Client, now time.Time) (s gate.Situation, _ error) {
	session, err := service.Session(ctx)
	if err != nil {
		return s, err
	}
	var list requests.StandingList
	if err := service.Get(ctx, "/v1/standing?envelopes=true", &list); err != nil {
		return s, err
	}
	s = gate.Situation{Site: gate.SiteOf(session.Audience), Frozen: list.Freeze.Frozen, Now: now}

	clients := make(map[string]bool)
	if p.Sign != nil {
		clients[p.Sign.Client] = true
	}
	for _, o := range list.StandingOrders {
		clients[o.Client] = clients[o.Client] || slices.Contains(p.Void, op.Nonce(o.Nonce))
	}

	for _, o := range slices.Backward(list.StandingOrders) {
		if !clients[o.Client] {
			continue
		}
		signed, err := signedop.ParseStandingOrder(o.Envelope)
		if err != nil {
			return s, err
		}
		// The plan comes after everything on record, even if this machine's clock is slow.
		s.Now = slices.MaxFunc([]time.Time{s.Now, o.AddedAt.Add(1), o.VoidedAt.Add(1)}, time.Time.Compare)
		s.Orders = append(s.Orders, gate.RecordedOrder{
			Terms: signed.Unverified(), Signed: signed, AddedAt: o.AddedAt, VoidedAt: o.VoidedAt,
			UsedUp: slices.ContainsFunc(o.Limits, func(l requests.StandingLimit) bool { return l.Per == "" && l.Left == 0 }),
		})
	}

	s.Policy, err = service.WholePolicy(ctx)
	return s, err
}

// Print describes the effect for people.
func (e Effect) Print(to io.Writer) {
	w := console.SafeWriter{W: to}
	list := func(title string, all []gate.Statement) {
		if len(all) > 0 {
			fmt.Fprintf(w, "\n%s\n", title)
		}
		for _, s := range all {
			fmt.Fprintf(w, "  - %s\n", s.Sentence)
		}
	}

	if len(e.Gained)+len(e.Lost)+len(e.later) == 0 {
		fmt.Fprintln(w, "\nThis changes no powers.")
	}
	list("This adds these powers:", e.Gained)
	list("This ends or narrows these powers:", e.Lost)
	list("This order allows:", e.kept)

	for rest := slices.Clone(e.Others); len(rest) > 0; {
		first := rest[0]
		list(fmt.Sprintf("Standing order %.8s still lets %s do this, with its own limits:", first.StandingOrder, first.Who[0]),
			slices.DeleteFunc(slices.Clone(rest), func(s gate.Statement) bool { return s.StandingOrder != first.StandingOrder }))
		fmt.Fprintf(w, "  To end that: writ standing void %.8s --reason TEXT\n", first.StandingOrder)
		rest = slices.DeleteFunc(rest, func(s gate.Statement) bool { return s.StandingOrder == first.StandingOrder })
	}

	for _, warning := range e.Warnings {
		fmt.Fprintf(w, "\n%s\n", warning)
	}
	list("Warning: this assumes that the file is added now. If the overruling orders end first, your signature allows:", e.later)
}
