// Package ops has the routes that submit, plan, list, show, void and settle ops.
package ops

import (
	"context"
	"reflect"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/retention"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// An Engine runs ops.
type Engine interface {
	RunSignedJob(ctx context.Context, sub job.Submission) job.Answer
	Wait(ctx context.Context, n op.Nonce) job.Answer
	Unresolved() []job.Answer
}

// Orders reports the status of the order to which an op belongs. *request.Desk implements it.
type Orders interface {
	Status(ctx context.Context, by request.Caller, n op.Nonce) (request.Status, error)
	// Stored returns the statuses of ended orders without folding their streams.
	Stored(ctx context.Context, orders []op.Nonce) map[op.Nonce]request.Ended

	// These know which orders may have run after the backup from which the ledger was restored.
	RestoredAt() time.Time
	MayHaveRun(ctx context.Context, n op.Nonce, audience string) (bool, error)
	CorrectAnswer(ctx context.Context, a job.Answer, n op.Nonce, audience string) job.Answer
}

// Config holds the data sources of the routes. Every field is optional.
type Config struct {
	// QueueView is the view of the recovery queue. Without it, GET /v1/recovery may lack the newest ops despite caught_up.
	QueueView *projections.Runner
	// Status lists ops; nil disables the list.
	Status Status
	// Orders adds the status of its order to an op.
	Orders Orders
	// Replayed says that the ledger is a copy, which can't be down. Lists then wait for every status, however long it takes.
	Replayed bool
	// Changes lists the changes that passed the gateway; nil disables the list.
	Changes Changes
	// FindGuests returns what the ledger has about the guests with a name or VMID; nil disables their stories.
	FindGuests func(ctx context.Context, q audit.GuestQuery) (*audit.GuestRecord, error)
	// RecordsChanges is false if the gateway is off.
	RecordsChanges bool
	// OtherGateways names the other instances whose gateways may have recorded changes since a time.
	OtherGateways func(since time.Time) []string
	// Applied lists spent nonces; nil disables the route.
	Applied AppliedKeys
	// Refusals lists refused writs; nil disables the route.
	Refusals func(ctx context.Context, q RefusalQuery) (RefusalList, error)
	// Guests lists the host's guests; nil disables the route.
	Guests func(ctx context.Context) ([]Guest, error)
	// Storages lists the storages that are enabled for a node, by name; nil disables the route. For an unknown node, it returns
	// a *route.Problem.
	Storages func(ctx context.Context, node string) ([]NodeStorage, error)
	// GuestsByPool counts the guests in each resource pool; nil disables the route.
	GuestsByPool func(ctx context.Context) (map[string]int, error)
	// DescribeGuest reads a guest, and returns nil if there is none; nil disables the route.
	DescribeGuest func(ctx context.Context, vmid int) (*GuestDetail, error)
	// ReadGuest reads a guest wherever it is now; nil lists fences whether or not their guests still exist.
	ReadGuest func(ctx context.Context, target op.Target) (op.Observed, error)
	// ReadTaskLog returns the lines of a host task's log; nil disables the route.
	ReadTaskLog func(ctx context.Context, upid string) ([]string, error)
	// Plan reads from the host what an op would destroy; nil disables the route.
	Plan func(ctx context.Context, in op.Intent) (op.Plan, error)
	// PlanBackups returns a plan that only has a guest's backups; nil disables the route.
	PlanBackups func(ctx context.Context, vmid int) (op.Plan, error)
	// ListErasure reads the backups under the VMID of a destroyed guest. PlanBackups requires it.
	ListErasure func(ctx context.Context, e retention.Erasure) (retention.ErasureList, error)
	// BinDay is [request.Desk.BinDay]; optional.
	BinDay func(ctx context.Context, by request.Caller, target op.Target, role string) (time.Time, error)
	// ReadTarget reads the target of a new order, so that a plan can say what a writ must expect; optional.
	ReadTarget func(ctx context.Context, in op.Intent) (op.Observed, error)
	// Warnings returns warnings about a writ under the current policy; optional.
	Warnings func(ctx context.Context, envelope []byte) []string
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

	plans chan struct{} // semaphore for concurrent plans
}

// Register adds the routes.
func Register(routes *route.Routes, engine Engine, cfg Config) {
	a := &api{Routes: routes, Config: cfg, Engine: engine, plans: make(chan struct{}, maxPlans)}
	// Both types have the same JSON and the same name, so the status of an order shares the schema.
	a.API.OpenAPI().Components.Schemas.RegisterTypeAlias(reflect.TypeFor[op.Target](), reflect.TypeFor[Target]())
	a.registerSubmit()
	a.registerOps()
	a.registerTaskLog()
	a.registerApplied()
	a.registerRefusals()
	a.registerOpsList()
	a.registerActivity()
	a.registerPlan()
	a.registerBackups()
	a.registerGuests()
	a.registerStorages()
	a.registerPools()
	a.registerStories()
}
