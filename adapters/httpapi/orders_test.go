package httpapi_test

import (
	"context"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func (*fakeDesk) Status(context.Context, request.Caller, op.Nonce) (request.Status, error) {
	return request.Status{}, request.ErrNotFound
}

func (*fakeDesk) WithPrefix(context.Context, string) ([]op.Nonce, error) { return nil, nil }

func (*fakeDesk) Preview(context.Context, *gate.Policy) ([]request.StatusChange, error) {
	return nil, nil
}
