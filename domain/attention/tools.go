package attention

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/standing"
)

// A Client is a named credential at the gateway.
type Client struct{ Name, Credential string }

// OfBlockedTool is the entry of a tool whose removals would be refused.
func OfBlockedTool(name string, why error, remedy string) Entry {
	return Entry{Kind: Tool, Subject: name, Notify: IfLasting, Text: fmt.Sprintf("%s can't remove guests: %v", name, why), Remedy: remedy}
}

// OfUnreachableOrders lists the standing orders that no call can use, because a client has got or lost its name.
func OfUnreachableOrders(orders []standing.Shown, clients []Client) (all []Entry) {
	for i := range orders {
		s := &orders[i]
		name, why := s.Order.Client, "the gateway has no client of that name"
		switch named := slices.IndexFunc(clients, func(c Client) bool { return c.Credential == name }); {
		case s.State != standing.StateActive:
			continue
		case named >= 0:
			why = "that client is now called " + clients[named].Name
		case strings.Contains(name, "@"), slices.ContainsFunc(clients, func(c Client) bool { return c.Name == name }):
			continue
		}
		all = append(all, Entry{
			Kind: OrderEnds, Subject: "client of " + s.Nonce.Short(), Notify: IfLasting,
			Text:   "The standing order for " + name + " doesn't apply, because " + why,
			Remedy: fmt.Sprintf("It applies again if the name changes. To end it: writ standing void %.8s --reason TEXT", string(s.Nonce)),
		})
	}
	return all
}
