package requests

import (
	"context"
	"fmt"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/leftover"
)

// A LeftoverDisk is a volume that a destroy should have removed.
type LeftoverDisk leftover.Disk

// A LeftoverList has disks that destroys have left behind.
type LeftoverList struct {
	Disks []LeftoverDisk `json:"disks" nullable:"false"`
}

type dismissInput struct {
	Body struct {
		Volume string `json:"volume" minLength:"1" maxLength:"1024" doc:"The volume's id, such as local-lvm:vm-105-disk-0."`
	}
}

type leftoversOutput struct{ Body LeftoverList }

// RegisterLeftovers adds the routes for disks that destroys have left behind.
func RegisterLeftovers(a *route.Routes, book *leftover.Book) {
	answer := func(ctx context.Context, what string, disks []leftover.Disk, err error) (*leftoversOutput, error) {
		if err != nil {
			return nil, a.Fault(ctx, what, err)
		}
		out := &leftoversOutput{LeftoverList{make([]LeftoverDisk, len(disks))}}
		for i, d := range disks {
			out.Body.Disks[i] = LeftoverDisk(d)
		}
		return out, nil
	}

	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-leftovers", Path: "/v1/bin/leftovers", Summary: "List the disks that destroys have left behind",
		Description: "A disk is listed until it is gone, or people dismiss it.",
	}, LeftoverList{}, "The disks.", nil, route.ScopeRead), func(ctx context.Context, _ *struct{}) (*leftoversOutput, error) {
		disks, err := book.List(ctx)
		return answer(ctx, "list the disks", disks, err)
	})

	huma.Register(a.API, a.Post(huma.Operation{
		OperationID: "dismiss-leftover", Path: "/v1/bin/leftovers/dismiss", Summary: "Stop listing a disk that a destroy has left behind",
		Description: "The disk stays on its storage.",
	}, LeftoverList{}, map[int]string{200: "The disks that were dismissed."}, map[int]string{
		404: "The volume isn't listed.",
	}, route.ScopeVoid), func(ctx context.Context, in *dismissInput) (*leftoversOutput, error) {
		disks, err := book.Dismiss(ctx, keeper(ctx).Name, in.Body.Volume)
		if err == nil && len(disks) == 0 {
			return nil, route.NewProblem(http.StatusNotFound, route.NotFound,
				fmt.Sprintf("volume %q isn't listed as left behind: see writ status", in.Body.Volume))
		}
		return answer(ctx, "dismiss the disk", disks, err)
	})
}
