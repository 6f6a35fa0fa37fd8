package pastapi

import (
	"context"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/requests"
)

// requestList is an alias, because an embedded field named List would hide the method.
type requestList = requests.List

// A lazyIndex builds the view of requests for the first lookup. Any route can need one, and would otherwise wait forever.
type lazyIndex struct {
	*requestList

	build func() error
}

func (l lazyIndex) Call(ctx context.Context, n op.Nonce) (*client.Order, error) {
	if err := l.build(); err != nil {
		return nil, err
	}
	return l.requestList.Call(ctx, n)
}

func (l lazyIndex) Open(ctx context.Context) ([]op.Nonce, error) {
	if err := l.build(); err != nil {
		return nil, err
	}
	return l.requestList.Open(ctx)
}

func (l lazyIndex) WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error) {
	if err := l.build(); err != nil {
		return nil, err
	}
	return l.requestList.WithPrefix(ctx, prefix)
}
