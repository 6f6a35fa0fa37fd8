package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
)

// An Engine runs and settles ops. *engine.Engine implements it.
type Engine interface {
	ops.Engine
	ops.RecoveryEngine
}

// A Check must pass before the instance counts as ready.
type Check struct {
	Name string
	Test func(ctx context.Context) error
	// Recall returns a recent result of Test, which metrics use instead. Optional.
	Recall func(ctx context.Context) error
	// Public checks show their errors to unauthenticated clients. Errors of the others may name hosts and accounts.
	Public bool
}

// An Observer collects metrics. Its methods may be called concurrently and must return at once.
type Observer interface {
	record.Observer
	// Request reports a finished request, by the method and path in the OpenAPI document, or "other".
	Request(operation string, status int, took time.Duration)
}

// Config is what an API needs. Engine, Ledger, StoreName, Queue, QueueLag, Log and Now are required.
type Config struct {
	Engine Engine
	Ledger route.Ledger
	// StoreName is part of each cursor, because positions are only valid in one store.
	StoreName string
	// Forks are the positions at which the ledger was restored.
	Forks []journal.Fork
	Queue ops.RecoveryQueue
	// QueueLag returns the progress of the queue.
	QueueLag func() projections.Lag

	Callers route.AuthConfig
	Ops     ops.Config
	Record  record.Config
	// Requests stores requests until enough people have signed them; nil disables its routes.
	Requests requests.Desk
	// Leftovers lists the disks that destroys have left behind; nil disables its routes.
	Leftovers *leftover.Book
	// StandingOrders manages standing orders; nil disables its routes.
	StandingOrders requests.StandingDesk
	// Settlements stores resolutions until enough people have signed them; nil disables its route.
	Settlements ops.Settlements
	// Passkeys configures the routes for new passkeys; a nil Reload disables them.
	Passkeys requests.PasskeyConfig
	// Releases records the releases of the host; nil disables its route.
	Releases Releases

	Ready []Check
	// Leads reports whether this instance is the leader; nil disables its route. It must return at once.
	Leads func() bool
	// Instance is this instance's name; optional.
	Instance string
	// Attention returns what needs attention; nil disables its route.
	Attention func(ctx context.Context) []attention.Entry
	// Simulated makes the status say that the cluster isn't real.
	Simulated bool
	// Audience is what op documents must name.
	Audience string
	// Policy returns the current policy; optional.
	Policy func(ctx context.Context) (*gate.Policy, error)
	// Situation returns what the powers under a policy depend on; nil disables their route.
	Situation func(ctx context.Context, p *gate.Policy) (gate.Situation, error)
	// GuestFacts reads what rules ask about a guest; optional.
	GuestFacts func(ctx context.Context, vmid int) (op.Facts, error)
	// FindGuest reads the guest that has a VMID now; optional.
	FindGuest func(ctx context.Context, vmid int) (op.Observed, error)
	// Unreachable returns why no call at the gateway belongs to a client; optional.
	Unreachable func(client string) op.Obstacle

	// LastUses returns when each key was last used, by fingerprint; nil disables the routes for people.
	LastUses func(ctx context.Context) (map[string]time.Time, error)

	// WebPage holds the files of the web page by path; optional. They need no authentication.
	WebPage map[string]http.Handler
	// ProxmoxURL is where people open Proxmox VE.
	ProxmoxURL string
	// AllowOrigins are pages served elsewhere that may call with a token.
	AllowOrigins []string

	Metrics  http.Handler // serves GET /metrics; nil disables the route
	Observer Observer

	Log     *slog.Logger
	Now     func() time.Time
	Version string // of the program, for the OpenAPI document

	// MaxConcurrent limits concurrent requests, including those that wait for an op; 0 means 512. Up to 128 more are
	// reserved for callers that have few in progress, and for saying no.
	MaxConcurrent int
	// MaxConnections limits open connections, including idle ones; 0 means 960 plus MaxSubscribers.
	MaxConnections int
}

// An API serves requests. Its methods may be called concurrently.
type API struct {
	*route.Routes

	cfg          Config
	mux          *http.ServeMux
	anonymousLog route.LimitedLog
	admission    admission
	readiness    readiness
	recovery     ops.RecoveryReader
	lastRecovery ops.RecoveryReader // never calls the host
	stop         context.CancelFunc
}

// New returns an API.
func New(cfg Config) (*API, error) {
	hasLedger := cfg.Ledger != nil && cfg.StoreName != ""
	hasQueue := cfg.Queue != nil && cfg.QueueLag != nil
	hasState := cfg.Engine != nil && hasLedger && hasQueue
	if !hasState || cfg.Log == nil || cfg.Now == nil {
		return nil, errors.New("httpapi: engine, ledger, store name, queue, its lag, log and clock are required")
	}

	cfg.MaxConcurrent = cmp.Or(cfg.MaxConcurrent, 512)
	cfg.Record.MaxSubscribers = cmp.Or(cfg.Record.MaxSubscribers, 64)
	cfg.MaxConnections = cmp.Or(cfg.MaxConnections, 960+cfg.Record.MaxSubscribers)
	if cfg.Observer == nil {
		cfg.Observer = noObserver{}
	}

	who, err := route.NewAuthenticator(cfg.Callers, cfg.Ledger.LedgerID(), cfg.Log, cfg.Now)
	if err != nil {
		return nil, fmt.Errorf("httpapi: %w", err)
	}

	mux := http.NewServeMux()
	a := &API{
		Routes: &route.Routes{
			API: humago.New(mux, openAPIConfig(cfg.Version)), Callers: who,
			Ledger: cfg.Ledger, StoreName: cfg.StoreName, Forks: cfg.Forks, QueueLag: cfg.QueueLag, Log: cfg.Log, Now: cfg.Now,
		},
		cfg: cfg, mux: mux, admission: newAdmission(cfg.MaxConcurrent),
	}
	a.Stopping, a.stop = context.WithCancel(context.Background())

	cfg.Ops.Orders = cfg.Requests
	ops.Register(a.Routes, cfg.Engine, cfg.Ops)
	if cfg.Requests != nil {
		requests.RegisterOrders(a.Routes, cfg.Requests, cfg.Ops.Status)
	}
	a.recovery, a.lastRecovery = ops.RegisterRecovery(a.Routes, cfg.Engine, cfg.Queue, cfg.Settlements, cfg.Ops)
	record.Register(a.Routes, cfg.Observer, cfg.Record)

	if cfg.Requests != nil {
		requests.RegisterWithStanding(a.Routes, cfg.Requests, cfg.Engine, cfg.StandingOrders)
	}
	if cfg.Leftovers != nil {
		requests.RegisterLeftovers(a.Routes, cfg.Leftovers)
	}
	if cfg.StandingOrders != nil {
		requests.RegisterStandingOrders(a.Routes, cfg.StandingOrders)
	}
	if cfg.Passkeys.Reload != nil {
		requests.RegisterPasskeys(a.Routes, cfg.Passkeys)
	}

	a.registerHealth()
	a.registerStatus()
	a.registerMetrics()
	a.registerWebPage()
	a.registerSession()
	a.registerPolicy()
	a.registerPowers()
	a.registerRelease()
	a.registerPeople()
	a.serveOpenAPI()
	return a, nil
}

// SetTokens replaces all tokens; see [route.Authenticator.SetTokens].
func (a *API) SetTokens(tokens []route.Token) error { return a.Callers.SetTokens(tokens) }

// Drain rejects new submissions, and ends all waiting and all streams. Other requests are still served.
func (a *API) Drain() { a.stop() }

// noObserver ignores everything.
type noObserver struct{}

func (noObserver) Request(string, int, time.Duration) {}
func (noObserver) Subscribers(int)                    {}
func (noObserver) SubscriberLeft(string)              {}

// jsonFormat rejects duplicate members, unknown members and invalid UTF-8. Its output is deterministic.
func jsonFormat() huma.Format {
	return huma.Format{
		Marshal: func(w io.Writer, v any) error { return json.MarshalWrite(w, v, json.Deterministic(true)) },
		Unmarshal: func(data []byte, v any) error {
			if err := json.Unmarshal(data, v, json.RejectUnknownMembers(true)); err != nil {
				return err
			}
			// huma first decodes the body into any, to validate it, and treats null as absent. That is ambiguous.
			if parsed, ok := v.(*any); ok && holdsNull(*parsed) {
				return errors.New("null is not allowed: omit the member")
			}
			return nil
		},
	}
}

// holdsNull reports whether a value contains null. The parser limits the depth of the recursion.
func holdsNull(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case map[string]any:
		for _, item := range v {
			if holdsNull(item) {
				return true
			}
		}
	case []any:
		return slices.ContainsFunc(v, holdsNull)
	}
	return false
}

// RecoveryWithoutHost is like Recovery, but uses the host's last answers. Metrics call it.
func (a *API) RecoveryWithoutHost(ctx context.Context) (ops.Recovery, error) {
	return a.lastRecovery(ctx)
}
