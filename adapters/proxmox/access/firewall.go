package access

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// firewallEditors returns the valid users and tokens that can change the firewall of a node, or get the right to. That takes
// Sys.Modify on / for the cluster's rules, or on a node for its own, which come first (pve-firewall
// Firewall.pm#rules_modify_permissions). own are the service's users, which are left out.
func (a *Access) firewallEditors(own []string, now time.Time) []string {
	edits := func(who string) bool {
		modifies := func(in subtree) bool { return len(a.objectsWith(who, "Sys.Modify", in)) > 0 }
		if who == superuser {
			return true
		}
		return modifies(theRoot) || modifies(theNodes) || GainsRights(a.powersOf(who))
	}
	all := []string{}
	for _, user := range slices.SortedFunc(maps.Keys(a.Users), rootFirst) {
		u := a.Users[user]
		if state, _ := u.state(now); state != HolderActive || slices.Contains(own, user) || !edits(user) {
			continue // a token has at most the rights of its user
		}
		all = append(all, user)
		for _, name := range slices.Sorted(maps.Keys(u.Tokens)) {
			if h, _ := a.tokenHolder(user, name, nil, now); h.State == HolderActive && (h.As != "" || edits(h.Who)) {
				all = append(all, h.Who)
			}
		}
	}
	return all
}

// GainsRights reports whether powers let their holder get more rights, or another credential.
func GainsRights(by []GrantedPowers) bool {
	return slices.ContainsFunc(by, func(g GrantedPowers) bool {
		return slices.ContainsFunc(g.Lets, func(p Power) bool {
			return slices.Contains([]string{"everything", "rights", "roles", "users", "realms", "console"}, p.Name)
		})
	})
}

// NodeAddresses returns the address at which the other nodes reach each node. It is zero if the host doesn't know it.
func (h *Reader) NodeAddresses(ctx context.Context) (map[string]netip.Addr, error) {
	nodes, err := h.Typed().Members(ctx)
	if err != nil {
		return nil, err
	}
	all := make(map[string]netip.Addr)
	for _, n := range nodes {
		all[n.Name], _ = netip.ParseAddr(n.IP)
	}
	return all, nil
}
