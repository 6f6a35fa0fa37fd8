package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/adapters/webpage"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/views/keyview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/refusalview"
	"github.com/writ-pve/writ/cmd/writ/internal/views/storyview"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/status"
)

// An httpServer serves the HTTP interface, on its address and on the socket.
type httpServer struct {
	service *Service

	server *http.Server // nil unless it serves
	socket *http.Server // nil if there is none
	tokens tokensInForce
}

var (
	_ drainer = (*httpServer)(nil)
	_ closer  = (*httpServer)(nil)
)

func (h *httpServer) start(ctx context.Context, w *workers) error {
	s := h.service
	c := s.opts.Config
	h.tokens.file = files.Stat(c.TokensFile)
	tokens, err := c.AllTokens()
	if err != nil {
		return err
	}
	h.tokens.configured = tokens
	if files.Missing(c.TokensFile) {
		s.opts.Log.Warn("tokens_file does not exist, so it lets no caller in; writ token create creates it", "file", c.TokensFile)
	}

	metricSources{s}.register()
	conf := h.apiConfig(h.validTokens())
	conf.Record.Origin.Version = "writ " + s.opts.Version
	if conf.Record.Origin.Style, err = webpage.BaseStyle(); err != nil {
		return err
	}
	if s.tracer != nil {
		conf.Ops.ContinueTrace = tracing.ContinueFrom
	}

	if c.Serve.Web {
		if conf.WebPage, err = webpage.Files(); err != nil {
			return err
		}
		if c.Host.Simulated {
			webpage.MarkSimulated(conf.WebPage)
		}
		conf.Callers.SignIns = signin.NewBook(s.Store, clock.System{}, c.Instance)
		conf.Callers.Passkeys = signin.NewPasskeys(s.Store, clock.System{}, c.Instance, s.Audience)
	}

	if c.TokensFile != "" {
		conf.Callers.ReadTokens = h.readTokensAgain
	}
	if s.api, err = httpapi.New(conf); err != nil {
		return err
	}
	if c.TokensFile != "" {
		w.every(tokensEvery, func(context.Context) { h.readTokensAgain() })
	}

	if s.opts.SocketOnly {
		// Without the socket, people couldn't keep a guest, but the recycle bin would still destroy it.
		if err := h.startSocket(ctx, w); err != nil {
			return fmt.Errorf("create the socket %s: %w", c.SocketPath(), err)
		}
		return nil
	}

	listener := s.opts.Listener
	if listener == nil {
		if listener, err = localenv.Listen(ctx, "tcp", c.Listen); err != nil {
			if errors.Is(err, syscall.EADDRINUSE) {
				err = fmt.Errorf("%w. Another service may run there; for another port, in each shell: "+
					"export %s=127.0.0.1:7421", err, config.ListenVariable)
			}
			return fmt.Errorf("listen: %w", err)
		}
	}

	tlsConf, scheme, err := c.TLS.Load(s.opts.Log)
	if err == nil {
		err = c.Clients.RequestCertificates(tlsConf)
	}
	if err != nil {
		return errors.Join(err, listener.Close())
	}
	// With proxmox_plain, the operator has declared that this is a container whose ports are only published on loopback.
	if tlsConf == nil && !c.Serve.ProxmoxPlain && route.CheckListen(listener.Addr().String(), false) != nil {
		s.opts.Log.Warn("tokens and writs are sent unencrypted: set tls.cert_file and tls.key_file, or use a TLS proxy",
			"listen", listener.Addr().String())
	}

	if err := h.startSocket(ctx, w); err != nil {
		s.opts.Log.Warn("the socket can't be created, so commands on this machine need the service's URL and a token",
			"file", c.SocketPath(), "err", err)
	}

	h.server = s.api.Server(tlsConf)
	s.URL = scheme + "://" + listener.Addr().String()
	w.run(func(context.Context) {
		if err := s.api.Serve(h.server, listener); err != nil {
			s.reportFailure(err)
		}
	})
	return nil
}

// drain rejects new submissions and answers waiting callers, before the engine stops.
func (h *httpServer) drain() func(context.Context) error {
	if h.server != nil || h.socket != nil {
		h.service.api.Drain()
	}
	return func(ctx context.Context) error { return errors.Join(shutDown(ctx, h.server), shutDown(ctx, h.socket)) }
}

func (h *httpServer) close() error {
	if h.socket != nil {
		_ = os.Remove(h.service.opts.Config.SocketPath()) // the next start replaces it
	}
	return nil
}

// apiConfig returns the configuration of the HTTP interface.
func (h *httpServer) apiConfig(tokens []route.Token) httpapi.Config {
	s := h.service
	c := s.opts.Config
	changes := ops.Changes(changefiles.At(c.Serve.ProxmoxChanges)) // from times when the gateway was on
	var watchGateway func() (change.Position, <-chan struct{})
	if s.Changes != nil {
		changes, watchGateway = s.Changes, s.Changes.Watch
	}

	return httpapi.Config{
		Engine: keepingEngine{s.promptEngine(), s.Desk},
		Ledger: s.Store.Store, StoreName: s.Store.StoreName, Forks: s.forks, Queue: s.views.opsInFlight, QueueLag: s.views.of(&recoveryqueue.Queue{}).Lag,
		Callers: route.AuthConfig{
			Tokens: tokens, Clients: c.CertificateClients(), Identified: c.AuthenticatesCallers(),
			People: h.people, Removed: s.pastPolicies.Removed,
			URL: c.Serve.URL, RequestsPerSecond: float64(c.Limits.RequestsPerSecond),
		},
		Ops: ops.Config{
			Status: status.New(s.views.of(status.View{})), Applied: appliedkeys.New(s.views.of(appliedkeys.View{})),
			QueueView: s.views.of(&recoveryqueue.Queue{}),
			ReadTarget: func(ctx context.Context, in op.Intent) (op.Observed, error) {
				return request.ReadTarget(ctx, s.Host, in)
			},
			Changes: changes, RecordsChanges: s.Changes != nil, FindGuests: storyview.Reader(s.views.of(storyview.View{})),
			Plan: s.Host.Plan, Guests: h.guests, DescribeGuest: h.describeGuest, ReadTaskLog: s.Host.TaskLogWithEnd, Warnings: h.requesterWarnings,
			PlanBackups: s.Host.PlanBackups, ListErasure: s.Host.ListErasure,
			BinDay: s.Desk.BinDay, Storages: h.storages, GuestsByPool: s.Host.GuestsByPool,
			ReadGuest: s.Host.ReadGuest, Refusals: refusalview.Reader(s.views.of(refusalview.View{})), OtherGateways: s.instances.otherGateways,
		},
		Record: record.Config{
			Events:         s.subscribed,
			MaxSubscribers: c.Limits.Subscribers,
			Changes:        changefiles.At(c.Serve.ProxmoxChanges).Copy,
			WatchGateway:   watchGateway,
			Views:          s.views.list,
			Rebuild:        func(view string) { s.View(view).Rebuild() },
			CheckRebuild:   s.views.checkRebuild,
			Backup: func(ctx context.Context, name string) (record.BackupMade, error) {
				made, err := ledger.Backup(ctx, s.Store, c.Store.Backups, name)
				return made, ExplainReadOnly(err)
			},
		},
		Requests: s.Desk, Releases: &s.releases, StandingOrders: s.StandingDesk, Leftovers: new(s.leftovers()),
		Settlements: settlement.NewBook(settlement.Config{
			Identity: s.identity(), Store: s.Store, Clock: clock.System{}, Policy: s.policyInForce,
		}),
		Passkeys: requests.PasskeyConfig{Reload: s.ReloadPolicyFile},
		LastUses: func(ctx context.Context) (map[string]time.Time, error) {
			return keyview.LastUses(ctx, s.views.of(keyview.View{}))
		},
		Audience: s.Audience, Policy: s.policyInForce, AllowOrigins: c.Serve.AllowOrigins, ProxmoxURL: c.Host.Proxmox.PageURL(),
		Metrics: s.metrics.Handler(), Observer: s.metrics, Log: s.opts.Log, Now: clock.System{}.Now, Version: s.opts.Version,
		Attention: s.attention, Simulated: c.Host.Simulated, Situation: s.StandingDesk.Situation, GuestFacts: s.guestFacts,
		Unreachable: s.unreachable, FindGuest: s.findGuest, Leads: s.instances.leads, Instance: c.Instance,
		Ready: []httpapi.Check{
			{Name: "ledger", Test: s.Store.Health, Public: s.Store.Embedded != nil},
			{Name: "disk", Test: s.checkDisks, Public: true},
			{Name: "mark", Test: func(context.Context) error { return ExplainReadOnly(s.Engine.MarkUnsaved()) }, Public: true},
			{Name: "policy", Test: func(ctx context.Context) error { _, err := s.policyInForce(ctx); return err }},
			{Name: "views", Test: s.views.check},
			{Name: "host", Test: s.hostHealth.check, Recall: s.hostHealth.recall},
		},
	}
}

// guests lists the guests that people can choose.
func (h *httpServer) guests(ctx context.Context) ([]ops.Guest, error) {
	found, err := h.service.Host.NamedGuests(ctx)
	all := make([]ops.Guest, 0, len(found))
	for _, g := range found {
		shown := ops.Guest{
			Type:  string(g.Guest.Type),
			VMID:  g.Guest.VMID,
			Name:  g.Name,
			Node:  g.Node,
			State: "unknown",
			Tags:  append([]string{}, g.Tags...),
		}
		if g.Status == "running" || g.Status == "stopped" {
			shown.State, shown.Uptime = g.Status, g.Uptime
		}
		all = append(all, shown)
	}
	return all, err
}

// storages lists the storages that people can choose on a node.
func (h *httpServer) storages(ctx context.Context, node string) (enabled []ops.NodeStorage, _ error) {
	nodes, err := h.service.Host.MemberNames(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(nodes, node) {
		return nil, route.InvalidField("query.node", fmt.Errorf("the cluster has no node %q, only %s", node, strings.Join(nodes, ", ")))
	}

	all, err := h.service.Host.Storages(ctx)
	for _, s := range all {
		if s.On(node) && !bool(s.Disabled) {
			content := slices.Sorted(strings.SplitSeq(s.Content, ",")) // the host's order varies
			enabled = append(enabled, ops.NodeStorage{Name: s.Name, Content: content})
		}
	}

	slices.SortFunc(enabled, func(a, b ops.NodeStorage) int { return strings.Compare(a.Name, b.Name) })
	return enabled, err
}

// describeGuest describes a guest, or returns nil if no guest has the VMID.
func (h *httpServer) describeGuest(ctx context.Context, vmid int) (*ops.GuestDetail, error) {
	d, found, err := h.service.Host.DescribeGuest(ctx, vmid)
	if err != nil || !found {
		return nil, err
	}
	detail := &ops.GuestDetail{
		Guest: ops.Guest{
			Type: string(d.Seen.Type), VMID: d.Seen.VMID, Name: d.Seen.Name, Node: d.Seen.Node,
			State: d.Seen.Status, Uptime: d.Seen.Uptime, Tags: append([]string{}, d.Tags...),
		},
		Identity: status.IdentityOf(d.Seen), Notes: d.Notes, Cores: d.Cores, Memory: d.Memory, Disks: d.Disks, Size: d.Size,
		Created: d.Created, LastStart: d.LastStart,
	}
	if d.Traffic != nil {
		detail.Traffic = make([]ops.GuestTraffic, 0, len(d.Traffic))
	}
	for _, t := range d.Traffic {
		detail.Traffic = append(detail.Traffic, ops.GuestTraffic(t))
	}
	return detail, nil
}

// shutDown lets a server's requests finish until ctx ends. The server may be nil.
func shutDown(ctx context.Context, server *http.Server) error {
	if server == nil {
		return nil
	}
	if err := server.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("end requests: %w", err), server.Close())
	}
	return nil
}
