// Package feed turns the ledger's events into notices for people, and into events for collectors such as syslog.
package feed

import (
	"context"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// LateCalls lists the late calls with their targets. The projection status implements it.
type LateCalls interface {
	LateCalls(ctx context.Context) ([]outside.LateCall, error)
}

// Requests reads requests as they are now. A [request.Desk] implements it.
type Requests interface {
	Get(ctx context.Context, by request.Caller, n op.Nonce) (request.Request, error)
	List(ctx context.Context, by request.Caller, q request.Query) (request.Page, error)
}

// A Ledger describes the events of one ledger. It keeps no state.
type Ledger struct {
	Store          eventstore.Store
	Agent          string // the service's name
	Requests       Requests
	StandingOrders *standing.Book
	StandingDesk   *standing.Desk // nil: notices don't name the tools that a keep stops
	Ops            LateCalls      // nil: the notice of a late call doesn't name its target
}

// reader may read all requests.
var reader = request.Caller{Name: "notify", ReadsAll: true}
