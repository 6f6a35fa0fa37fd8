package inventory

import (
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// A LoneNodeError says that a node answers like one without a cluster, although several nodes are configured. Either its corosync
// hasn't started, or it has left the cluster. It still accepts the API token, but answers from its old copy of the cluster's files. There,
// the VMID of a newer guest is free, which would look like a finished destroy.
type LoneNodeError struct {
	Node       string
	Configured int // how many nodes
}

func (e *LoneNodeError) Error() string {
	return fmt.Sprintf("node %s answers as if it had no cluster, but host.proxmox.nodes lists %d nodes: "+
		"start corosync there, or correct host.proxmox.nodes if the node has left the cluster, or the cluster was dissolved",
		api.Clip(e.Node), e.Configured)
}

func (cl *Cluster) hasSeveralNodes() bool { return len(cl.Nodes) > 1 }

func sameAddress(a, b api.Endpoint) bool { return a.URL.Host == b.URL.Host }

// checkMember returns an error unless the node at an endpoint belongs to the configured cluster. A node that has left it may have
// formed another one, and still has its certificate and the API token. Offline members count, so that the survivor of two nodes passes.
//
// The usual node is exempt, because a cluster that has shrunk must keep working. [Cluster.State] rejects it if it is alone.
func (cl *Cluster) checkMember(at api.Endpoint, state State) error {
	if sameAddress(at, cl.Front) {
		return nil
	}
	if !sameAddress(at, cl.At(state.Local)) {
		return fmt.Errorf("%s is answered by node %q: correct host.proxmox.nodes", at.URL.Host, api.Clip(state.Local))
	}

	members := 0
	for node := range cl.Nodes {
		if _, isMember := state.Online[node]; isMember {
			members++
		}
	}
	if len(state.Online) == 1 || 2*members <= len(cl.Nodes) {
		return fmt.Errorf("node %s isn't in a cluster with most of the configured nodes: correct host.proxmox.nodes", state.Local)
	}
	return nil
}
