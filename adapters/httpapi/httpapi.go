package httpapi

import (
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
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/projections"
)

// An Engine runs ops and settles what it could not bring to an end; an
// *engine.Engine does.
type Engine interface {
	ops.Engine
	ops.RecoveryEngine
}

// A Check is one thing that must hold before requests should be sent here.
type Check struct {
	Name string
	Test func(ctx context.Context) error
	// Public checks tell everybody why they fail. Errors of the others may name hosts and accounts.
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
	// StoreName is the store's part of a cursor: positions mean nothing in
	// another store.
	StoreName string
	Queue     ops.RecoveryQueue
	// QueueLag says how far the queue is; the runner that feeds it knows.
	QueueLag func() projections.Lag

	Callers route.AuthConfig
	Ops     ops.Config
	Record  record.Config
	// Requests are kept until enough people have signed them; nil: none are taken.
	Requests requests.Desk
	// StandingOrders let programs order ops by themselves; nil: there are none.
	StandingOrders requests.StandingDesk
	// Settlements keep resolutions until enough people have signed them; nil: people pass them on themselves.
	Settlements ops.Settlements
	// Passkeys are shown to the people who maintain the policy; without Reload: none are taken.
	Passkeys requests.PasskeyConfig

	Ready []Check
	// Audience is what op documents must name.
	Audience string
	// Policy returns the current policy; optional.
	Policy func(ctx context.Context) (*gate.Policy, error)

	// WebPage holds the files of the web page by path; optional. They need no authentication.
	WebPage map[string]http.Handler
	// ProxmoxURL is where people open Proxmox VE.
	ProxmoxURL string
	// AllowOrigins are pages served elsewhere that may call with a token.
	AllowOrigins []string

	Metrics  http.Handler // answers GET /metrics; nil: there is no such path
	Observer Observer

	Log     *slog.Logger
	Now     func() time.Time
	Version string // of the program, for the OpenAPI document

	// MaxConcurrent bounds the requests served at a time, those that wait for
	// the end of an op included; 0 means 512.
	MaxConcurrent int
	// MaxConnections bounds the connections that are open at a time, idle ones
	// included; 0 means 960 and one for each subscriber.
	MaxConnections int
}

// An API answers requests. Its methods may be called concurrently.
type API struct {
	*route.Routes

	cfg          Config
	mux          *http.ServeMux
	anonymousLog route.LimitedLog
	slots        chan struct{} // one for each request that may be served at a time
	readiness    readiness
	stop         context.CancelFunc
}

// New makes an API.
func New(cfg Config) (*API, error) {
	if cfg.Engine == nil || cfg.Ledger == nil || cfg.Queue == nil || cfg.QueueLag == nil || cfg.Log == nil || cfg.Now == nil || cfg.StoreName == "" {
		return nil, errors.New("httpapi: engine, ledger, store name, queue, its lag, log and clock are required")
	}
	if cfg.MaxConcurrent == 0 {
		cfg.MaxConcurrent = 512
	}
	if cfg.Record.MaxSubscribers == 0 {
		cfg.Record.MaxSubscribers = 64
	}
	if cfg.MaxConnections == 0 {
		cfg.MaxConnections = 960 + cfg.Record.MaxSubscribers
	}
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
			Ledger: cfg.Ledger, StoreName: cfg.StoreName, QueueLag: cfg.QueueLag, Log: cfg.Log, Now: cfg.Now,
		},
		cfg: cfg, mux: mux, slots: make(chan struct{}, cfg.MaxConcurrent),
	}
	a.Stopping, a.stop = context.WithCancel(context.Background())
	ops.Register(a.Routes, cfg.Engine, cfg.Ops)
	ops.RegisterRecovery(a.Routes, cfg.Engine, cfg.Queue, cfg.Settlements)
	record.Register(a.Routes, cfg.Observer, cfg.Record)
	if cfg.Requests != nil {
		requests.Register(a.Routes, cfg.Requests, cfg.Engine)
	}
	if cfg.StandingOrders != nil {
		requests.RegisterStandingOrders(a.Routes, cfg.StandingOrders)
	}
	if cfg.Passkeys.Reload != nil {
		requests.RegisterPasskeys(a.Routes, cfg.Passkeys)
	}
	a.registerHealth()
	a.registerMetrics()
	a.registerWebPage()
	a.registerSession()
	a.registerPolicy()
	a.serveOpenAPI()
	return a, nil
}

// SetTokens replaces all tokens; see [route.Authenticator.SetTokens].
func (a *API) SetTokens(tokens []route.Token) error { return a.Callers.SetTokens(tokens) }

// Drain rejects new submissions, and ends all waiting and all streams. Other requests are still answered.
func (a *API) Drain() { a.stop() }

// noObserver ignores everything.
type noObserver struct{}

func (noObserver) Request(string, int, time.Duration) {}
func (noObserver) Subscribers(int)                    {}
func (noObserver) SubscriberLeft(string)              {}

// jsonFormat reads strictly (no member twice, none unknown, valid UTF-8) and
// writes the same bytes for the same value.
func jsonFormat() huma.Format {
	return huma.Format{
		Marshal: func(w io.Writer, v any) error { return json.MarshalWrite(w, v, json.Deterministic(true)) },
		Unmarshal: func(data []byte, v any) error {
			if err := json.Unmarshal(data, v, json.RejectUnknownMembers(true)); err != nil {
				return err
			}
			// huma first decodes the body into any, to validate it, and treats null as absent. That is ambiguous.
			if parsed, ok := v.(*any); ok && holdsNull(*parsed) {
				return errors.New("null is not allowed: leave the member out")
			}
			return nil
		},
	}
}

// holdsNull looks as deep as JSON may nest, which the parser bounds.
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
