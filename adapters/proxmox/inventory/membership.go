package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// A LoneNodeError says that a node answers like one without a cluster, or with a new one, although several nodes are configured.
// Either its corosync hasn't started, or it has left the cluster. It still accepts the API token, but answers from its old copy of the
// cluster's files. There, the VMID of a newer guest is free, which would look like a finished destroy.
type LoneNodeError struct {
	Node       string
	Configured int  // how many nodes
	NewCluster bool // it has run pvecm create
}

func (e *LoneNodeError) Error() string {
	if e.NewCluster {
		return fmt.Sprintf("node %s is in a new cluster, which has never had the %d nodes of host.proxmox.nodes: "+
			"correct host.proxmox.nodes and host.proxmox.url, so that they name one cluster", api.Clip(e.Node), e.Configured)
	}
	return fmt.Sprintf("node %s answers as if it had no cluster, but host.proxmox.nodes lists %d nodes: "+
		"start corosync there, or correct host.proxmox.nodes if the node has left the cluster, or the cluster was dissolved",
		api.Clip(e.Node), e.Configured)
}

func (cl *Cluster) hasSeveralNodes() bool { return len(cl.Nodes) > 1 }

func sameAddress(a, b api.Endpoint) bool { return a.URL.Host == b.URL.Host }

// checkMember returns an error unless the node at an endpoint belongs to the configured cluster. A node that has left it may have
// formed another one, and still has its certificate and the API token. Offline members count, so that the survivor of two nodes passes.
//
// The usual node is exempt, because a cluster that has shrunk must keep working. [Cluster.State] rejects it if it is alone, or in
// a new cluster.
func (cl *Cluster) checkMember(at api.Endpoint, state State) error {
	if sameAddress(at, cl.Front) {
		return nil
	}
	if !sameAddress(at, cl.At(state.Local)) {
		return fmt.Errorf("%s is answered by node %q: correct host.proxmox.nodes", at.URL.Host, api.Clip(state.Local))
	}

	hasSplitOff := cl.isNewCluster(state) && !state.HasMember(cl.UsualNode())
	if len(state.Online) == 1 || !cl.hasMostNodes(state) || hasSplitOff {
		return fmt.Errorf("node %s isn't in the cluster of the configured nodes: correct host.proxmox.nodes", state.Local)
	}
	return nil
}

func (cl *Cluster) hasMostNodes(state State) bool {
	members := 0
	for node := range cl.Nodes {
		if state.HasMember(node) {
			members++
		}
	}
	return 2*members > len(cl.Nodes)
}

// isNewCluster reports whether a cluster is smaller than the configured one, and can't have shrunk from it.
//
// Corosync's version is 1 after pvecm create, and rises with each join and removal (pve-cluster Corosync.pm#atomic_write_conf). Other
// changes raise it too, such as a QDevice. So a low version proves a new cluster, but a high one proves nothing.
func (cl *Cluster) isNewCluster(state State) bool {
	addresses := make(map[string]bool) // not names, because a renamed node may be configured twice
	for _, at := range cl.Nodes {
		addresses[at.URL.Host] = true
	}

	removals := len(addresses) - len(state.Online)
	return removals > 0 && state.version > 0 && state.version < len(addresses)+removals
}

// checkHas returns an error if the cluster lacks an op's node. An empty name passes.
func (s State) checkHas(node string) error {
	if node != "" && !s.HasMember(node) {
		return fmt.Errorf("node %s isn't in the same cluster as node %s", node, api.Clip(s.Local))
	}
	return nil
}

// UsualNode returns the name that is configured with the usual node's address; empty if there is none. Of several names, it prefers
// one that the cluster still has.
func (cl *Cluster) UsualNode() (name string) {
	for _, node := range slices.Sorted(maps.Keys(cl.Nodes)) {
		if sameAddress(cl.Nodes[node], cl.Front) && (name == "" || cl.IsRemoved(name)) {
			name = node
		}
	}
	return name
}

// IsRemoved reports whether the cluster lacked a node when it last answered with quorum. It sends nothing, so the result may be
// outdated: use it to word advice.
func (cl *Cluster) IsRemoved(node string) bool {
	last := cl.front.members.Load()
	return node != "" && last != nil && !last.HasMember(node)
}

// StateBeforeLaunch is State at an op's node. Without a service user, it also asks a node that seems single for its live quorum.
//
// That node may have joined a cluster since setup. If it then boots without corosync, it answers like a single node, but can't write
// its files. A destroy would delete the disks, and leave the configuration. With a service user, the attempt's token can't be written.
func (cl *Cluster) StateBeforeLaunch(ctx context.Context, node string) (State, error) {
	at := cl.At(node)
	state, err := cl.State(ctx, at)
	if err != nil || !state.single || cl.ServiceUser != "" {
		return state, err
	}

	state.Quorate, err = cl.liveQuorum(ctx, at, state.Local)
	return state, err
}
