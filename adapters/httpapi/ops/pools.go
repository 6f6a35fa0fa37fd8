package ops

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// A ResourcePool is a pool of guests.
type ResourcePool struct {
	Name   string `json:"name" doc:"A pool inside another one has a name such as term/s01."`
	Guests int    `json:"guests" doc:"How many guests it has, without those of the pools inside it."`
}

// A ResourcePoolList has the pools that the service may see.
type ResourcePoolList struct {
	Pools []ResourcePool `json:"pools" nullable:"false" doc:"Sorted by name."`
}

type poolsOutput struct{ Body ResourcePoolList }

func (a *api) registerPools() {
	if a.GuestsByPool == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-pools", Path: "/v1/pools", Summary: "List the resource pools of the host",
		Description: "Use it to check the pools of a rule or a standing order. Those don't cover the pools inside a pool.",
	}, ResourcePoolList{}, "The pools that the service may see.", map[int]string{
		503: "The host can't be reached.",
	}, route.ScopeRead), a.listPools)
}

func (a *api) listPools(ctx context.Context, _ *struct{}) (*poolsOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, guestsTimeout)
	defer cancel()

	counts, err := a.GuestsByPool(ctx)
	if err != nil {
		a.Log.Warn("can't list the pools", "err", err)
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "can't list the pools: "+route.Clip(err.Error()))
	}

	list := ResourcePoolList{Pools: []ResourcePool{}}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		list.Pools = append(list.Pools, ResourcePool{Name: name, Guests: counts[name]})
	}
	return &poolsOutput{Body: list}, nil
}
