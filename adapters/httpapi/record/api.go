// Package record follows, audits and copies the ledger.
package record

import (
	"context"
	"io"
	"sync/atomic"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

// An Observer counts streams of events. Its methods may be called concurrently and must return at once.
type Observer interface {
	// Subscribers reports the current number of subscribers.
	Subscribers(n int)
	// SubscriberLeft reports why a stream ended: gone, slow, stopping, unauthorized or unavailable.
	SubscriberLeft(why string)
}

// Config holds what the routes need besides the ledger.
type Config struct {
	// Events replaces the ledger as the source of the event streams; optional.
	Events eventstore.Subscriber
	// MaxSubscribers limits the event streams; 0 means 64. Each caller may have a quarter of them.
	MaxSubscribers int
	// Backup makes a backup of the ledger. Without a name, it chooses one. Nil disables the route.
	Backup func(ctx context.Context, name string) (BackupMade, error)
	// Changes writes the record of changes that passed the gateway.
	Changes func(ctx context.Context, w io.Writer) error
	// WatchGateway returns the end of that record, and a channel that is closed once it has grown; nil if the gateway is off.
	WatchGateway func() (change.Position, <-chan struct{})
	// Origin has the version and the style for reports.
	Origin period.Origin
	// Rebuild starts rebuilding the named view, and returns immediately; nil disables the route.
	Rebuild func(view string)
	// CheckRebuild returns why a rebuild would do harm, and what to do instead; optional.
	CheckRebuild func(ctx context.Context) error
	// Views returns the projections; nil disables their route.
	Views func() []View
}

type api struct {
	*route.Routes
	Config

	subscribers subscribers
	frames      frames
	changes     changes
	alarms      audit.AlarmReader
	lastAudit   atomic.Pointer[LastAudit]
	audits      chan struct{} // semaphore for concurrent audits
}

// Register adds the routes.
func Register(routes *route.Routes, observer Observer, cfg Config) {
	if cfg.Events == nil {
		cfg.Events = routes.Ledger
	}
	a := &api{
		Routes: routes, Config: cfg, audits: make(chan struct{}, maxAudits),
		subscribers: subscribers{most: cfg.MaxSubscribers, observer: observer, of: make(map[string]int)},
	}
	a.changes.moved = make(chan struct{})
	a.registerEvents()
	a.registerSchemas()
	a.registerChanges()
	a.registerAudit()
	a.registerAlarms()
	a.registerBackup()
	a.registerRebuild()
	a.registerProjections()
}
