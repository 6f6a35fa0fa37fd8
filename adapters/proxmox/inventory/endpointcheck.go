package inventory

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// An EndpointCheck is the result of checking one configured URL.
type EndpointCheck struct {
	For         string           // the expected node; empty for the front URL
	URL         string           // without the API's root
	Node        string           // the node that answers
	Quorate     bool             // as that node sees it
	Online      map[string]bool  // all nodes of the cluster, as that node sees them
	Certificate *api.Certificate // nil over plain HTTP, or without a connection
	Err         error
}

// CheckEndpoints checks the front node, which may be a fallback node, and then the URL of each configured node.
func (cl *Cluster) CheckEndpoints(ctx context.Context) []EndpointCheck {
	return cl.checkEndpoints(ctx, cl.ActiveFront(ctx), true)
}

// CheckConnections is CheckEndpoints without a credential: it only connects, and checks the certificates. Its first result is
// always that of the usual node.
func (cl *Cluster) CheckConnections(ctx context.Context) []EndpointCheck {
	return cl.checkEndpoints(ctx, cl.Front, false)
}

func (cl *Cluster) checkEndpoints(ctx context.Context, front api.Endpoint, ask bool) []EndpointCheck {
	check := func(node string, at api.Endpoint) EndpointCheck {
		s := EndpointCheck{For: node, URL: at.URL.Scheme + "://" + at.URL.Host}
		s.Certificate, s.Err = cl.CertificateAt(ctx, at)
		if s.Err != nil || !ask {
			return s
		}

		state, err := cl.Identify(ctx, at)
		s.Node = state.Local
		s.Quorate = state.Quorate
		s.Online = state.Online
		s.Err = err
		return s
	}

	// In parallel, because each node that is down costs a full timeout.
	names := append([]string{""}, slices.Sorted(maps.Keys(cl.Nodes))...)
	all := make([]EndpointCheck, len(names))
	var asking sync.WaitGroup
	for i, node := range names {
		asking.Go(func() {
			at := front
			if node != "" {
				at = cl.Nodes[node]
			}
			all[i] = check(node, at)
		})
	}
	asking.Wait()
	return all
}

// NodesAtUsualAddress asks the usual address several times, and returns the nodes that have answered, sorted. It stops at the first
// error. It closes the idle connections each time, because a balancer may only choose a node for a new one.
func (cl *Cluster) NodesAtUsualAddress(ctx context.Context, tries int) (nodes []string) {
	for range tries {
		cl.Close()
		state, err := cl.listedState(api.ReadAgain(ctx), cl.Front)
		if err != nil {
			break
		}
		nodes = append(nodes, state.Local)
	}

	slices.Sort(nodes)
	return slices.Compact(nodes)
}
