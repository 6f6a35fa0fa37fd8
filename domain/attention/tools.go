package attention

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// A Client is a named credential at the gateway.
type Client struct{ Name, Credential string }

// OfBlockedTool is the entry of a tool whose removals would be refused.
func OfBlockedTool(name string, why error, remedy string) Entry {
	return Entry{Kind: Tool, Subject: name, Notify: IfLasting, Text: fmt.Sprintf("%s can't remove guests: %v", name, why), Remedy: remedy}
}

// droppedCallsShown is how long calls that were given up need attention. By then, a daily job has repeated them.
const droppedCallsShown = 24 * time.Hour

// OfDroppedCalls lists the clients whose calls writ has given up after a restart. A client that doesn't follow its task never learns
// of that. byClient has the time of each call's end.
func OfDroppedCalls(byClient map[string][]time.Time, now time.Time) (all []Entry) {
	for _, name := range slices.Sorted(maps.Keys(byClient)) {
		recent := slices.DeleteFunc(slices.Clone(byClient[name]), func(at time.Time) bool { return now.Sub(at) >= droppedCallsShown })
		if len(recent) == 0 {
			continue
		}

		last := slices.MaxFunc(recent, time.Time.Compare)
		all = append(all, Entry{
			Kind: Tool, Subject: "dropped calls of " + name, Notify: OnceIfLasting, Requesters: []string{name},
			Text: fmt.Sprintf("After a restart, writ gave up on %s of %s, most recently at %s. Nothing was deleted for them",
				text.Count(len(recent), "call", "calls"), name, last.Format(time.RFC3339)),
			Remedy: "Run the tool again. To see the calls: writ ops ls --all. This entry ends after a day",
		})
	}
	return all
}

// wrongGuestsShown is how long a refused call is listed. A nightly job that is still refused renews the entry.
const wrongGuestsShown = 24 * time.Hour

// OfWrongGuests lists the clients whose calls were refused because they meant another guest. The refusal has protected that guest, so it
// is only advice.
func OfWrongGuests(refusals []client.Refused, now time.Time) (all []Entry) {
	byClient := make(map[string][]client.Refused)
	for _, r := range refusals {
		if now.Sub(r.At) < wrongGuestsShown {
			byClient[r.Client] = append(byClient[r.Client], r)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byClient)) {
		var vmids []string
		for _, r := range byClient[name] {
			vmids = append(vmids, strconv.Itoa(r.Intent.Target.Guest.VMID))
		}

		last := slices.MaxFunc(byClient[name], func(a, b client.Refused) int { return a.At.Compare(b.At) })
		all = append(all, Entry{
			Kind: Advice, Subject: "other guests of " + name, Notify: Elsewhere,
			Text: fmt.Sprintf("The gateway refused calls of %s, most recently at %s, because it knows another guest under %s",
				name, last.At.Format(time.RFC3339), brief(strings.Join(vmids, ", "))),
			Remedy: "This entry ends after a day. If its last call did mean the present guest: " + client.RequestCommand(last.Intent),
		})
	}
	return all
}

// OfUnreachableOrders lists the standing orders that no call can use, because a client has got or lost its name.
func OfUnreachableOrders(orders []standing.Shown, clients []Client) (all []Entry) {
	names := make(client.Names)
	for _, c := range slices.Backward(clients) {
		names[c.Credential] = c.Name
	}
	for i := range orders {
		s := &orders[i]
		name, why := s.Order.Client, names.Unreachable(s.Order.Client)
		if s.State != standing.StateActive || !why.Exists() {
			continue
		}
		all = append(all, Entry{
			Kind: OrderEnds, Subject: "client of " + s.Nonce.Short(), Notify: IfLasting,
			Text: "The standing order for " + name + " doesn't apply, because " + why.String(),
			Remedy: fmt.Sprintf("It applies again if the client gets its old name back. "+
				"To end it: writ standing void %.8s --reason TEXT", string(s.Nonce)),
		})
	}
	return all
}

// AllowsRemovals reports whether a standing order is active, and lets its client remove guests.
func AllowsRemovals(s *standing.Shown) bool {
	return s.State == standing.StateActive && !s.Overruled.Wholly && slices.Contains(s.Order.Classes, op.GuestDestroy)
}

// OfUsedUpOrders lists the standing orders for removals that have reached a limit per period, unless another order takes over.
// These entries send no notice, because each further removal already sends the notice of its request. orders has the newest
// first.
func OfUsedUpOrders(orders []standing.Shown) (all []Entry) {
	usedUp := func(l standing.LimitLeft) bool { return l.Left == 0 }
	for i := range orders {
		s, others := &orders[i], orders
		if s.Order.Undo != "" {
			others = orders[:i] // older orders never take over from an order with undo
		}
		takesOver := func(o standing.Shown) bool {
			return AllowsRemovals(&o) && o.Order.HasTargetsOf(s.Order) && !slices.ContainsFunc(o.Limits, usedUp)
		}
		at := slices.IndexFunc(s.Limits, usedUp)
		if at < 0 || s.Limits[at].Per == "" || !AllowsRemovals(s) || slices.ContainsFunc(others, takesOver) {
			continue
		}
		all = append(all, Entry{
			Kind: Tool, Subject: "limit of " + s.Nonce.Short(), Notify: Elsewhere,
			Text: fmt.Sprintf("The standing order for %s has reached its limit of %d %s",
				s.Order.Client, s.Limits[at].Ops, standing.PeriodInWords(s.Limits[at].Per)),
			Remedy: "For now, further removals need an approval. Wait, or sign a standing order with a higher limit",
		})
	}
	return all
}
