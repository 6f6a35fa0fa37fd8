// Package record follows, audits and copies the ledger.
package record

import (
	"context"
	"io"
	"sync/atomic"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/projections/audit/period"
)

// An Observer counts streams of events. Its methods may be called concurrently and must return at once.
type Observer interface {
	// Subscribers reports how many there are now.
	Subscribers(n int)
	// SubscriberLeft reports why one ended: gone, slow, stopping, unauthorized or unavailable.
	SubscriberLeft(why string)
}

// Config is what the operations need besides the ledger.
type Config struct {
	// MaxSubscribers limits the streams of events, and a quarter of it those of each caller; 0 means 64.
	MaxSubscribers int
	// Backup makes a backup of the ledger. Without a name, it chooses one. Nil: there is no such path.
	Backup func(ctx context.Context, name string) (BackupMade, error)
	// Changes writes the record of changes that passed the gateway.
	Changes func(ctx context.Context, w io.Writer) error
	// Origin has the version and the style for reports.
	Origin period.Origin
	// Rebuild has the view of a name built again, and returns at once; nil:
	// there is no such path.
	Rebuild func(view string)
}

type api struct {
	*route.Routes
	Config

	subscribers subscribers
	changes     changes
	lastAudit   atomic.Pointer[LastAudit]
	audits      chan struct{} // one for each audit that may run at a time
}

// Register adds the operations.
func Register(routes *route.Routes, observer Observer, cfg Config) {
	a := &api{
		Routes: routes, Config: cfg, audits: make(chan struct{}, maxAudits),
		subscribers: subscribers{most: cfg.MaxSubscribers, observer: observer, of: make(map[string]int)},
	}
	a.changes.moved = make(chan struct{})
	a.registerEvents()
	a.registerChanges()
	a.registerAudit()
	a.registerBackup()
	a.registerRebuild()
}
