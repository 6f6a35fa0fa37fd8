package inventory

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// SkipSilentNodes finds the nodes that don't answer in time, and returns a context under which requests to them fail at once. It
// takes at most twice the timeout. Without ask, it only connects, and sends no credential.
func (cl *Cluster) SkipSilentNodes(ctx context.Context, timeout time.Duration, ask bool) context.Context {
	silence := api.Silence{Waited: timeout}

	endpoints := map[string]api.Endpoint{cl.Front.URL.Host: cl.Front}
	for _, at := range cl.Nodes {
		endpoints[at.URL.Host] = at
	}

	var usual State // stays empty without an answer
	silence.Addresses = timingOut(ctx, timeout, slices.Collect(maps.Keys(endpoints)), func(ctx context.Context, address string) (err error) {
		switch at := endpoints[address]; {
		case !ask:
			_, err = cl.CertificateAt(ctx, at)
		case sameAddress(at, cl.Front):
			usual, err = cl.listedState(ctx, at)
		default:
			_, err = cl.listedState(ctx, at)
		}
		return err
	})

	// Members without their own address are reached through the usual node, which waits half a minute for each.
	forwarded := slices.DeleteFunc(slices.Collect(maps.Keys(usual.Online)), func(node string) bool {
		return node == usual.Local || !usual.Online[node] || !sameAddress(cl.At(node), cl.Front)
	})
	silence.Nodes = timingOut(ctx, timeout, forwarded, func(ctx context.Context, node string) error {
		_, err := cl.NodeTime(ctx, node)
		return err
	})
	return api.WithSilence(ctx, silence)
}

// timingOut makes a call for each name, all in parallel, and returns the names whose calls outlast the timeout.
func timingOut(ctx context.Context, timeout time.Duration, names []string, call func(context.Context, string) error) (late []string) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	isLate := make([]bool, len(names))
	var asking sync.WaitGroup
	for i, name := range names {
		asking.Go(func() { isLate[i] = call(ctx, name) != nil && ctx.Err() != nil })
	}
	asking.Wait()

	for i, name := range names {
		if isLate[i] {
			late = append(late, name)
		}
	}
	return late
}
