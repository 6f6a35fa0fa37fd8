package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/internal/wait"
)

// This file chooses the front node, which answers questions about the whole cluster. That is the usual node, at api.Client.Front,
// or a fallback node while the usual one is lost.
//
// A switch proves nothing about an attempt, and changes nothing for one. Its request, its token and the confirmation of its fence go to
// api.Client.At, which ignores the choice. No request is repeated because of a switch.

// ChooseFrontEvery is how often a service should call [Cluster.ChooseFront].
const ChooseFrontEvery = 10 * time.Second

// frontTimeout is how long a node may take to prove that it can be the front node.
const frontTimeout = 10 * time.Second

// A Fallback is a node that is the front node in place of the usual one.
type Fallback struct {
	Node string
	Why  error // why the usual node has failed its last check
}

// A FrontChoice remembers the front node. Clusters with the same configuration can share one.
type FrontChoice struct {
	lock chan struct{}               // held during a choice
	last atomic.Pointer[frontChosen] // nil before the first choice

	members atomic.Pointer[State] // the last answer of a member with quorum; nil before the first
}

type frontChosen struct {
	fallback Fallback // zero for the usual node
	failed   []string // the addresses that have failed their check
}

// NewFrontChoice returns a choice that hasn't been made yet.
func NewFrontChoice() *FrontChoice { return &FrontChoice{lock: make(chan struct{}, 1)} }

func (c *FrontChoice) current() frontChosen {
	if last := c.last.Load(); last != nil {
		return *last
	}
	return frontChosen{}
}

// ChooseFrontAtFirstUse makes the first question about the cluster wait until the front node is chosen. Call it before any other method.
func (cl *Cluster) ChooseFrontAtFirstUse(choice *FrontChoice) {
	cl.front = choice
	cl.PickFront = func(ctx context.Context) api.Endpoint {
		if choice.last.Load() == nil {
			cl.chooseAlone(ctx, false)
		}
		return cl.chosenFront(ctx)
	}
}

func (cl *Cluster) chosenFront(context.Context) api.Endpoint {
	if fallback, ok := cl.Fallback(); ok {
		return cl.Nodes[fallback.Node]
	}
	return cl.Front
}

// Fallback returns the fallback node, or false if the usual node is in use. It sends nothing.
func (cl *Cluster) Fallback() (Fallback, bool) {
	fallback := cl.front.current().fallback
	return fallback, fallback.Node != ""
}

// ChooseFront chooses the usual node if it has quorum, and otherwise the first node, by name, that can replace it. If none can, the front
// node stays. ChooseFront sends nothing unless several nodes are configured.
func (cl *Cluster) ChooseFront(ctx context.Context) { cl.chooseAlone(ctx, true) }

func (cl *Cluster) chooseAlone(ctx context.Context, again bool) {
	if !cl.hasSeveralNodes() {
		return
	}
	if !wait.ForSlot(ctx, cl.front.lock) {
		return
	}
	defer func() { <-cl.front.lock }()
	if !again && cl.front.last.Load() != nil {
		return
	}

	chosen := cl.choose(ctx)
	if ctx.Err() == nil { // otherwise the failures say nothing about the nodes
		cl.front.last.Store(&chosen)
	}
}

func (cl *Cluster) choose(ctx context.Context) frontChosen {
	why := cl.checkFront(ctx, cl.Front)
	if why == nil {
		return frontChosen{}
	}

	// In parallel, because each silent node costs a full timeout.
	others := cl.otherNodes(cl.Front)
	failures := make([]error, len(others))
	var asking sync.WaitGroup
	for i, node := range others {
		asking.Go(func() { failures[i] = cl.checkFront(ctx, cl.Nodes[node]) })
	}
	asking.Wait()

	chosen := frontChosen{fallback: cl.front.current().fallback, failed: []string{cl.Front.URL.Host}}
	for i, node := range others {
		if failures[i] != nil {
			chosen.failed = append(chosen.failed, cl.Nodes[node].URL.Host)
		}
	}
	if first := slices.Index(failures, nil); first >= 0 {
		chosen.fallback = Fallback{Node: others[first], Why: why}
	}
	return chosen
}

// otherNodes returns the sorted names of the configured nodes, except for those with the address of one of some endpoints.
func (cl *Cluster) otherNodes(except ...api.Endpoint) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(cl.Nodes)), func(node string) bool {
		return slices.ContainsFunc(except, func(at api.Endpoint) bool { return sameAddress(at, cl.Nodes[node]) })
	})
}

// checkFront returns why an endpoint can't be the front node. Connecting checks its certificate, and its answers prove that it accepts
// the API token.
func (cl *Cluster) checkFront(ctx context.Context, at api.Endpoint) error {
	ctx, cancel := context.WithTimeout(api.ReadAgain(ctx), frontTimeout)
	defer cancel()

	state, err := cl.listedState(ctx, at)
	if err != nil {
		return err
	}
	if err := cl.checkMember(at, state); err != nil {
		return err
	}

	switch live, err := cl.liveQuorum(ctx, at, state.Local); {
	case err != nil:
		return err
	case !live:
		return errNoQuorum(state.Local)
	}

	cl.front.members.Store(&state)
	return nil
}

// hasFailedAsFront reports whether an endpoint has failed its check in the last choice.
func (cl *Cluster) hasFailedAsFront(at api.Endpoint) bool {
	return slices.Contains(cl.front.current().failed, at.URL.Host)
}

func errNoQuorum(node string) error {
	return fmt.Errorf("node %s has no quorum", node)
}
