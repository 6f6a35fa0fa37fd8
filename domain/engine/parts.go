package engine

import (
	"context"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// These parts decide which steps a job takes. They are arguments of New, so that every test runs the job that the service runs.
// Package enginetest has stand-ins.

// Pending lists all ops that are in flight on record, and those that failed behind a fence that still stands. It may list more.
type Pending func(context.Context) ([]op.Nonce, error)

// Requests reads the request of an op. It is no error if the op has none. request.Stored implements it.
type Requests interface {
	// Waits reports whether an op waits for its day.
	Waits(ctx context.Context, n op.Nonce) (bool, error)
	// DelayedPlan returns the plan of an op's request, and whether that was made for a later time.
	DelayedPlan(ctx context.Context, n op.Nonce) (op.Plan, bool, error)
}

// Guests reads from the host what decides about a guest that waits or was kept.
type Guests interface {
	host.GuestReader
	// Started returns a task since a time that may have started or replaced a guest; empty if there is none.
	Started(ctx context.Context, target op.Target, since host.Since) (string, error)
	// FindBackup returns an error if it finds no backup, but couldn't read everything that may hold one.
	FindBackup(ctx context.Context, q host.BackupQuery) (host.Backup, error)
}

// StandingOrders reads standing orders. *standing.Book implements it.
type StandingOrders interface {
	// Record returns a standing order with the freeze of all of them. It is no error if there is none.
	Record(ctx context.Context, order op.Nonce) (gate.StandingRecord, error)
}
