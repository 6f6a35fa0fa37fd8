package pastapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/views/refusalview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/storyview"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/keyuse"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
)

var errReadOnly = errors.New("an earlier state of the ledger can only be read")

// RoundTrip answers a read in this process.
func (l *Ledger) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodGet {
		return nil, errReadOnly
	}
	topic, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/v1/"), "/")
	needs := l.prepare[topic]
	if r.URL.Query().Has("guest") || r.URL.Query().Has("search") {
		needs = slices.Concat(needs, l.prepare["stories"])
	}
	if r.URL.Query().Has("orders") || r.URL.Query().Has("refusals") {
		needs = slices.Concat(needs, l.prepare["refusals"])
	}
	if topic == "policy" && r.URL.Query().Has("vmid") {
		needs = l.prepare["requests"]
	}
	for _, prepare := range needs {
		if err := prepare(); err != nil {
			return nil, err
		}
	}
	reply := httptest.NewRecorder()
	l.handler.ServeHTTP(reply, r)
	return reply.Result(), nil
}

// assemble connects the service's readers to the store.
func (l *Ledger) assemble(ctx context.Context) error {
	provenance, err := leader.ReadProvenance(ctx, l.store)
	if err != nil {
		return err
	}
	rollbacks, err := audit.ReadRollbacks(ctx, l.store)
	if err != nil {
		return err
	}

	l.newView(ctx, guests.View{})
	var (
		statuses = l.newView(ctx, status.View{})
		applied  = l.newView(ctx, appliedkeys.View{})
		inFlight = l.newView(ctx, &recoveryqueue.Queue{})
		asked    = l.newView(ctx, requests.View{})
		stories  = l.newView(ctx, storyview.View{})
		refused  = l.newView(ctx, refusalview.View{})

		who    = journal.Identity{Site: gate.Site{Agent: l.agent, Ledger: provenance.Audience}}
		then   = stoppedClock{at: l.Time}
		idle   = idleEngine{store: l.store}
		policy = recordedPolicy{engine.NewPolicyBook(l.store, who, then)}
		orders = standing.NewBook(l.store, then)
		keys   = keyuse.NewReader(l.store)
	)
	if l.hasAdvice {
		idle.doubts = func() *recoveryqueue.Queue {
			_ = inFlight.build()
			return recoveryqueue.New(inFlight.data)
		}
	}

	l.prepare = map[string][]func() error{
		"ops": {statuses.build, asked.build}, "orders": {statuses.build, asked.build}, "requests": {asked.build}, "refusals": {refused.build},
		"applied": {applied.build}, "recovery": {inFlight.build}, "activity": {statuses.build, asked.build}, "stories": {stories.build},
		"bin":    {asked.build, inFlight.build},
		"people": {func() error { _, err := keys.LastUses(ctx); return err }}, // the route would give up on a large ledger
	}

	views := l.deskViews(client.NewBook(who, l.store, then, func() uint64 { return 0 }), then.Now)
	requestReader := request.NewReader(who, l.store, then, policy, idle, views, orders, func() request.Rollbacks { return rollbacks })
	standingReader := standing.NewReader(who, l.store, then, policy, orders, noGateway)
	api, err := httpapi.New(httpapi.Config{
		Engine: idle, Ledger: l.store, StoreName: storeName, Queue: recoveryqueue.New(inFlight.data), QueueLag: inFlight.Lag,
		Callers: route.AuthConfig{Passkeys: signin.NewPasskeys(l.store, then, "", who.Site.Audience())},
		Ops: ops.Config{
			Status: status.New(statuses.Runner), Applied: appliedkeys.New(applied.Runner), Replayed: true,
			Changes: changefiles.At(l.dir), RecordsChanges: true, FindGuests: storyview.Reader(stories.Runner),
			Refusals: refusalview.Reader(refused.Runner), OtherGateways: l.gateways.Missing,
		},
		Settlements: settlement.NewBook(settlement.Config{Identity: who, Store: l.store, Clock: then, Policy: policy.Current}),
		Requests:    pastRequests{requestReader}, StandingOrders: pastStandingOrders{standingReader},
		Policy: policy.Current, LastUses: keys.LastUses, Situation: standingReader.Situation,
		Audience: who.Site.Audience(), Log: slog.New(slog.DiscardHandler), Now: then.Now,
		Leftovers: &leftover.Book{List: func(ctx context.Context) ([]leftover.Disk, error) {
			if !l.hasResidue {
				return nil, nil // this saves building the slowest view
			}
			if err := statuses.build(); err != nil {
				return nil, err
			}
			return status.New(statuses.Runner).Leftovers(ctx, l.store)
		}},
	})
	if err == nil {
		l.handler = api.Handler()
	}
	return err
}

type stoppedClock struct {
	clock.System
	at time.Time
}

func (c stoppedClock) Now() time.Time { return c.at }

type recordedPolicy struct{ book *engine.PolicyBook }

func (p recordedPolicy) Current(ctx context.Context) (*gate.Policy, error) {
	return p.book.OnRecord(ctx)
}
