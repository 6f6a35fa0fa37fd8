package pastapi

import (
	"context"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/views/deskviews"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/guests"
)

// frugalViews are the service's views, except that they build none that can't change an answer.
type frugalViews struct {
	*deskviews.Views

	hasLateCalls bool
}

func (l *Ledger) deskViews(clients *client.Book, now func() time.Time) frugalViews {
	recycled := func(ctx context.Context) (map[int]*bin.Guest, error) {
		return guests.NewBin(l.built(guests.View{}), l.store, now).Current(ctx)
	}
	return frugalViews{deskviews.New(l.built, l.store, clients, recycled, now), l.hasLateCalls}
}

// Ended returns no status, because folding the orders of one page costs less than folding all of them for a view.
func (frugalViews) Ended(context.Context, []op.Nonce) map[op.Nonce]request.Ended { return nil }

func (v frugalViews) LateCalls(ctx context.Context) map[op.Nonce][]op.Contested {
	if !v.hasLateCalls {
		return nil
	}
	return v.Views.LateCalls(context.WithoutCancel(ctx)) // a timeout during the build would hide them
}
