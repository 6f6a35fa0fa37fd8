package cluster

import "slices"

// A Membership is what one node's corosync.conf says.
type Membership struct {
	Name    string  // of the cluster; empty for a node without one
	Version int     // 1 after pvecm create. Each join, removal and other change raises it
	Nodes   []*Node // including those that are offline
}

// MembershipOf returns the cluster to which a node believes it belongs.
func (s *Cluster) MembershipOf(n *Node) Membership {
	switch {
	case n.Corosync == CorosyncFounded:
		return Membership{Name: "new-" + n.Name, Version: 1 + n.corosyncEdits, Nodes: []*Node{n}}
	case n.IsAlone() || len(s.Order) == 1:
		return Membership{Nodes: []*Node{n}}
	}

	// A deleted node doesn't learn of its removal.
	members := slices.DeleteFunc(slices.Clone(s.Order), func(other *Node) bool { return other.deleted && other != n })
	return Membership{Name: s.Name, Version: len(s.Order) + s.corosyncEdits, Nodes: members}
}

// SetMember is pvecm delnode, or pvecm add for a node that was deleted. The node's guests stay in the cluster's files.
func (s *Cluster) SetMember(n *Node, isMember bool) {
	if n.deleted == isMember {
		n.deleted = !isMember
		s.corosyncEdits++
	}
}

// EditCorosync raises the version of a node's cluster without changing its members, as adding a QDevice does.
func (s *Cluster) EditCorosync(n *Node) {
	if n.Corosync == CorosyncFounded {
		n.corosyncEdits++
	} else {
		s.corosyncEdits++
	}
}

// resolves reports whether a node knows the address of another one, and so can forward calls to it.
func (n *Node) resolves(other *Node) bool {
	return !other.deleted && n.Corosync != CorosyncFounded
}
