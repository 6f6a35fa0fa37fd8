// Package ops submits, plans, lists and shows ops, and takes what people decide about those that are stuck.
package ops

import (
	"context"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// An Engine runs ops.
type Engine interface {
	RunSignedJob(ctx context.Context, sub job.Submission) job.Answer
	Wait(ctx context.Context, n op.Nonce) job.Answer
	Unresolved() []job.Answer
}

// Config is what the operations answer from. All of it may be left out.
type Config struct {
	// Status answers which ops there are; nil: they can't be listed.
	Status Status
	// Changes are those that passed the gateway; nil: they can't be listed.
	Changes Changes
	// RecordsChanges is false if the gateway is off.
	RecordsChanges bool
	// Applied lists spent nonces; nil: there is no such path.
	Applied AppliedKeys
	// Guests lists the host's guests; nil: there is no such path.
	Guests func(ctx context.Context) ([]Guest, error)
	// DescribeGuest reads a guest, and returns nil if there is none; nil: there is no such path.
	DescribeGuest func(ctx context.Context, vmid int) (*GuestDetail, error)
	// ReadTaskLog returns the lines of a host task's log; nil: there is no such path.
	ReadTaskLog func(ctx context.Context, upid string) ([]string, error)
	// Plan reads what an op would take away, as the host stands; nil: there is no
	// such path.
	Plan func(ctx context.Context, in op.Intent) (op.Plan, error)
	// Doubts returns warnings about a writ under the current policy; optional.
	Doubts func(ctx context.Context, envelope []byte) []string
	// ContinueTrace makes the trace of a submitted op continue that of a traceparent header; optional.
	ContinueTrace func(ctx context.Context, traceparent string) context.Context
}

const (
	// MaxWait is the longest a submission can wait for the end of its op.
	MaxWait = 5 * time.Minute
	// ClaimTimeout limits how long a submission waits for the ledger and the host before it is on record.
	ClaimTimeout = time.Minute
)

type api struct {
	*route.Routes
	Config
	Engine

	plans chan struct{} // one for each plan that may be made at a time
}

// Register adds the operations.
func Register(routes *route.Routes, engine Engine, cfg Config) {
	a := &api{Routes: routes, Config: cfg, Engine: engine, plans: make(chan struct{}, maxPlans)}
	a.registerSubmit()
	a.registerOps()
	a.registerTaskLog()
	a.registerApplied()
	a.registerOpsList()
	a.registerActivity()
	a.registerPlan()
	a.registerGuests()
}
