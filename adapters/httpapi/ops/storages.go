package ops

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// A NodeStorage is a storage that is enabled for a node.
type NodeStorage struct {
	Name    string   `json:"name"`
	Content []string `json:"content" nullable:"false" doc:"What it may hold, in the words of Proxmox VE, such as images, rootdir or backup."`
}

// A StorageList has the storages of a node.
type StorageList struct {
	Storages []NodeStorage `json:"storages" nullable:"false" doc:"Sorted by name."`
}

type (
	storagesInput struct {
		route.Query

		Node string `query:"node" required:"true" minLength:"1" maxLength:"63" example:"pve1" doc:"The node's name."`
	}
	storagesOutput struct{ Body StorageList }
)

func (a *api) registerStorages() {
	if a.Storages == nil {
		return
	}
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-storages", Path: "/v1/storages", Summary: "List the storages of a node",
		Description: "Use it to choose a storage for a restore or a backup. It reads the cluster's configuration, so a storage may be offline.",
	}, StorageList{}, "The storages that are enabled for the node.", map[int]string{
		503: "The host can't be reached, or doesn't show its storages to the service.",
	}, route.ScopeRead), a.listStorages)
}

func (a *api) listStorages(ctx context.Context, in *storagesInput) (*storagesOutput, error) {
	ctx, cancel := context.WithTimeout(ctx, guestsTimeout)
	defer cancel()

	storages, err := a.Storages(ctx, in.Node)
	if unknownNode, ok := errors.AsType[*route.Problem](err); ok {
		return nil, unknownNode
	}
	if err != nil {
		a.Log.Warn("can't list the storages", "err", err)
		return nil, route.NewProblem(http.StatusServiceUnavailable, route.Unavailable, "can't list the storages: "+route.Clip(err.Error()))
	}
	return &storagesOutput{Body: StorageList{Storages: append([]NodeStorage{}, storages...)}}, nil
}
