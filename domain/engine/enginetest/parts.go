package enginetest

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// NothingToRecover is an engine.Pending that hides all ops from recovery. An op that its job leaves in flight stays there.
func NothingToRecover(context.Context) ([]op.Nonce, error) { return nil, nil }

// NoRequests is the engine.Requests of a ledger in which no op has a request.
type NoRequests struct{}

// Waits reports that the op doesn't wait.
func (NoRequests) Waits(context.Context, op.Nonce) (bool, error) { return false, nil }

// DelayedPlan returns no plan.
func (NoRequests) DelayedPlan(context.Context, op.Nonce) (op.Plan, bool, error) {
	return op.Plan{}, false, nil
}

// NoStandingOrders is the engine.StandingOrders of a ledger without standing orders and without a freeze.
type NoStandingOrders struct{}

// Record returns no order.
func (NoStandingOrders) Record(context.Context, op.Nonce) (gate.StandingRecord, error) {
	return gate.StandingRecord{}, nil
}

// UnreadableGuests is the engine.Guests of a test in which no guest waits or was kept, so that the engine has no reason to ask.
// Every read fails, because a made-up answer could let an op run.
type UnreadableGuests struct{}

var errUnreadableGuests = errors.New("enginetest: this engine has UnreadableGuests; give it a host that reads guests")

// FindGuest fails.
func (UnreadableGuests) FindGuest(context.Context, int) (op.Target, bool, error) {
	return op.Target{}, false, errUnreadableGuests
}

// ReadGuest fails.
func (UnreadableGuests) ReadGuest(context.Context, op.Target) (op.Observed, error) {
	return op.Observed{}, errUnreadableGuests
}

// Started fails.
func (UnreadableGuests) Started(context.Context, op.Target, host.Since) (string, error) {
	return "", errUnreadableGuests
}

// FindBackup fails.
func (UnreadableGuests) FindBackup(context.Context, host.BackupQuery) (host.Backup, error) {
	return host.Backup{}, errUnreadableGuests
}
