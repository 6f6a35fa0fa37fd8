package service

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/status"
)

// handler returns the handler that answers in place of Proxmox VE.
func (g *gatewayServer) handler(ctx context.Context) *gateway.Gateway {
	s := g.service
	store := s.metrics.Store(s.Store)
	book := s.clients
	taskWatcher := client.NewTaskWatcher(ctx, book, s.Host, clock.Monotonic{}, s.opts.Log)
	taskWatcher.Snapshots = &client.Snapshots{Host: s.Host, Wanted: s.standingOrders.NeedsSnapshotsOf}
	var lastRecycled func(ctx context.Context) (map[int]*bin.Guest, error)
	if s.hasBin() {
		lastRecycled = g.lastRecycled
	}
	desk := orders.NewDesk(ctx, book, store, clock.System{}, s.promptEngine(), s.Host,
		s.Desk, s.StandingDesk, g, s.opts.Log, s.opts.Patience)
	g.taskWatcher, g.orders = taskWatcher, desk
	var waiting func(ctx context.Context, vmid int) ([]string, error)
	if s.opts.Config.Serve.ProxmoxNotes {
		waiting = g.waitingOn
	}
	var self []int
	for _, guest := range s.opts.Config.Self.Guests {
		self = append(self, guest.VMID)
	}
	return gateway.New(gateway.Config{
		Relay: g.relay, Callers: g.callers, Orders: desk, Book: book, TaskWatcher: taskWatcher, CarryKeep: s.Desk.CarryKeep,
		NoteCall: s.Desk.NoteCall,
		Harmless: &orders.ConditionChecker{
			Host:        s.Host,
			Book:        book,
			Orders:      desk,
			Protects:    s.Engine.Protects,
			CheckFences: s.Desk.CheckFences,
			InBin:       g.mayBeInBin,
		},
		Engine:             s.promptEngine(),
		ArchiveStorages:    s.Host.ArchiveStorages,
		RollbackNeedsPower: s.Host.RollbackNeedsPower,
		FindGuest:          s.Host.FindGuest,
		RunningContainers:  s.Host.RunningContainers,
		ReadAsService:      g.readAsService,
		HAConfig:           s.Host.HAConfig,
		HadOp:              status.New(s.views.of(status.View{})).HadGuest,
		Waiting:            waiting,
		Recycled:           lastRecycled,
		Patience:           s.opts.Patience,
		Record:             s.Changes,
		Log:                s.opts.Log,
		Now:                clock.System{}.Now,

		Backups: s.Host, BulkGuests: s.Host.BulkGuests, Users: s.Host.UserIDs, Proxies: s.opts.Config.TrustedProxies(),
		Policy: s.policyInForce, OwnPorts: g.ownPorts, Self: self,
		VMIDs:     g.vmids,
		PeekGuest: g.PeekGuest, Detach: s.Desk.Detach, LeadsToDisk: s.Host.LeadsToDisk, HasPinRecord: s.Host.HasPinRecord,
	})
}

// readAsService implements gateway.Config.ReadAsService. A 401 is about the service's token, so it is no refusal of the caller.
func (g *gatewayServer) readAsService(ctx context.Context, path, query string) ([]byte, error) {
	data, err := g.service.Host.ReadPath(ctx, path, query)
	if e := api.AsStatus(err); e != nil && e.Status != http.StatusUnauthorized && e.Status <= http.StatusNotImplemented {
		return nil, &gateway.Refusal{Status: e.Status, Text: e.Text()}
	}
	return data, err
}

// mayBeInBin reads a guest's own stream, because the answer lets a client remove its protection.
func (g *gatewayServer) mayBeInBin(ctx context.Context, vmid int) bool {
	guest, err := bin.Load(ctx, g.service.Store, bin.GuestStream(vmid))
	return err != nil || guest.InBin()
}

// lastRecycled returns the guests in the recycle bin, even while the ledger is unavailable. A restored ledger can list a guest whose
// VMID has gone to another one, so it is compared with the host first.
func (g *gatewayServer) lastRecycled(ctx context.Context) (map[int]*bin.Guest, error) {
	if g.service.Engine.Leadership().Leads {
		g.settled.Do(func() {
			brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second) // some tools wait 5 s
			defer cancel()
			_ = g.service.Desk.SettleRestore(brief) // requestsPart tries again
		})
	}
	return g.service.views.bin.Guests(ctx)
}

// vmids returns the VMIDs of all guests.
func (g *gatewayServer) vmids(ctx context.Context) (map[int]bool, error) {
	all, err := g.service.Host.AllGuests(ctx)
	exists := make(map[int]bool, len(all))
	for _, at := range all {
		exists[at.Guest.VMID] = true
	}
	return exists, err
}

// waitingOn says what waits for approval on a guest.
func (g *gatewayServer) waitingOn(ctx context.Context, vmid int) (texts []string, _ error) {
	q := request.Query{State: request.StateOpen, Limit: request.MaxPage}
	for {
		page, err := g.service.Desk.List(ctx, request.Caller{Name: "gateway", ReadsAll: true}, q)
		if err != nil {
			return texts, err
		}
		for _, r := range page.Requests {
			guest := r.Plan.Target.Guest
			inBin := r.SetAside != "" && r.Wait != nil // the guest's own notes already name the request
			if guest != nil && guest.VMID == vmid && !inBin {
				texts = append(texts, g.orders.WaitsFor(r.Nonce))
			}
		}
		q.After = page.Next
		if q.After == "" {
			return texts, nil
		}
	}
}

// Random implements orders.Service.
func (*gatewayServer) Random() op.Claim { return newClaim() }

// Rollbacks implements orders.Service.
func (g *gatewayServer) Rollbacks() request.Rollbacks { return g.service.rollbacks }

// UPID implements orders.Service.
func (*gatewayServer) UPID(by orders.Caller, in op.Intent, at time.Time, unique [8]byte) string {
	return gateway.TaskOf(by, in, at, unique)
}

// OpenCalls implements orders.Service.
func (g *gatewayServer) OpenCalls(ctx context.Context, now time.Time) ([]*client.Order, error) {
	return g.service.openCalls(ctx, now)
}

// Recycled implements orders.Service.
func (g *gatewayServer) Recycled(ctx context.Context) (map[int]*bin.Guest, error) {
	if !g.service.hasBin() {
		return map[int]*bin.Guest{}, nil
	}
	return g.service.views.bin.Current(ctx)
}

// Page implements orders.Service.
func (g *gatewayServer) Page(n op.Nonce) string {
	if at := g.service.opts.Config.Serve; at.Web && at.URL != "" {
		return strings.TrimSuffix(at.URL, "/") + "/#/request/" + string(n)
	}
	return ""
}

// WithoutApproval reports whether the policy lets a call pass the gateway.
func (g *gatewayServer) WithoutApproval(ctx context.Context, in op.Intent) (bool, error) {
	s := g.service
	peek := func(ctx context.Context, target op.Target) (op.Facts, error) {
		c, err := s.Host.PeekConfig(ctx, target)
		return op.Facts{Found: c.Seen.Found, Node: c.Seen.Node, Name: c.Seen.Name, Tags: c.Tags}, err
	}
	return orders.FactReader{Peek: peek, PoolOf: s.Host.PoolOf, All: s.Host.Facts}.Passes(ctx, g.lastPolicy(ctx), s.identity().Site, in)
}

// PeekGuest reads a guest's identity, without its status.
func (g *gatewayServer) PeekGuest(ctx context.Context, target op.Target) (op.Observed, error) {
	c, err := g.service.Host.PeekConfig(ctx, target)
	return c.Seen, err
}

// lastPolicy returns the policy in force, or the last one that this instance saw in force; nil if it has seen none.
func (g *gatewayServer) lastPolicy(ctx context.Context) *gate.Policy {
	s := g.service
	if s.Engine.Leadership().Suspended == nil { // an old copy of the ledger doesn't show what is in force
		s.policies.Refresh(ctx)
	}
	return s.policies.LastSeen()
}

// ownPorts returns the node on which the service runs, or "", and the ports that people use there.
func (g *gatewayServer) ownPorts() (node string, ports []int) {
	return thisnode.Name(), g.service.opts.Config.PublicPorts()
}
