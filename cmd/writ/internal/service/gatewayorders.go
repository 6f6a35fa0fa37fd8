package service

import (
	"context"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/status"
)

// gatewayHandler returns the handler that answers in place of Proxmox VE.
func (s *Service) gatewayHandler(ctx context.Context, g *gatewayServer) *gateway.Gateway {
	store := s.metrics.Store(s.Store)
	book := client.NewBook(s.identity(), store, clock.System{}, func() uint64 { return s.engine.Leadership().Epoch })
	taskWatcher := client.NewTaskWatcher(ctx, book, s.host, clock.Monotonic{}, s.opts.Log)
	s.closers = append(s.closers, func() error { taskWatcher.Stop(); return nil })
	var recycled, lastRecycled func(ctx context.Context) (map[int]*bin.Guest, error)
	if s.opts.Config.Host.Proxmox.User != "" {
		all := guests.NewBin(s.guestsView, store, clock.System{}.Now)
		recycled, lastRecycled = all.Current, all.Guests // reads must also pass while the ledger is unavailable
	}
	desk := orders.NewDesk(ctx, orders.Config{
		Book:            book,
		Store:           store,
		Engine:          s.engine,
		Host:            s.host,
		Requests:        s.desk,
		Standing:        s.standingDesk,
		Clock:           clock.System{},
		Random:          newClaim,
		Calls:           s.host,
		Recycled:        recycled,
		PeekGuest:       s.peekGuest,
		UPID:            gateway.TaskOf,
		Link:            s.whereToApprove,
		WithoutApproval: s.withoutApproval,
		Nonces:          s.desk.Nonces,
		Log:             s.opts.Log,
	})
	s.closers = append(s.closers, func() error { desk.Stop(); return nil })
	var waiting func(ctx context.Context, vmid int) ([]string, error)
	if s.opts.Config.Serve.ProxmoxNotes {
		waiting = func(ctx context.Context, vmid int) ([]string, error) { return s.waitingOn(ctx, desk, vmid) }
	}
	inBin := func(ctx context.Context, vmid int) bool {
		if recycled == nil {
			return false
		}
		all, err := recycled(ctx)
		return err != nil || all[vmid] != nil
	}
	return gateway.New(gateway.Config{
		Relay: g.relay, Callers: g.callers, Orders: desk, Book: book, TaskWatcher: taskWatcher,
		Harmless: &orders.ConditionChecker{
			Host:        s.host,
			Book:        book,
			Orders:      desk,
			Protects:    s.engine.Protects,
			CheckFences: s.desk.CheckFences,
			InBin:       inBin,
		},
		Engine:            s.engine,
		ArchiveStorages:   s.host.ArchiveStorages,
		FindGuest:         s.host.FindGuest,
		RunningContainers: s.host.RunningContainers,
		HadOp:             status.New(s.statuses).HadGuest,
		Waiting:           waiting,
		Recycled:          lastRecycled,
		Record:            s.changes,
		Log:               s.opts.Log,
		Now:               clock.System{}.Now,

		Backups: s.host, BulkGuests: s.host.BulkGuests, Users: s.host.UserIDs, Proxies: s.opts.Config.TrustedProxies(),
		Policy: s.policyInForce, OwnPorts: s.ownPorts,
		VMIDs:     s.vmids,
		PeekGuest: s.peekGuest, Detach: s.desk.Detach, LeadsToDisk: s.host.LeadsToDisk,
	})
}

// vmids returns the VMIDs of all guests.
func (s *Service) vmids(ctx context.Context) (map[int]bool, error) {
	all, err := s.host.AllGuests(ctx)
	exists := make(map[int]bool, len(all))
	for _, at := range all {
		exists[at.Guest.VMID] = true
	}
	return exists, err
}

// movedBetween reports whether a move through the gateway proves that two storages hold different files.
func (s *Service) movedBetween(ctx context.Context, vmid int, node, a, b string) (bool, error) {
	return client.MovedBetween(ctx, s.Store, clock.System{}, vmid, node, a, b)
}

// waitingOn says what waits for approval on a guest.
func (s *Service) waitingOn(ctx context.Context, desk *orders.Desk, vmid int) (texts []string, _ error) {
	q := request.Query{State: request.StateOpen, Limit: request.MaxPage}
	for {
		page, err := s.desk.List(ctx, request.Caller{Name: "gateway", ReadsAll: true}, q)
		if err != nil {
			return texts, err
		}
		for _, r := range page.Requests {
			g := r.Plan.Target.Guest
			inBin := r.SetAside != "" && r.Wait != nil // the guest's own notes already name the request
			if g != nil && g.VMID == vmid && !inBin {
				texts = append(texts, desk.WaitsFor(r.Nonce))
			}
		}
		q.After = page.Next
		if q.After == "" {
			return texts, nil
		}
	}
}

// whereToApprove returns the page or command for approving a request.
func (s *Service) whereToApprove(n op.Nonce) string {
	if at := s.opts.Config.Serve; at.Web && at.URL != "" {
		return strings.TrimSuffix(at.URL, "/") + "/#/request/" + string(n)
	}
	return "writ approve " + n.Short()
}
