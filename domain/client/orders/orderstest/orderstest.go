// Package orderstest has stand-ins for the parts of a desk that only the real service and host have.
package orderstest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/retention"
)

// A PlainService is an [orders.Service] without a web page, whose policy lets no call pass. Its ledger was never restored, and its lists
// of open calls and of guests in the recycle bin are empty. Embed it to change some of that.
type PlainService struct{ Draw func() op.Claim }

// Random calls Draw.
func (s PlainService) Random() op.Claim { return s.Draw() }

// Rollbacks returns none.
func (PlainService) Rollbacks() request.Rollbacks { return nil }

// UPID only has the unique part of a task's name.
func (PlainService) UPID(_ orders.Caller, _ op.Intent, _ time.Time, unique [8]byte) string {
	return fmt.Sprintf("UPID:%x", unique)
}

// Page returns no address.
func (PlainService) Page(op.Nonce) string { return "" }

// WithoutApproval lets no call pass.
func (PlainService) WithoutApproval(context.Context, op.Intent) (bool, error) { return false, nil }

// PeekGuest fails, because only a call that passes needs it.
func (PlainService) PeekGuest(context.Context, op.Target) (op.Observed, error) {
	return op.Observed{}, errors.ErrUnsupported
}

// OpenCalls returns none.
func (PlainService) OpenCalls(context.Context, time.Time) ([]*client.Order, error) { return nil, nil }

// Recycled returns none.
func (PlainService) Recycled(context.Context) (map[int]*bin.Guest, error) {
	return map[int]*bin.Guest{}, nil
}

// NoHostCalls adds the reads of [orders.Calls] to a host that gets no host-calls. They fail.
type NoHostCalls struct{}

// FrontNode fails.
func (NoHostCalls) FrontNode(context.Context) (string, error) { return "", errors.ErrUnsupported }

// HeldOn fails.
func (NoHostCalls) HeldOn(context.Context, op.Target, string) ([]op.VolumeSeen, error) {
	return nil, errors.ErrUnsupported
}

// Retention fails.
func (NoHostCalls) Retention(context.Context) (retention.Cluster, error) {
	return retention.Cluster{}, errors.ErrUnsupported
}

// ReadDisk fails.
func (NoHostCalls) ReadDisk(context.Context, op.Target, string) (op.Observed, error) {
	return op.Observed{}, errors.ErrUnsupported
}
