package client

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Names maps users and tokens of the host to the names that they have at the gateway.
type Names map[string]string

// Of returns the client that a credential's calls belong to.
func (n Names) Of(credential string) string { return cmp.Or(n[credential], credential) }

// Unreachable returns why no call belongs to a client, such as the one that a standing order names. It is empty if a call can.
func (n Names) Unreachable(client string) op.Obstacle {
	switch name := n.Of(client); {
	case slices.Contains(slices.Collect(maps.Values(n)), client):
	case name != client:
		return op.Because("that client is now called " + name)
	case !strings.Contains(client, "@"):
		return op.Because("the gateway has no client of that name")
	}
	return op.Obstacle{}
}
